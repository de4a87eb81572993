package livepage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// sampleTrace is a trace message that takes a server's ID and the time of the ingress.
const sampleTrace = `{"server":{"name":"hub","id":%q},"request":{"header":{"traceparent":["p"],"Customer":["Ms Secret"]}},
	"events":[{"type":"in","kind":0,"subj":"orders.new","ts":%q},{"type":"eg","kind":0,"name":"packer"}]}`

func sampleResult(failed bool) []byte {
	return fmt.Appendf(nil, `{"account":"A","failed":%v,"traces":[`+sampleTrace+`]}`, failed, "N1", "2026-12-20T09:30:00Z")
}

// A busy standing watch neither keeps a failed message out of the list nor pushes it out. [D-26]
func TestFailedSampleOutlastsBusyWatch(t *testing.T) {
	var all traceStore
	var views []TraceView
	for round := range 2 {
		for range 2000 {
			all.receiveSample(sampleResult(false))
		}
		all.receiveSample(sampleResult(round == 0))
		views = all.view()
	}
	oldest := views[len(views)-1]
	if len(views) != maxTracedMessages || !oldest.Lost || oldest.Source != "watch" || all.numSkipped() < 3000 {
		t.Errorf("%d traces, %d skipped, the oldest is %+v", len(views), all.numSkipped(), oldest)
	}
	var page bytes.Buffer
	_, report := all.findMessage(fmt.Sprint(oldest.ID))
	if err := tracepage.HTML(&page, report); err != nil || !strings.Contains(page.String(), "packer") || strings.Contains(page.String(), "Secret") {
		t.Errorf("%v, the page is\n%s", err, &page)
	}
}

// [I-46]
func TestErasedSampleLeavesThePage(t *testing.T) {
	var erased []byte
	all := traceStore{isErased: func(account, _, _ string, _ time.Time, result []byte) bool {
		return account == "A" && bytes.Equal(result, erased)
	}}
	all.receiveSample(sampleResult(true))
	all.receiveSample(sampleResult(false))
	before := all.view()
	erased = sampleResult(false)
	if after := all.view(); len(before) != 2 || len(after) != 1 || after[0].ID != before[1].ID {
		t.Fatalf("the list was %+v, and is %+v", before, after)
	}
	erased = sampleResult(true)
	if _, report := all.findMessage(fmt.Sprint(before[1].ID)); report != nil {
		t.Error("an erased message still has its page")
	}
}

// Whatever arrives as a trace or as a watch's result, the view can still be sent.
func FuzzTraces(f *testing.F) {
	f.Add(sampleResult(true))
	f.Add(fmt.Appendf(nil, sampleTrace, "", "2026-12-20T09:30:00+24:00"))
	f.Add([]byte(`{"traces":[{},null,{"events":[{"type":"eg"}]}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var all traceStore
		all.receive("A", body, "")
		all.receiveSample(body)
		if _, err := json.Marshal(all.view()); err != nil {
			t.Error(err)
		}
	})
}

// A sample shows its account by name, and no duration if a server has not reported. [D-26]
func TestSampleAccountNameAndUnknownDuration(t *testing.T) {
	m := decodeSample(append([]byte(`{"account_name":"APP","missing":1,"duration":5000,`), sampleResult(true)[1:]...))
	if m.view.Account != "APP" || m.view.Duration != 0 {
		t.Errorf("got %+v", m.view)
	}
}
