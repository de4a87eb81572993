package livepage

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

// slowedService reports a queue group of two names, whose time was 10ms in earlier periods and is 100ms now.
func slowedService(q flows.Query) (*flows.Report, error) {
	r, took := &flows.Report{Since: q.Since, Until: q.Until}, 10*time.Millisecond
	if q.Until.IsZero() {
		r.Until, took = time.Now(), 100*time.Millisecond
	}
	for _, name := range []string{"a&b", "c"} {
		f := flows.Flow{Key: flows.Key{Account: "A", Role: flows.Receive, Client: name, ByUser: true, Subject: "work", Queue: "q"}}
		f.Messages = 600
		f.Took.Observe(took, f.Messages)
		f.Instances = []flows.InstanceCounts{{Instance: flows.Instance{Server: "n1", CID: 1}, Counts: f.Counts}}
		f.Series = []flows.Point{{Time: r.Since.Add(time.Minute), Length: flows.Step, Counts: f.Counts}}
		if q.Detail == nil || *q.Detail == f.Key {
			r.Flows = append(r.Flows, f)
		}
	}
	return r, nil
}

// A service that has become slow as a whole is a change. Its address leads to its flow, with the whole queue group.
func TestChangeLeadsToItsFlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &viewBroadcaster{system: System{Flows: slowedService}}
		m, err := h.lookUpMap(t.Context(), url.Values{"last": {"2m"}})
		if err != nil || len(m.Findings) != 0 || len(m.Changes) != 2 || m.Changes[0].Title != "a&b receives work (queue q)" {
			t.Fatalf("the map is %+v, %v", m, err)
		}
		query, _ := url.ParseQuery(strings.TrimPrefix(m.Changes[0].Address, "flows?"))
		f, err := h.lookUpFlow(t.Context(), query)
		if err != nil || f.Rate != 5 || len(f.Instances) != 2 || f.Command != "midge trace watch work" {
			t.Fatalf("the flow is %+v, %v", f, err)
		}
		if total := f.Timeline.Total; total != f.Figures {
			t.Errorf("the charts are headed by %+v, want the period's %+v", total, f.Figures)
		}
		var rates []float64
		for _, p := range f.Timeline.Points {
			rates = append(rates, p.Rate)
		}
		if want := []float64{0, 0, 60, 0, 0}; !slices.Equal(rates, want) {
			t.Errorf("the chart has the rates %v, want %v", rates, want)
		}
	})
}

func TestFlowHasOnlyItsOwnMarks(t *testing.T) {
	key := flows.Key{Account: "A", Role: flows.Consume, Client: "w1", Stream: "S", Consumer: "c"}
	peer := key
	peer.Client = "w2"
	own := []flows.Mark{
		{Kind: flows.MarkReload}, {Kind: flows.MarkLeader, Account: "A", Name: "S"},
		{Kind: flows.MarkVanished, Account: "A", Name: "w1"}, {Kind: flows.MarkAppeared, Account: "A", Name: "w2"},
	}
	others := []flows.Mark{
		{Kind: flows.MarkLeader, Account: "A", Name: "T"}, {Kind: flows.MarkLeader, Account: "B", Name: "S"},
		{Kind: flows.MarkAppeared, Account: "A", Name: "web"}, {Kind: flows.MarkAppeared, Account: "B", Name: "w1"},
	}
	r := &flowReports{Report: &flows.Report{Flows: []flows.Flow{{Key: peer}}, Marks: slices.Concat(others, own)}}
	if got := r.marksOf(key); !slices.Equal(got, own) {
		t.Errorf("the marks are %+v, want %+v", got, own)
	}
}

func TestEachViewSaysWhatItsFiguresLack(t *testing.T) {
	for want, lose := range map[string]func(*flows.Report){
		"No answer from n3":  func(r *flows.Report) { r.Unanswered = []string{"n3"} },
		"clients of old are": func(r *flows.Report) { r.NotCounted = []string{"old"} },
		"hide flows":         func(r *flows.Report) { r.Restricted = true },
		"shortened":          func(r *flows.Report) { r.Shortened = true },
	} {
		h := &viewBroadcaster{system: System{Flows: func(q flows.Query) (*flows.Report, error) {
			r, err := slowedService(q)
			r.Servers = []string{"n1"}
			lose(r)
			return r, err
		}}}
		m, mapErr := h.lookUpMap(t.Context(), url.Values{})
		f, flowErr := h.lookUpFlow(t.Context(), url.Values{})
		if err := errors.Join(mapErr, flowErr); err != nil {
			t.Fatal(err)
		}
		for _, c := range []Coverage{m.Coverage, f.Coverage} {
			if len(c.Gaps) != 1 || !strings.Contains(c.Gaps[0], want) || c.SeesAll != (want == "shortened") {
				t.Errorf("a view has %+v, want %q", c, want)
			}
		}
	}
}

func TestFoldedFlowHasTheFiguresOfAllItsSubjects(t *testing.T) {
	folded := flows.Flow{Key: flows.Key{Role: flows.Send, Client: "web", Subject: "users.*"}, Pattern: flows.Pattern{IsFolded: true}}
	folded.Messages = 60
	h := &viewBroadcaster{system: System{Flows: func(q flows.Query) (*flows.Report, error) {
		r := &flows.Report{Since: q.Since, Until: q.Since.Add(time.Minute)}
		if q.Detail == nil || q.IsFolded {
			r.Flows = []flows.Flow{folded}
		}
		return r, nil
	}}}
	f, err := h.lookUpFlow(t.Context(), url.Values{"role": {"send"}, "client": {"web"}, "subject": {"users.*"}})
	if err != nil || f.Rate != 1 {
		t.Errorf("the flow is %+v, %v", f, err)
	}
}

func TestViewersShareReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		h := &viewBroadcaster{system: System{Flows: func(q flows.Query) (*flows.Report, error) {
			requests++
			return slowedService(q)
		}}}
		h.collected.Store(&collectedData{state: newSystemState()})
		for i, want := range []int{3, 3, 3, 6} { // the period, the one before, and the findings
			if _, err := h.lookUpMap(t.Context(), url.Values{"q": {"work"[:i]}}); err != nil || requests != want {
				t.Errorf("after %d s: %d requests, want %d; %v", i, requests, want, err)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestInvalidPeriodIsRefused(t *testing.T) {
	for _, query := range []url.Values{{"last": {"soon"}}, {"last": {"-1h"}}, {"last": {"169h"}}, {"until": {"noon"}}} {
		_, err := parsePeriod(query)
		if _, isBad := errors.AsType[badLookupError](err); !isBad {
			t.Errorf("%v: %v", query, err)
		}
	}
}
