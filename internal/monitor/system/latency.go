package system

import (
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/nuid"
)

const typeLatency = "io.nats.server.metric.v1.service_latency"

// ServiceLatency is the event that reports how long one service request took. It is published in the exporting account.
// Total is the sum of Service, System and the round-trip times of the requester and the responder. [A-14] [ADR-3]
type ServiceLatency struct {
	Type        string          `json:"type"`
	ID          string          `json:"id"`
	Timestamp   time.Time       `json:"timestamp"`
	Status      int             `json:"status"` // an HTTP-style status code
	Description string          `json:"description,omitempty"`
	Requestor   json.RawMessage `json:"requestor,omitempty"`
	Responder   json.RawMessage `json:"responder,omitempty"`
	Header      http.Header     `json:"header,omitempty"` // the request's tracing headers
	Start       time.Time       `json:"start"`
	Service     time.Duration   `json:"service"` // time spent in the responder
	System      time.Duration   `json:"system"`  // time spent in and between servers
	Total       time.Duration   `json:"total"`
}

// latencyStatusTexts maps the status of a request that got no response to its description in the latency event.
var latencyStatusTexts = map[core.LatencyStatus]string{
	core.LatencyNoReply:        "Bad Request",
	core.LatencyRequesterGone:  "Request Timeout",
	core.LatencyNoResponders:   "Service Unavailable",
	core.LatencyServiceTimeout: "Service Timeout",
}

// ServerNameHash returns an 8-character hash of the server's name. The hash identifies this server in the subjects on
// which other servers send it responses and latency reports.
func (s *System) ServerNameHash() string { return token.HashName(s.broker.TraceServerInfo().Name, 8) }

// remoteLatencyPrefix begins the subject on which the responder's server sends its half of a latency measurement to the
// server that measures the request. The rest of the subject is the measuring server's ServerNameHash.
const remoteLatencyPrefix = "$SYS.LATENCY.M2."

// latencyHalfTimeout is how long one half of a latency measurement waits for the other half. A measurement has two
// halves if the responder is connected to another server.
const latencyHalfTimeout = 2 * time.Second

// remoteLatency is the part of a latency measurement that the responder's server sends to the measuring server.
type remoteLatency struct {
	Account string         `json:"account"`
	Request string         `json:"req_id"` // the request's reply subject
	Latency ServiceLatency `json:"m2"`
}

// RequestMeasured publishes a latency measurement in the account that exports the service. If the responder is
// connected to another server, publishing is delayed until that server's half of the measurement arrives or a short
// timeout expires.
func (s *System) RequestMeasured(m *core.LatencyMeasurement) {
	if m.RemoteReplySubject == "" {
		s.publishLatency(m, nil)
		return
	}
	if far := s.latencyHalves.addLocal(m); far != nil {
		s.publishLatency(m, far)
		return
	}
	time.AfterFunc(latencyHalfTimeout, func() {
		if s.latencyHalves.remove(m.RemoteReplySubject) {
			s.publishLatency(m, nil)
		}
	})
}

// ResponseTimed sends the response time of a local responder to the server that measures the latency of the request.
func (s *System) ResponseTimed(a *core.TimedResponse) {
	subject := remoteLatencyPrefix + a.MeasuringServer
	s.publish(subject, func() any {
		return &remoteLatency{a.Account.Name(), a.ReplySubject, ServiceLatency{
			Status: int(core.LatencyOK), Responder: s.RequestInfo(a.Responder, ""), Start: a.Start.UTC(),
			Service: max(0, a.Total-a.Responder.RTT()), Total: a.Total,
		}}
	})
}

// subscribeRemoteLatency subscribes to the halves of latency measurements that the responders' servers send to this
// server.
func (s *System) subscribeRemoteLatency() error {
	sub, err := s.account.AddHandler(remoteLatencyPrefix+s.ServerNameHash(), "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		var a remoteLatency
		if err := json.Unmarshal(m.Payload(), &a); err != nil || a.Request == "" {
			return true
		}
		if near := s.latencyHalves.addRemote(&a); near != nil {
			s.publishLatency(near, &a.Latency)
			return true
		}
		time.AfterFunc(latencyHalfTimeout, func() { s.latencyHalves.remove(a.Request) })
		return true
	})
	if err != nil {
		return err
	}
	s.trackSubscription(s.account, sub)
	return nil
}

// partialLatencies pairs up the two halves of latency measurements. If a request's responder is on another server, this
// server measures one half and that server sends the other. The half that comes first is stored here, under the
// request's reply subject.
type partialLatencies struct {
	mu      sync.Mutex
	byReply map[string]partialLatency
}

// partialLatency is one half of a latency measurement. Exactly one field is set, depending on whether the half comes
// from this server or from the responder's server.
type partialLatency struct {
	local  *core.LatencyMeasurement
	remote *ServiceLatency
}

// addLocal returns the remote half that matches m. If the remote half has not arrived yet, addLocal stores m and
// returns nil.
func (h *partialLatencies) addLocal(m *core.LatencyMeasurement) *ServiceLatency {
	return h.matchOrStore(m.RemoteReplySubject, partialLatency{local: m}).remote
}

// addRemote returns the local half that matches a remote half. If there is no local half yet, addRemote stores the
// remote half and returns nil.
func (h *partialLatencies) addRemote(a *remoteLatency) *core.LatencyMeasurement {
	return h.matchOrStore(a.Request, partialLatency{remote: &a.Latency}).local
}

// matchOrStore removes and returns the stored half of the measurement with the given reply subject. If there is none,
// it stores the given half and returns the zero value.
func (h *partialLatencies) matchOrStore(reply string, half partialLatency) (other partialLatency) {
	h.mu.Lock()
	defer h.mu.Unlock()
	other, there := h.byReply[reply]
	if there {
		delete(h.byReply, reply)
		return other
	}
	if h.byReply == nil {
		h.byReply = make(map[string]partialLatency)
	}
	h.byReply[reply] = half
	return partialLatency{}
}

// remove removes the stored half of the measurement with the given reply subject, and reports whether it was still
// there.
func (h *partialLatencies) remove(reply string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, there := h.byReply[reply]
	delete(h.byReply, reply)
	return there
}

// publishLatency publishes the measurement m. The remote argument is what the responder's server measured; if it is not
// nil, it is merged into the event.
func (s *System) publishLatency(m *core.LatencyMeasurement, remote *ServiceLatency) {
	now := time.Now().UTC()
	s.jobs.Push(func(p *core.Publisher) {
		l := s.newLatency(m, now)
		if remote != nil {
			mergeRemoteLatency(l, m, remote)
		}
		s.send(p, m.ExportingAccount, m.Export.Latency.Subject, "", nil, l)
	})
}

// mergeRemoteLatency sets the responder and the service time in l to the more accurate values from the responder's
// server, and recomputes the system time.
func mergeRemoteLatency(l *ServiceLatency, m *core.LatencyMeasurement, remote *ServiceLatency) {
	var responder protocol.RequestInfo
	if err := json.Unmarshal(remote.Responder, &responder); err != nil {
		return
	}
	l.Responder, l.Service = remote.Responder, min(max(0, remote.Service), l.Total)
	l.System = max(0, l.Total-l.Service-m.RequesterRTT-responder.RTT)
}

func (s *System) newLatency(m *core.LatencyMeasurement, now time.Time) *ServiceLatency {
	l := &ServiceLatency{
		Type: typeLatency, ID: nuid.Next(), Timestamp: now, Status: int(m.Status), Description: latencyStatusTexts[m.Status],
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
