package core

import (
	"time"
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
