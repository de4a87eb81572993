package history

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/trace"
)

// Whatever a leafnode answers, it speaks only for its own account.
func FuzzFlowsAnswer(f *testing.F) {
	since := time.Unix(1e9, 0)
	r := &flows.Report{
		Since: since, Until: since.Add(time.Minute), Servers: []string{"EDGE"},
		Flows: []flows.Flow{{Key: flows.Key{Role: flows.Send, Subject: "a"}}, {Key: flows.Key{Account: "OTHER", Role: flows.Send}}},
		Marks: []flows.Mark{{Time: since, Kind: flows.MarkAppeared, Account: "OTHER", Name: "x"}},
	}
	f.Add((&flowsAnswer{r, r, trace.ViewOpaque}).encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		a, ok := parseFlowsAnswer(body)
		if !ok {
			return
		}
		q := &flowsQuery{Query: flows.Query{Since: since, Until: since.Add(time.Hour)}}
		a.leaveDomain(q, "edge")
		a.moveToAccount("", "A")
		got := a.finish(q, "hub")
		disclosure.NewClientViewer("", nil, "").FilterFlows(got, &q.Query)
		for _, flow := range got.Flows {
			if flow.Account != "A" {
				t.Errorf("got %+v", flow)
			}
		}
		if _, err := json.Marshal(got); err != nil || got.Since.Before(q.Since) || got.Until.After(q.Until) {
			t.Errorf("from %v until %v: %v", got.Since, got.Until, err)
		}
	})
}

func FuzzFlowsCall(f *testing.F) {
	f.Add([]byte(`{"since":"2026-01-01T00:00:00Z","until":"2026-01-02T00:00:00Z","point_length":10000000000,"way":{"query_id":"x","time":1}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if q, ok := parseFlowsCall(body); ok && (q.PointLength < flows.Step || q.Way.Time > searchTime || q.Way.Asker != nil) {
			t.Errorf("%+v was accepted", q)
		}
	})
}
