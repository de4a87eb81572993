package livepage

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"
)

// Any client may publish to its account's trace destination, so the page limits the memory that decompressed traces
// use, both per trace and in total.
func TestTracesTakeBoundedMemory(t *testing.T) {
	packed := func(hop string, events int) []byte {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		fmt.Fprintf(z, `{"request":{"header":{"traceparent":["x"],"Nats-Trace-Hop":[%q]}},"events":[{"type":"in","kind":%d}%s]}`,
			hop, len(hop), strings.Repeat(`,{"type":"eg"}`, events))
		if err := z.Close(); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	var all traceStore
	all.receive("A", packed("", 100_000), "gzip")
	all.receive("A", nil, strings.Repeat("e", 1<<20))
	if views := all.view(); len(views) != 0 {
		t.Errorf("%d traces are shown that are too large", len(views))
	}
	for _, body := range [][]byte{packed("", 1000), packed("1", 1000)} { // the trace of hop "1" stays unmatched
		for range 3 {
			for range 60 {
				all.receive("A", body, "gzip")
			}
			all.view()
			kept, early := 0, 0
			for _, m := range all.messages {
				kept += m.parts[""].Memory()
			}
			for _, p := range all.unmatchedParts {
				early += p.message.Memory()
			}
			if kept == 0 || kept > maxTraceMemory || early > maxTraceMemory {
				t.Fatalf("%d bytes of traces are kept, and %d wait", kept, early)
			}
		}
	}
}
