package core

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Latency configures the latency measurements of a service. Immutable.
type Latency struct {
	Subject  string // where they go, in the exporting account
	Sampling int    // percent of the requests; 0 means those whose headers ask
}

// LatencyStatus is how a measured request ended.
type LatencyStatus int

// The statuses, with the numbers of [ADR-3].
const (
	LatencyOK             LatencyStatus = 200
	LatencyNoReply        LatencyStatus = 400
	LatencyRequesterGone  LatencyStatus = 408
	LatencyNoResponders   LatencyStatus = 503
	LatencyServiceTimeout LatencyStatus = 504
)

// Measurement is what is known of one request to a service when it has ended.
// [ADR-3]
type Measurement struct {
	Export        *Export
	Exporter      *Account
	Requester     string          // JSON, as sent to the service
	RequesterRTT  time.Duration   // 0 when it is not known
	Header        []SampledHeader // the headers by which the request asked to be measured
	Start         time.Time       // when the requester sent the request
	Status        LatencyStatus
	Responder     *Conn         // nil unless a client of this server answered
	RemoteRequest string        // the reply subject under which the responder's server knows the request
	ServiceTime   time.Duration // with the responder's round trip
	Total         time.Duration // since Start; 0 without a response

	sent          time.Time // when the service was sent the request
	replyInterest bool      // somebody subscribed to the reply subject
}

// measure starts the measurement of request n, the imported form of m. It returns nil if the
// request is not sampled.
func (im *ServiceImport) measure(p *Publisher, n, m *Msg) *Measurement {
	l := im.Export.Latency
	if l == nil || p.broker.latencies == nil || m.Trace != nil && m.Trace.Only() {
		return nil
	}
	var header []SampledHeader
	switch {
	case l.Sampling == 0:
		if header = MatchSampling(m.Header()); header == nil {
			return nil
		}
	case l.Sampling < 100 && int(p.random.Uint64()%100) >= l.Sampling:
		return nil
	}
	now := time.Now()
	ms := &Measurement{
		Export: im.Export, Exporter: im.From, Requester: im.requesterInfo(p, n).text, Header: header, sent: now,
		replyInterest: len(m.Reply) > 0 && im.importer.HasInterest(m.Reply),
	}
	if p.conn != nil {
		ms.RequesterRTT = p.conn.RTT()
	}
	ms.Start = now.Add(-ms.RequesterRTT)
	return ms
}

// finish completes a measurement without a response and reports it.
func (ms *Measurement) finish(b *Broker, status LatencyStatus) {
	ms.Status = status
	b.latencies.Measured(ms)
}

// finishWithResponse completes the measurement with a response; delivered is whether the requester got it.
func (ms *Measurement) finishWithResponse(p *Publisher, m *Msg, delivered bool) {
	if ms.replyInterest && !delivered {
		ms.finish(p.broker, LatencyRequesterGone)
		return
	}
	now := time.Now()
	ms.ServiceTime, ms.Total = now.Sub(ms.sent), now.Sub(ms.Start)
	switch {
	case p.conn == nil:
	case p.conn.Kind().IsClient():
		ms.Responder = p.conn
	default:
		ms.RemoteRequest = string(m.Subject)
	}
	ms.finish(p.broker, LatencyOK)
}

// endAbandonedMeasurements ends the measurements of requests whose requesters have left.
func (a *Account) endAbandonedMeasurements() {
	seen := make(map[*responseTable]bool)
	for _, im := range a.ServiceImports() {
		t := im.From.responses.Load()
		if t == nil || seen[t] {
			continue
		}
		seen[t] = true
		for id, reply := range t.measuredFor(a) {
			if a.HasInterest(reply) {
				continue
			}
			if ms := t.remove(id); ms != nil {
				ms.finish(a.broker, LatencyRequesterGone)
			}
		}
	}
}

// latencyReplies counts the measured requests of an account's users that have no response yet, by reply
// subject: when a requester leaves, the service is notified at once.
type latencyReplies struct {
	any     atomic.Bool // checked whenever a subscription ends
	mu      sync.Mutex  // guards the field below
	replies map[string]int
}

// Any reports whether any request is counted.
func (a *latencyReplies) Any() bool { return a.any.Load() }

// Add counts a request that waits for a response.
func (a *latencyReplies) Add(reply []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies == nil {
		a.replies = make(map[string]int)
	}
	a.replies[string(reply)]++
	a.any.Store(true)
}

// Remove ends the count of a request.
func (a *latencyReplies) Remove(reply []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies[string(reply)]--; a.replies[string(reply)] <= 0 {
		delete(a.replies, string(reply))
	}
	a.any.Store(len(a.replies) > 0)
}

// Matches reports whether a pattern matches the reply subject of a counted request.
func (a *latencyReplies) Matches(pattern string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies[pattern] > 0 {
		return true
	}
	if subject.HasWildcard(pattern) {
		for reply := range a.replies {
			if subject.Matches(reply, pattern) {
				return true
			}
		}
	}
	return false
}
