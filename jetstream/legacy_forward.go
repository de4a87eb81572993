package jetstream

import (
	"encoding/json"
	"slices"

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
	creation
	forwardingInfo
}

// forwardingInfo is the routing decision that accompanies a forwarded request.
type forwardingInfo struct {
	// MustRespond is set if the receiving server must respond. Otherwise the receiver applies the usual rules to decide
	// whether it responds.
	MustRespond bool `json:"chosen,omitempty"`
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
	return &forwardedRequest{r.clientAccount.Name(), r.subject, r.reply, r.header, r.payload, r.clientInfo, r.creation, h}
}

// serveForwardedRequest handles a request that another server has forwarded.
func (e *Engine) serveForwardedRequest(p *core.Publisher, f *forwardedRequest) {
	if r := e.newForwardedRequest(p, f); r != nil {
		r.serveWithPanicRecovery()
	}
}

// newForwardedRequest is the inverse of request.toForwarded. It returns nil if the request must be ignored.
func (e *Engine) newForwardedRequest(p *core.Publisher, f *forwardedRequest) *request {
	ce := e.cluster.Load()
	r := ce.newRequest(f.Subject)
	if r == nil || !(ce.broadcast.isOn.Load() || ce.node.State().HasServerWithoutProxy()) {
		return nil
	}
	r.accountName, r.reply, r.header, r.payload, r.clientInfo = f.Account, f.Reply, f.Header, f.Payload, f.Info
	if r.publisher, r.creation, r.forwardingInfo = p, f.creation, f.forwardingInfo; !r.isServed() {
		return nil
	}
	return r
}

// placeBroadcastStream is request.placeStream for a broadcast request, which it forwards to the chosen server.
func (r *request) placeBroadcastStream(ce *clusterEngine, c *api.StreamConfig) (bool, *api.Error) {
	if r.MustRespond || r.StreamName != "" {
		return r.awaitOldStreamRemoval(c.Name)
	}
	a := ce.assignments.Get(r.account.name, c.Name)
	r.TombstoneKnown = true
	if a.IsReplicated() {
		return r.forwardToReplicas(a)
	}
	if a.IsLive() {
		r.Servers = a.Members
		if !ce.node.State().IsPresent(a.Members[0]) {
			return true, api.ErrStreamOffline
		}
	} else {
		var err *api.Error
		if r.Servers, err = r.chooseServers(ce, c); err != nil {
			return true, err
		}
	}
	if a.IsDeleted() {
		r.ReplacesStreamID = a.ID
	}
	if r.Servers[0] == r.engine.opts.ServerName {
		return r.awaitOldStreamRemoval(c.Name)
	}
	return true, r.forward(r.Servers[0], forwardingInfo{MustRespond: true})
}

// forwardToAssignedServer forwards a create request to the server of the stream that has its name.
func (r *request) forwardToAssignedServer(ce *clusterEngine, c *api.StreamConfig) *api.Error {
	r.creation, r.forwardingInfo = creation{}, forwardingInfo{}
	if done, err := r.placeBroadcastStream(ce, c); done {
		return err
	}
	return api.ErrClusterNotAvail // the reconciler is about to open the stream on this server
}

// forwardToMembersIfBroadcast forwards a request that needs no response to the servers that have a stream, and reports
// whether it has. It does not if the request needs a proxy.
func (ce *clusterEngine) forwardToMembersIfBroadcast(p *core.Publisher, k meta.Key, r *request) bool {
	a := ce.assignments.GetLive(k.Account, k.Stream)
	if a == nil || !ce.node.State().HasServerWithoutProxy() {
		return false
	}
	f := &forwardedRequest{Account: k.Account, Subject: r.subject, Payload: r.payload, forwardingInfo: forwardingInfo{MustRespond: a.Group == ""}}
	for _, server := range a.Members {
		if server == ce.engine.opts.ServerName {
			ce.engine.serveForwardedRequest(p, f)
		} else if err := ce.rpc.Notify(server, serveMethod, f); err != nil {
			ce.engine.log.Warnf("JetStream: %v", err)
		}
	}
	return true
}

// forwardToReplicas forwards a request to all servers that have a replica of a stream, so that the leader responds. It
// is needed when the request's subject does not select the leader, as with STREAM.CREATE for an existing stream. It
// returns false if this server is the leader.
func (r *request) forwardToReplicas(a *meta.Assignment) (bool, *api.Error) {
	ce := r.engine.cluster.Load()
	if rep := ce.replicas.FindByStream(r.account.stream(a.StreamConfig.Name)); rep != nil && rep.Leadership().Leads {
		return false, nil
	}
	there := false
	for _, server := range a.Members {
		if server == r.engine.opts.ServerName || !ce.node.State().IsPresent(server) {
			continue
		}
		if err := r.forward(server, forwardingInfo{StreamName: a.StreamConfig.Name}); err != nil {
			return true, err
		}
		there = true
	}
	if slices.Contains(a.Members, r.engine.opts.ServerName) {
		r.StreamName, r.responded = a.StreamConfig.Name, true
		again := *r
		again.responded = false
		again.serveWithPanicRecovery()
		return true, nil
	}
	if !there {
		return true, api.ErrStreamOffline
	}
	return true, nil
}
