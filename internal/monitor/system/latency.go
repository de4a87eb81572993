package system

import (
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/nuid"
)

const typeLatency = "io.nats.server.metric.v1.service_latency"

// ServiceLatency is the event with the times of one request, for the owner of the
// service. The three times and both round trips add up: total is service and system and
// what the network takes on both sides. [A-14] [ADR-3]
type ServiceLatency struct {
	Type        string          `json:"type"`
	ID          string          `json:"id"`
	Timestamp   time.Time       `json:"timestamp"`
	Status      int             `json:"status"`
	Description string          `json:"description,omitempty"`
	Requestor   json.RawMessage `json:"requestor,omitempty"`
	Responder   json.RawMessage `json:"responder,omitempty"`
	Header      http.Header     `json:"header,omitempty"`
	Start       time.Time       `json:"start"`
	Service     time.Duration   `json:"service"`
	System      time.Duration   `json:"system"`
	Total       time.Duration   `json:"total"`
}

// latencyTexts describe the statuses of requests without a response.
var latencyTexts = map[core.LatencyStatus]string{
	core.LatencyNoReply:        "Bad Request",
	core.LatencyRequesterGone:  "Request Timeout",
	core.LatencyNoResponders:   "Service Unavailable",
	core.LatencyServiceTimeout: "Service Timeout",
}

// ShortName returns the name by which other servers report responses to this one.
func (s *System) ShortName() string { return token.ShortName(s.broker.Server().Name, 8) }

// farLatency is the prefix of the subject, followed by a server's name, on which other servers report
// responses to requests that it measures.
const farLatency = "$SYS.LATENCY.M2."

// farWait is how long the two halves of such a measurement wait for each other.
const farWait = 2 * time.Second

// remoteHalf is the half of a measurement from the responder's server.
type remoteHalf struct {
	Account string         `json:"account"`
	Request string         `json:"req_id"` // its reply subject
	Latency ServiceLatency `json:"m2"`
}

// Measured publishes a measurement in the exporter's account. If a client of another server responded, it
// waits a short time for the half from that server.
func (s *System) Measured(m *core.Measurement) {
	if m.RemoteRequest == "" {
		s.publishLatency(m, nil)
		return
	}
	if far := s.halves.addLocal(m); far != nil {
		s.publishLatency(m, far)
		return
	}
	time.AfterFunc(farWait, func() {
		if s.halves.forget(m.RemoteRequest) {
			s.publishLatency(m, nil)
		}
	})
}

// Timed reports a response to the server that measures its request.
func (s *System) Timed(a *core.TimedAnswer) {
	subject := farLatency + a.Measurer
	s.publish(subject, func() any {
		return &remoteHalf{a.Account.Name(), a.Request, ServiceLatency{
			Status: int(core.LatencyOK), Responder: s.RequestInfo(a.Responder, ""), Start: a.Start.UTC(),
			Service: max(0, a.Total-a.Responder.RTT()), Total: a.Total,
		}}
	})
}

// handleRemoteHalves subscribes to the responses that other servers report.
func (s *System) handleRemoteHalves() error {
	sub, err := s.account.Handle(farLatency+s.ShortName(), "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		var a remoteHalf
		if err := json.Unmarshal(m.Payload(), &a); err != nil || a.Request == "" {
			return true
		}
		if near := s.halves.addRemote(&a); near != nil {
			s.publishLatency(near, &a.Latency)
			return true
		}
		time.AfterFunc(farWait, func() { s.halves.forget(a.Request) })
		return true
	})
	if err != nil {
		return err
	}
	s.keepSubscription(s.account, sub)
	return nil
}

// latencyHalves are measurements that wait for their other half, by the request's reply
// subject.
type latencyHalves struct {
	mu   sync.Mutex
	open map[string]half
}

// half is either this server's or the responder's server's.
type half struct {
	near *core.Measurement
	far  *ServiceLatency
}

// addLocal adds this server's half and returns the other one, nil if it has not come.
func (h *latencyHalves) addLocal(m *core.Measurement) *ServiceLatency {
	return h.matchHalf(m.RemoteRequest, half{near: m}).far
}

// addRemote adds the other half and returns this server's, nil if it is not there yet.
func (h *latencyHalves) addRemote(a *remoteHalf) *core.Measurement {
	return h.matchHalf(a.Request, half{far: &a.Latency}).near
}

// matchHalf removes and returns the other half of a measurement, or keeps this one.
func (h *latencyHalves) matchHalf(request string, one half) (other half) {
	h.mu.Lock()
	defer h.mu.Unlock()
	other, there := h.open[request]
	if there {
		delete(h.open, request)
		return other
	}
	if h.open == nil {
		h.open = make(map[string]half)
	}
	h.open[request] = one
	return half{}
}

// forget removes half a measurement and reports whether it was still there.
func (h *latencyHalves) forget(request string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, there := h.open[request]
	delete(h.open, request)
	return there
}

// publishLatency publishes a measurement, with the responder's half if it has come.
func (s *System) publishLatency(m *core.Measurement, far *ServiceLatency) {
	now := time.Now().UTC()
	s.jobs.Push(func(p *core.Publisher) {
		l := s.newLatency(m, now)
		if far != nil {
			mergeRemote(l, m, far)
		}
		s.send(p, m.Exporter, m.Export.Latency.Subject, "", nil, l)
	})
}

// mergeRemote replaces the fields that the responder's server knows better.
func mergeRemote(l *ServiceLatency, m *core.Measurement, far *ServiceLatency) {
	var responder protocol.RequestInfo
	if err := json.Unmarshal(far.Responder, &responder); err != nil {
		return
	}
	l.Responder, l.Service = far.Responder, min(max(0, far.Service), l.Total)
	l.System = max(0, l.Total-l.Service-m.RequesterRTT-responder.RTT)
}

func (s *System) newLatency(m *core.Measurement, now time.Time) *ServiceLatency {
	l := &ServiceLatency{
		Type: typeLatency, ID: nuid.Next(), Timestamp: now, Status: int(m.Status), Description: latencyTexts[m.Status],
		Requestor: json.RawMessage(m.Requester), Start: m.Start.UTC(), Service: m.ServiceTime, Total: m.Total,
	}
	for _, f := range m.Header {
		if l.Header == nil {
			l.Header = make(http.Header)
		}
		l.Header.Add(f.Name, f.Value)
	}
	rtt := m.RequesterRTT
	if c := m.Responder; c != nil {
		l.Responder = s.RequestInfo(c, "")
		l.Service = max(0, l.Service-c.RTT())
		rtt += c.RTT()
	}
	l.System = max(0, l.Total-l.Service-rtt)
	return l
}
