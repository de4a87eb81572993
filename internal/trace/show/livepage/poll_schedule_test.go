package livepage

import (
	"testing"
	"time"
)

// The test simulates one minute of polling. Endpoints with small responses are polled at their normal interval.
// Endpoints whose responses take megabytes are polled less often, to stay within maxResponseRate.
func TestLargePagesAreRequestedLessOften(t *testing.T) {
	const rounds = int(time.Minute / defaultInterval)
	sizes := map[string]int{"STATSZ": 1 << 20, "ROUTEZ": 1 << 20, "JSZ": 4 << 20, "CONNZ": 1 << 10, "LEAFZ": 1 << 10}
	p := newPollSchedule()
	now := time.Now()
	asked := make(map[string]int)
	for range rounds {
		var in responseInbox
		for page := range p.takeDueRequests(now) {
			asked[page]++
			in.add(page, make([]byte, sizes[page]))
		}
		p.addResponseSizes(&in)
		now = now.Add(defaultInterval)
	}
	for page, want := range map[string]int{
		"STATSZ": rounds, // never throttled, or servers would appear to be down
		"LEAFZ":  rounds, "CONNZ": rounds / 3, "ROUTEZ": 8, "JSZ": 2,
	} {
		if asked[page] != want {
			t.Errorf("%s was asked for %d times in %d rounds, want %d", page, asked[page], rounds, want)
		}
	}
}
