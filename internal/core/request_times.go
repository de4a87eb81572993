package core

import (
	"bytes"
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// latencyReplySuffix is the suffix of the reply subject of a request whose latency is measured. The token before it is
// the name of the measuring server: "_R_.XXXXXX.YYYYYY.NNNNNNNN.T".
const latencyReplySuffix = ".T"

const latencyReplyPrefix = protocol.ServiceReplyPrefix

// isLatencyReply reports whether a reply subject belongs to a request whose latency is measured.
func isLatencyReply(reply []byte) bool {
	return len(reply) > len(latencyReplyPrefix)+len(latencyReplySuffix) &&
		string(reply[len(reply)-len(latencyReplySuffix):]) == latencyReplySuffix && string(reply[:len(latencyReplyPrefix)]) == latencyReplyPrefix
}

// requestStartTimes records when requests were delivered to one client. It covers only requests whose latency another
// server measures. An entry is removed when the client responds.
type requestStartTimes struct {
	mu      sync.Mutex
	started map[string]time.Time // by reply subject
}

// When a requestTimes has maxRequestTimes entries, those older than requestTimeLifetime are removed. If none is that
// old, further requests are not timed.
const (
	requestTimeLifetime = 2 * time.Minute
	maxRequestTimes     = 4096
)

// RecordStart records the current time as the delivery time of the request with this reply subject.
func (t *requestStartTimes) RecordStart(reply []byte) {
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

// PopStart removes the entry for the request with this reply subject, and returns the request's delivery time.
func (t *requestStartTimes) PopStart(reply []byte) (began time.Time, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	began, found = t.started[string(reply)]
	delete(t.started, string(reply))
	return began, found
}

// TimedResponse records how long a client of this server took to respond to a request. The server that measures the
// request's latency is a different one.
type TimedResponse struct {
	Account         *Account
	ReplySubject    string // the request's reply subject
	MeasuringServer string // the name of the server that measures the latency, taken from the reply subject
	Responder       *Conn
	Start           time.Time     // when the request was delivered to the responder
	Total           time.Duration // time from Start until the response arrived
}

// recordRequestTime records the current time as the delivery time of a request whose latency another server measures.
func (c *Conn) recordRequestTime(reply []byte) {
	t := c.requestTimes.Load()
	if t == nil {
		c.requestTimes.CompareAndSwap(nil, new(requestStartTimes))
		t = c.requestTimes.Load()
	}
	t.RecordStart(reply)
}

// reportResponseTime reports the client's response time to the broker's LatencyObserver, if m is the response to a
// request recorded in t.
func (c *Conn) reportResponseTime(t *requestStartTimes, m *Msg) {
	if !isLatencyReply(m.Subject) || m.IsTraceOnly() {
		return
	}
	began, found := t.PopStart(m.Subject)
	if !found || c.broker.latency.observer == nil {
		return
	}
	tokens := bytes.Split(m.Subject, []byte("."))
	c.broker.latency.observer.ResponseTimed(&TimedResponse{
		Account: m.Account, ReplySubject: string(m.Subject), MeasuringServer: string(tokens[len(tokens)-2]), Responder: c,
		Start: began, Total: time.Since(began),
	})
}
