package jetstream

import (
	"encoding/json"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
)

// forwardedRequest is an API request that is forwarded to another server.
type forwardedRequest struct {
	Account string          `json:"account"`
	Subject string          `json:"subject"`
	Reply   string          `json:"reply,omitempty"`
	Header  []byte          `json:"header,omitempty"`
	Payload []byte          `json:"payload,omitempty"`
	Info    json.RawMessage `json:"info,omitempty"` // describes the client that sent the request
	forwardingInfo
}

// forwardingInfo is the routing decision that accompanies a forwarded request.
type forwardingInfo struct {
	// MustRespond is set if the receiving server must respond. Otherwise the receiver applies the usual rules to decide
	// whether it responds.
	MustRespond bool `json:"chosen,omitempty"`
	// Servers are the servers chosen for the new stream.
	Servers []string `json:"servers,omitempty"`
	// ReplacesStreamID is the ID of a deleted stream of the same name, which the receiver may still have.
	ReplacesStreamID string `json:"replaces,omitempty"`
	// TombstoneKnown is set if ReplacesStreamID is valid, even when empty. Older versions of midge do not set it. It
	// keeps a delayed create request from bringing a deleted stream back. The meta leader compares ReplacesStreamID with
	// the ID in the latest deletion record (tombstone) for the stream's name. If they differ, the stream was created and
	// deleted in the meantime, and the meta leader refuses the request.
	TombstoneKnown bool `json:"vacant,omitempty"`
	// StreamName is the name of the replicated stream whose leader must respond. It may be "" if the request's subject
	// names the stream.
	StreamName string `json:"about,omitempty"`
	// MayBeDuplicate is set if the leader may have received the request already.
	MayBeDuplicate bool `json:"again,omitempty"`
	// HeldForStreamID is set if the request was delayed because its stream had no leader or no available server. It is
	// the ID of that stream.
	HeldForStreamID string `json:"held_for,omitempty"`
	// StandIn is set if the receiver must respond in place of the stream's leader. The stream has no leader, and the
	// sender's replica has not caught up yet.
	StandIn bool `json:"stand_in,omitempty"`
}

// precondition returns the condition that the meta leader checks before it assigns the new stream. It applies to
// forwarded create requests.
func (f *forwardingInfo) precondition() meta.AssignPrecondition {
	if !f.TombstoneKnown {
		return meta.AssignPrecondition{}
	}
	return meta.AssignPrecondition{TombstoneID: &f.ReplacesStreamID}
}

// forward forwards the request to another server.
func (r *request) forward(server string, h forwardingInfo) *api.Error {
	if err := r.engine.cluster.Load().rpc.Notify(server, serveMethod, r.toForwarded(h)); err != nil {
		return api.ErrStreamCreate.With(err)
	}
	r.responded = true
	return nil
}

// toForwarded returns the request in the form in which it is sent to another server.
func (r *request) toForwarded(h forwardingInfo) *forwardedRequest {
	return &forwardedRequest{r.clientAccount.Name(), r.subject, r.reply, r.header, r.payload, r.clientInfo, h}
}

// serveForwardedRequest handles a request that another server has forwarded.
func (e *Engine) serveForwardedRequest(p *core.Publisher, f *forwardedRequest) {
	e.newForwardedRequest(p, f).serveWithPanicRecovery()
}

// newForwardedRequest is the inverse of request.toForwarded.
func (e *Engine) newForwardedRequest(p *core.Publisher, f *forwardedRequest) *request {
	return &request{
		engine: e, accountName: f.Account, subject: f.Subject, tokens: strings.Split(strings.TrimPrefix(f.Subject, api.Prefix), "."),
		reply: f.Reply, header: f.Header, payload: f.Payload, clientInfo: f.Info, publisher: p, forwardingInfo: f.forwardingInfo,
	}
}

// eachStreamConfig calls f with the configuration of each stream of the account, on any server, until f returns false.
func (acc *account) eachStreamConfig(f func(c *api.StreamConfig) bool) {
	if ce := acc.engine.cluster.Load(); ce != nil {
		ce.assignments.Each(acc.name, func(_ string, a *meta.Assignment) bool { return f(a.StreamConfig) })
		return
	}
	acc.mu.RLock()
	defer acc.mu.RUnlock()
	for _, s := range acc.streams {
		if !f(s.Config()) {
			return
		}
	}
}

// findStreamConfig returns the configuration of the named stream, or nil if there is no such stream. The stream may be
// on any server.
func (acc *account) findStreamConfig(name string) *api.StreamConfig {
	// Prefer the assignment, because a local replica may not have applied the latest update yet.
	if a := acc.assignment(name); a.IsLive() {
		return a.StreamConfig
	}
	if s := acc.stream(name); s != nil {
		return s.Config()
	}
	return nil
}
