// Package measured keeps track of requests to services whose latency is measured, until
// they are answered.
package core

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// latencyMark ends the reply subjects of requests that are measured. Before it stands
// the name of the server that does so: "_R_.XXXXXX.YYYYYY.NNNNNNNN.T".
const latencyMark = ".T"

const latencyReplyPrefix = protocol.ServiceReplyPrefix

// isLatencyReply reports whether a reply subject asks for the time that its answer takes.
func isLatencyReply(reply []byte) bool {
	return len(reply) > len(latencyReplyPrefix)+len(latencyMark) && string(reply[len(reply)-len(latencyMark):]) == latencyMark && string(reply[:len(latencyReplyPrefix)]) == latencyReplyPrefix
}

// requestTimes are when a client was sent the requests of other servers that it has not answered
// yet.
type requestTimes struct {
	mu      sync.Mutex
	started map[string]time.Time // by reply subject
}

// Requests that are not answered are forgotten after requestTimeLifetime, when there are as
// many as maxRequestTimes. More than that are not timed.
const (
	requestTimeLifetime = 2 * time.Minute
	maxRequestTimes     = 4096
)

// Begin records that the client is being sent a request.
func (t *requestTimes) Begin(reply []byte) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started == nil {
		t.started = make(map[string]time.Time)
	}
	if len(t.started) >= maxRequestTimes {
		for reply, began := range t.started {
			if now.Sub(began) > requestTimeLifetime {
				delete(t.started, reply)
			}
		}
	}
	if len(t.started) < maxRequestTimes {
		t.started[string(reply)] = now
	}
}

// End returns when the client was sent the request with this reply subject, and forgets it.
func (t *requestTimes) End(reply []byte) (began time.Time, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	began, found = t.started[string(reply)]
	delete(t.started, string(reply))
	return began, found
}
