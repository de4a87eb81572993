package core

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// The number of requests that are timed for one client is limited, and requests that get no response are evicted.
func TestRequestTimesAreEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c requestStartTimes
		for i := range maxRequestTimes + 10 {
			c.RecordStart(fmt.Appendf(nil, "_R_.%d.T", i))
		}
		if n := len(c.started); n != maxRequestTimes {
			t.Errorf("%d are timed", n)
		}
		<-time.After(requestTimeLifetime + time.Second)
		c.RecordStart([]byte("_R_.new.T"))
		if n := len(c.started); n != 1 {
			t.Errorf("%d are timed after a while", n)
		}
		if _, found := c.PopStart([]byte("_R_.new.T")); !found {
			t.Error("the latest request is not timed")
		}
		if _, found := c.PopStart([]byte("_R_.new.T")); found {
			t.Error("a second response is timed")
		}
	})
}

// A reply subject with several pending requests stays pending until the last one is removed. Wildcard patterns match it
// too.
func TestMeasuredReplyCounts(t *testing.T) {
	var w pendingLatencyReplies
	w.Add([]byte("inbox.1"))
	w.Add([]byte("inbox.1"))
	for range 2 {
		for pattern, want := range map[string]bool{"inbox.1": true, "inbox.*": true, ">": true, "inbox.2": false, "other.*": false} {
			if got := w.Matches(pattern); got != want {
				t.Errorf("%s: somebody waits: %v, want %v", pattern, got, want)
			}
		}
		if !w.HasPending() {
			t.Error("nobody waits")
		}
		w.Remove([]byte("inbox.1"))
	}
	if w.HasPending() || w.Matches("inbox.*") {
		t.Error("somebody waits after the last response")
	}
}
