package stream

import (
	"testing"
	"testing/synctest"
	"time"
)

// A request is remembered for at least requestIDWindow, and its memory is then freed.
func TestExecutedRequestsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e executedRequests
		added := make(map[RequestID]time.Time)
		for second := range RequestID(200) {
			if second < 100 && second%7 == 0 {
				e.add(second)
				added[second] = time.Now()
			}
			time.Sleep(time.Second)
			e.expire()
			for id, at := range added {
				if age := time.Since(at); age <= requestIDWindow && !e.has(id) {
					t.Fatalf("request %d is forgotten after %v", id, age)
				}
			}
		}
		if e.current != nil || e.previous != nil {
			t.Errorf("%d requests are still remembered", len(e.current)+len(e.previous))
		}
	})
}

// A burst of requests takes limited memory, and the latest of them are remembered.
func TestExecutedRequestsAreLimited(t *testing.T) {
	var e executedRequests
	const last = 10*maxRequestIDs + 1
	for id := RequestID(1); id <= last; id++ {
		e.add(id)
	}
	if n := len(e.current) + len(e.previous); n > 2*maxRequestIDs || !e.has(last) || !e.has(last-maxRequestIDs) {
		t.Errorf("%d requests are remembered, want the last %d to %d", n, maxRequestIDs, 2*maxRequestIDs)
	}
}
