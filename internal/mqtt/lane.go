package mqtt

// The JetStream API serves the requests of one caller in order, and lets those that are about the same stream share a
// turn and a sync. It tells callers apart by their publisher or, behind a link, by their inbox. So the requests about
// each busy stream form a lane, which has both of its own.

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
)

// requestLane sends the blocking API requests about one stream.
type requestLane struct {
	senders atomic.Int32 // goroutines in send

	mu        sync.Mutex
	publisher *core.Publisher // nil until the first request
}

// chooseLane returns the token of the reply subject for a request about s. It is 0 if the stream has no lane.
func (a *account) chooseLane(s *stream) byte {
	return byte(1 + slices.Index([]*stream{a.messages, a.sessions, a.retained}, s))
}

// send sends r. Of several concurrent calls, the last flushes the output of all.
func (l *requestLane) send(a *account, r *request) {
	l.senders.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.publisher == nil {
		l.publisher = a.server.deps.Broker.NewPublisher(core.KindAccount)
	}
	defer func() {
		if l.senders.Add(-1) == 0 {
			l.publisher.EndBatch()
		}
	}()
	a.sendRequest(l.publisher, r)
	if l.senders.Load() == 1 {
		a.yieldIfBusy(l.publisher)
	}
}
