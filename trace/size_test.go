package trace

import (
	"bytes"
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
)

// However a trace message is made and packed, parsing it takes memory in proportion to the limit.
func TestParseBoundsMemory(t *testing.T) {
	const limit, ingress = 1 << 20, `"events":[{"type":"in"}`
	for name, c := range map[string]struct {
		text string
		ok   bool
	}{
		"too long":      {`{` + ingress + `],"span":"` + strings.Repeat("x", 50*limit) + `"}`, false},
		"empty events":  {`{` + ingress + strings.Repeat(`,{}`, limit/4) + `]}`, false},
		"null events":   {`{` + ingress + strings.Repeat(`,null`, limit/6) + `]}`, false},
		"empty tags":    {`{` + ingress + `],"server":{"tags":[""` + strings.Repeat(`,""`, limit/4) + `]}}`, false},
		"real events":   {`{` + ingress + strings.Repeat(`,{"type":"eg","ts":"2026-12-20T09:30:00Z","kind":0,"cid":5,"sub":"a"}`, limit/70) + `]}`, true},
		"commas quoted": {`{` + ingress + `],"span":"\"` + strings.Repeat(",", limit/2) + `"}`, true},
	} {
		var zipped, framed bytes.Buffer
		z, s := gzip.NewWriter(&zipped), s2.NewWriter(&framed)
		_, _ = z.Write([]byte(c.text)) // writing to a buffer cannot fail
		_, _ = s.Write([]byte(c.text))
		if z.Close() != nil || s.Close() != nil {
			t.Fatal("cannot compress")
		}
		for encoding, body := range map[string][]byte{"": []byte(c.text), "gzip": zipped.Bytes(), "s2": framed.Bytes()} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			m, err := ParseLimited(body, encoding, limit)
			runtime.ReadMemStats(&after)
			if allocated := after.TotalAlloc - before.TotalAlloc; (err == nil) != c.ok || allocated > 20*limit || (c.ok && m.Memory() > 10*limit) {
				t.Errorf("%s as %q: %d bytes allocated, %v", name, encoding, allocated, err)
			}
		}
	}
}

// checkValueCounts never underestimates the number of events, which ParseLimited uses to preallocate memory.
func FuzzCheckValues(f *testing.F) {
	f.Add([]byte(`{"events":[{"type":"in","name":"\\\",]"},null,{}]}`))
	f.Add([]byte(`]]"\`))
	f.Fuzz(func(t *testing.T, text []byte) {
		events, err := checkValueCounts(text, maxMessageBytes)
		var m Message
		if err == nil && json.Unmarshal(text, &m) == nil && len(m.Events) > events {
			t.Errorf("counted %d of %d events", events, len(m.Events))
		}
	})
}
