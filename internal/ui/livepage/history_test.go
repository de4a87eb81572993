package livepage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// poller feeds a systemState with polls at simulated times.
type poller struct {
	*systemState
	now time.Time
}

func newPoller() *poller { return &poller{newSystemState(), time.Unix(1_800_000_000, 0)} }

// poll advances the time by one interval and returns the next view. Each response is "SERVER PAGE JSON". An apostrophe
// after a server's name gives it another ID.
func (p *poller) poll(responses ...string) *View {
	p.now = p.now.Add(defaultInterval)
	var in responseInbox
	for _, r := range responses {
		f := strings.SplitN(r, " ", 3)
		field := map[bool]string{true: "statsz", false: "data"}[f[1] == "STATSZ"]
		body := fmt.Appendf(nil, `{"server": {"id": %q, "name": %q, "cluster": "C"}, %q: %s}`, f[0], strings.TrimRight(f[0], "'"), field, f[2])
		in.responses = append(in.responses, response{f[1], body, p.now})
	}
	return p.update(&in, p.now)
}

// The charts get rates from counters, summed over the servers, and keep ten minutes of them.
func TestHistoryHasTenMinutesOfRates(t *testing.T) {
	p := newPoller()
	var v *View
	for i := range 320 {
		stats := fmt.Sprintf(` STATSZ {"received": {"msgs": %d, "bytes": %d}}`, 20*i, 2000*i)
		v = p.poll("a"+stats, "b"+stats,
			fmt.Sprintf(`a DROPZ {"accounts": [{"name": "A", "dropped": {"no_interest": %d}}]}`, 1000+6*i),
			fmt.Sprintf(`b ROUTEZ {"routes": [{"remote_id": "a", "out_msgs": %d, "in_msgs": %d}]}`, 8*i, 2*i),
			fmt.Sprintf(`b CONNZ {"connections": [{"cid": 5, "authorized_user": "token", "in_msgs": %d, "pending_bytes": 99999}]}`, 14*i))
	}
	for series, want := range map[[2]string]float64{
		{"system", "in"}: 20, {"system", "bytesIn"}: 2000, {"system", "drops"}: 3, {"system", "behind"}: 1, {"server/a", "in"}: 10,
		{"drops", "no_interest"}: 3, {"link/route/a/b", "forward"}: 1, {"link/route/a/b", "back"}: 4,
	} {
		if points := p.history.pointsAfter(series[0], 0)[series[1]]; len(points) != 300 || slices.ContainsFunc(points, func(p point) bool { return p[1] != want }) {
			t.Errorf("%v is %v, want 300 points of %v", series, points, want)
		}
	}
	if c := v.Clients[0]; c.In != 7 || c.User != "" {
		t.Errorf("the client of a server that is not midge is %+v", c)
	}
	// A restart resets the counters and changes the ID. That must neither spoil the charts nor leave a silent twin.
	v = p.poll(`a' STATSZ {"received": {"msgs": 1}}`, `b STATSZ {"received": {"msgs": 6400}}`)
	if got := p.history.pointsAfter("system", v.Time-1)["in"]; len(v.Servers) != 2 || len(got) != 1 || got[0][1] != 10 {
		t.Errorf("after a restart the rate is %v, with servers %+v", got, v.Servers)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var h history
	v := &View{Time: 1}
	for i := range maxSeries + 1 {
		v.Drops = append(v.Drops, DropView{Reason: fmt.Sprint(i)})
	}
	h.record(v, time.Time{})
	if len(h.pointsAfter("drops", 0)) != maxSeries {
		t.Errorf("%d series are kept", h.numSeries)
	}
	h.record(&View{Time: 1 + historySpan.Milliseconds()}, time.Time{})
	if h.numSeries != 0 {
		t.Errorf("%d series have not expired", h.numSeries)
	}
}

// A closed page asks nothing and subscribes to nothing. Its history survives a reload, and is freed in the end.
func TestClosedPageCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeSystem{closed: make(chan struct{}, 2), responses: map[string][]string{"STATSZ": {`{"server": {"id": "A"}, "statsz": {}}`}}}
		watches := 0
		h := &viewBroadcaster{system: System{StartSurvey: s.startSurvey, Watch: noopWatcher, WatchSamples: func(func([]byte)) (func(), error) {
			watches++
			return func() { watches-- }, nil
		}}}
		visit := func() (points int) {
			l, err := h.addListener()
			if err != nil {
				t.Fatal(err)
			}
			defer h.removeListener(l)
			time.Sleep(10 * time.Second)
			return len(l.state.history.pointsAfter("system", 0)["clients"])
		}
		if first, second := visit(), visit(); first == 0 || second != 2*first {
			t.Errorf("%d points before a reload, and %d after it", first, second)
		}
		asked := s.askCalls
		time.Sleep(historySpan + time.Second)
		if s.askCalls != asked || s.openSurveys != 0 || watches != 0 || h.collected.Load() != nil {
			t.Errorf("closed: %d more polls, %d surveys, %d watches, records %p", s.askCalls-asked, s.openSurveys, watches, h.collected.Load())
		}
	})
}
