package livepage

import (
	"testing"
	"testing/synctest"
	"time"
)

// An open page subscribes again from time to time, so that it sees new accounts. No trace counts twice.
func TestDestinationsAreRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var receivers []func(string, []byte, string)
		stopped := 0
		h := &viewBroadcaster{system: System{StartSurvey: (&fakeSystem{closed: make(chan struct{}, 1)}).startSurvey, WatchSamples: noSamples,
			Watch: func(receive func(string, []byte, string)) (func(), error) {
				receivers = append(receivers, receive)
				return func() { stopped++ }, nil
			}}}
		l, err := h.addListener()
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(renewInterval + defaultInterval)
		h.removeListener(l)
		for _, receive := range receivers {
			receive("A", nil, "")
		}
		if len(receivers) != 2 || stopped != 2 || len(l.traces.undecoded) != 1 {
			t.Errorf("%d subscriptions, %d stopped, %d traces", len(receivers), stopped, len(l.traces.undecoded))
		}
	})
}
