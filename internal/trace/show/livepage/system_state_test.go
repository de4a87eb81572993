package livepage

import (
	"fmt"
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

func TestRatesComeFromCounters(t *testing.T) {
	p := newPoller()
	var v *View
	for i := range 320 {
		stats := fmt.Sprintf(` STATSZ {"received": {"msgs": %d, "bytes": %d}}`, 20*i, 2000*i)
		v = p.poll("a"+stats, "b"+stats,
			fmt.Sprintf(`a DROPZ {"accounts": [{"name": "A", "dropped": {"no_interest": %d}}]}`, 1000+6*i),
			fmt.Sprintf(`b ROUTEZ {"routes": [{"remote_id": "a", "out_msgs": %d, "in_msgs": %d}]}`, 8*i, 2*i),
			fmt.Sprintf(`b CONNZ {"connections": [{"cid": 5, "authorized_user": "token", "in_msgs": %d, "pending_bytes": 99999}]}`, 14*i))
	}
	if s, l := v.Servers[0], v.Links[0]; s.In != 10 || s.Drops != 3 || s.Behind != 0 || v.Drops[0].Rate != 3 || l.Forward != 1 || l.Back != 4 {
		t.Errorf("the rates are %+v, %+v and %+v", s, l, v.Drops)
	}
	if c := v.Clients[0]; c.In != 7 || c.User != "" {
		t.Errorf("the client of a server that is not midge is %+v", c)
	}
	// A restart resets the counters and changes the ID. That must neither spoil the rates nor leave a silent twin.
	v = p.poll(`a' STATSZ {"received": {"msgs": 1}}`, `b STATSZ {"received": {"msgs": 6400}}`)
	if len(v.Servers) != 2 || v.Servers[0].In != unknown || v.Servers[1].In != 10 {
		t.Errorf("after a restart the servers are %+v", v.Servers)
	}
}

// A closed page asks nothing and subscribes to nothing. Its traces survive a reload, and are freed in the end.
func TestClosedPageCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeSystem{closed: make(chan struct{}, 2), responses: map[string][]string{"STATSZ": {`{"server": {"id": "A"}, "statsz": {}}`}}}
		watches := 0
		h := &viewBroadcaster{system: System{StartSurvey: s.startSurvey, Watch: noopWatcher, WatchSamples: func(func([]byte)) (func(), error) {
			watches++
			return func() { watches-- }, nil
		}}}
		visit := func() *collectedData {
			l, err := h.addListener()
			if err != nil {
				t.Fatal(err)
			}
			defer h.removeListener(l)
			time.Sleep(10 * time.Second)
			return l.collectedData
		}
		if first, second := visit(), visit(); first != second {
			t.Error("a reload has lost what was collected")
		}
		asked := s.askCalls
		time.Sleep(keptSpan + time.Second)
		if s.askCalls != asked || s.openSurveys != 0 || watches != 0 || h.collected.Load() != nil {
			t.Errorf("closed: %d more polls, %d surveys, %d watches, records %p", s.askCalls-asked, s.openSurveys, watches, h.collected.Load())
		}
	})
}
