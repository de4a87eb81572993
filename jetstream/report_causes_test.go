package jetstream

import (
	"maps"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// [I-14]
func TestFrequentCauseHidesNoRareOne(t *testing.T) {
	l := stuckList{byCause: make(map[api.Cause][]api.StuckConsumer)}
	for cause, n := range map[api.Cause]int{api.CausePaused: 300, api.CauseNoClient: 300, api.CauseFilterMatchesNothing: 2} {
		for range n {
			l.add(api.StuckConsumer{ConsumerSummary: api.ConsumerSummary{Diagnosis: api.Diagnosis{Cause: cause}}})
		}
	}
	list, got := l.takeInTurn(), make(map[api.Cause]int)
	for _, c := range list {
		got[c.Cause]++
	}
	want := map[api.Cause]int{api.CausePaused: 99, api.CauseNoClient: 99, api.CauseFilterMatchesNothing: 2}
	if !maps.Equal(got, want) || l.total != 602 || list[0].Cause != api.CausePaused || list[len(list)-1].Cause != api.CauseFilterMatchesNothing {
		t.Errorf("got %v of %d, want %v in the order of the causes", got, l.total, want)
	}
}
