package livepage

import (
	"net/url"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

// showVerdict returns the findings of the map of a system whose servers have made a verdict.
func showVerdict(t *testing.T, v flows.Verdict) []Finding {
	t.Helper()
	h := &viewBroadcaster{system: System{Flows: func(q flows.Query) (*flows.Report, error) {
		r := &flows.Report{Since: time.Now().Add(-time.Minute), Until: time.Now()}
		if q.Findings {
			r.Verdict = v
		}
		return r, nil
	}}}
	m, err := h.lookUpMap(t.Context(), url.Values{})
	if err != nil {
		t.Fatal(err)
	}
	return m.Findings
}

// The findings keep their order, name their account, and lead to what is at fault. Those that raise nothing come last.
// [I-14] [I-60]
func TestFindingsLeadToTheirCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		since := time.Now().Add(-20 * time.Second)
		got := showVerdict(t, flows.Verdict{
			Findings: []flows.Finding{
				{Kind: flows.KindServerGone, Server: "b", Since: since, Text: "b is gone.", Remedy: "Start it."},
				{Account: "K", AccountName: "A", Kind: flows.KindStuck, Stream: "S", Consumer: "c\u202e", Since: since, Text: "S > c\u202e is stuck."},
				{Account: "A", Kind: flows.KindDenied, Since: since, Text: "It is denied."},
			},
			Expected: []flows.Finding{{Account: "A", Kind: flows.KindLimit, Stream: "S", Since: since, Text: "S is full."}},
			New:      []flows.Finding{{Account: "A", Kind: flows.KindStuck, Stream: "S", Consumer: "d", Since: since, Text: "S > d is stuck."}},
		})
		want := []Finding{
			{Critical: true, Title: "b is gone.", Detail: "Began 20s ago. Start it.", Address: "servers"},
			{Critical: true, Title: "S > c\ufffd is stuck.", Detail: "A: Began 20s ago.", Address: "consumers/K/S/c%E2%80%AE"},
			{Title: "It is denied.", Detail: "A: Began 20s ago.", Address: "drops"},
			{IsApart: true, Title: "Expected: S is full.", Detail: "A: Began 20s ago.", Address: "streams/A/S"},
			{IsApart: true, Title: "Too new to judge: S > d is stuck.", Detail: "A: Began 20s ago.", Address: "consumers/A/S/d"},
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestFindingsBeyondTheLimitAreCounted(t *testing.T) {
	got := showVerdict(t, flows.Verdict{Findings: slices.Repeat([]flows.Finding{{Kind: flows.KindLogin}}, maxFindings+25)})
	if len(got) != maxFindings+1 || got[maxFindings].Title != "25 more findings" || got[maxFindings].IsApart {
		t.Errorf("got %+v", got)
	}
}
