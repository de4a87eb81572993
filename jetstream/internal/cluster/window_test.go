package cluster

import (
	"testing"
	"time"
)

// settle keeps the window full on a link with the given rate and round trip.
func (w *window) settle(bytesPerSecond int, roundTrip time.Duration) {
	for range 100 {
		w.resize(w.size(), max(roundTrip, time.Duration(w.size())*time.Second/time.Duration(bytesPerSecond)))
	}
}

// One window meets these links in turn, so it must follow changes in both directions.
func TestWindowFollowsTheLink(t *testing.T) {
	var w window
	for _, link := range []struct {
		bytesPerSecond int
		roundTrip      time.Duration
		least, most    int
	}{
		{1e9, 100 * time.Microsecond, maxWindowBytes, maxWindowBytes},
		{100e3, time.Millisecond, minWindowBytes, 30e3},
		{1e6, 600 * time.Millisecond, 600e3, 900e3},
		{1e9, 100 * time.Microsecond, maxWindowBytes, maxWindowBytes},
	} {
		w.settle(link.bytesPerSecond, link.roundTrip)
		if w.size() < link.least || w.size() > link.most {
			t.Errorf("%+v: the window has %d bytes", link, w.size())
		}
	}
}
