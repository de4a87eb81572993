package core

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// LatencyConfig configures the latency measurements of a service. Immutable.
type LatencyConfig struct {
	Subject  string // subject on which the measurements are published, in the exporting account
	Sampling int    // percentage of requests to measure; if 0, a request is measured when its headers ask for it
}

// LatencyStatus is how a measured request ended.
type LatencyStatus int

// The statuses. Their numeric values are defined by [ADR-3].
const (
	LatencyOK             LatencyStatus = 200
	LatencyNoReply        LatencyStatus = 400 // the request had no reply subject
	LatencyRequesterGone  LatencyStatus = 408 // the requester unsubscribed before the response arrived
	LatencyNoResponders   LatencyStatus = 503
	LatencyServiceTimeout LatencyStatus = 504
)

// LatencyMeasurement is the latency record of one completed request to a service. [ADR-3]
type LatencyMeasurement struct {
	Export             *Export       // the service that was requested
	ExportingAccount   *Account      // the account that exports the service
	Requester          string        // the requester's description in JSON, as sent to the service
	RequesterRTT       time.Duration // 0 when it is not known
	Header             []HeaderField // the headers by which the request asked to be measured
	Start              time.Time     // when the requester sent the request
	Status             LatencyStatus
	Responder          *Conn         // nil unless a client of this server responded
	RemoteReplySubject string        // the request's reply subject, if the responder is on another server; otherwise empty
	ServiceTime        time.Duration // from forwarding the request to receiving the response, including the responder's RTT
	Total              time.Duration // from Start to the response; 0 if there was no response

	sentAt           time.Time // when the request was forwarded to the service
	hadReplyInterest bool      // whether the reply subject had a subscriber when the request was sent
}

// brokerLatency is what a broker needs to measure the latency of services. The zero value measures nothing.
type brokerLatency struct {
	observer    LatencyObserver
	replySuffix []byte // appended to the reply subjects of measured requests
}

// SetLatencyObserver sets the receiver of service latency measurements. The name argument identifies this server in the
// reply subjects of measured requests, and must consist of letters and digits. Call SetLatencyObserver before the first
// connection is created.
func (b *Broker) SetLatencyObserver(l LatencyObserver, name string) {
	b.latency = brokerLatency{observer: l, replySuffix: []byte("." + name + latencyReplySuffix)}
}

// markReply appends the suffix that tells the responder's server to time the request, and whom to report to.
func (l *brokerLatency) markReply(reply []byte) []byte { return append(reply, l.replySuffix...) }

// unmarkReply returns reply without the suffix of markReply, if it has one.
func (l *brokerLatency) unmarkReply(reply []byte) []byte {
	return bytes.TrimSuffix(reply, l.replySuffix)
}

// startLatencyMeasurement starts a latency measurement for a request, or returns nil if the request is not sampled. The
// argument m is the original request, and n is its copy in the exporting account.
func (im *ServiceImport) startLatencyMeasurement(p *Publisher, n, m *Msg) *LatencyMeasurement {
	l := im.Export.Latency
	if l == nil || p.broker.latency.observer == nil || m.IsTraceOnly() {
		return nil
	}
	var header []HeaderField
	switch {
	case l.Sampling == 0:
		header = FindSamplingHeaders(m.Header())
		if header == nil {
			return nil
		}
	case l.Sampling < 100 && int(p.random.Uint64()%100) >= l.Sampling:
		return nil
	}
	now := time.Now()
	ms := &LatencyMeasurement{
		Export: im.Export, ExportingAccount: im.From, Requester: im.requesterInfo(p, n).text, Header: header, sentAt: now,
		hadReplyInterest: len(m.Reply) > 0 && im.importer.HasInterest(m.Reply),
	}
	if p.conn != nil {
		ms.RequesterRTT = p.conn.RTT()
	}
	ms.Start = now.Add(-ms.RequesterRTT)
	return ms
}

// finish sets the measurement's status and passes the measurement to the broker's LatencyObserver.
func (ms *LatencyMeasurement) finish(b *Broker, status LatencyStatus) {
	ms.Status = status
	b.latency.observer.RequestMeasured(ms)
}

// finishWithResponse completes the measurement when the response m has arrived. The delivered argument is true if the
// response reached the requester.
func (ms *LatencyMeasurement) finishWithResponse(p *Publisher, m *Msg, delivered bool) {
	if ms.hadReplyInterest && !delivered {
		ms.finish(p.broker, LatencyRequesterGone)
		return
	}
	now := time.Now()
	ms.ServiceTime, ms.Total = now.Sub(ms.sentAt), now.Sub(ms.Start)
	if p.conn != nil && p.conn.Kind().IsClient() {
		ms.Responder = p.conn
	} else if p.conn != nil {
		ms.RemoteReplySubject = string(m.Subject)
	}
	ms.finish(p.broker, LatencyOK)
}

// checkMeasurementsOf is called when s has been removed. If a requester may have been waiting on s for the response to
// a measured request, it starts endAbandonedMeasurements in the background.
func (a *Account) checkMeasurementsOf(s *Subscription) {
	if a.measuredReplies.HasPending() && a.measuredReplies.Matches(s.subject) {
		a.broker.Go("measured requests", a.endAbandonedMeasurements)
	}
}

// endAbandonedMeasurements finds the account's pending requests whose reply subject has no subscribers left, and ends
// their latency measurements with LatencyRequesterGone.
func (a *Account) endAbandonedMeasurements() {
	seen := make(map[*responseTable]bool)
	for _, im := range a.ServiceImports() {
		t := im.From.responses.Load()
		if t == nil || seen[t] {
			continue
		}
		seen[t] = true
		for id, reply := range t.measuredRequestsOf(a) {
			if a.HasInterest(reply) {
				continue
			}
			if ms := t.remove(id); ms != nil {
				ms.finish(a.broker, LatencyRequesterGone)
			}
		}
	}
}

// pendingLatencyReplies counts an account's pending requests whose latency is being measured, by reply subject. With
// these counts the server notices when a requester unsubscribes, and can report that to the service at once.
type pendingLatencyReplies struct {
	nonEmpty atomic.Bool    // whether replies has entries; checked on every unsubscribe
	mu       sync.Mutex     // guards the field below
	replies  map[string]int // number of pending requests, by reply subject
}

// HasPending reports whether any measured request is pending.
func (a *pendingLatencyReplies) HasPending() bool { return a.nonEmpty.Load() }

// Add records a pending request with the given reply subject.
func (a *pendingLatencyReplies) Add(reply []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.replies == nil {
		a.replies = make(map[string]int)
	}
	a.replies[string(reply)]++
	a.nonEmpty.Store(true)
}

// Remove removes one pending request with the given reply subject.
func (a *pendingLatencyReplies) Remove(reply []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.replies[string(reply)]--
	if a.replies[string(reply)] <= 0 {
		delete(a.replies, string(reply))
	}
	a.nonEmpty.Store(len(a.replies) > 0)
}

// Matches reports whether pattern matches the reply subject of a pending request.
func (a *pendingLatencyReplies) Matches(pattern string) bool {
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
