package jetstream

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// A known request that this account or server may not make gets an error at once, because a timeout would suggest that
// the cluster is in trouble. One handler sends it: that of the system account if the subject is among api.Imported, and
// otherwise that of the client's account, on the first server that sees the request. Neither responds if somebody else
// may. An unknown subject gets no response: a put into an imported bucket also arrives below $JS.API. [J-1] [JC-62]

// The errors for requests that no endpoint serves.
var (
	errSystemOnly = withDetail(api.ErrBadRequest, "only the system account may use this API subject")
	errUseRescue  = api.ErrClusterRescue.With(`use "midge js rescue"`)
)

// rescueSubject is the request with which nats-server lowers the quorum of its meta group.
const rescueSubject = api.Prefix + "META.RESCUE"

// withDetail returns err with more text in its description.
func withDetail(err *api.Error, detail string) *api.Error {
	return &api.Error{Code: err.Code, ErrCode: err.ErrCode, Description: err.Description + ": " + detail}
}

// subscribeAPI subscribes to $JS.API.> in the account itself, for the subjects that the account does not import.
func (acc *account) subscribeAPI() error {
	sub, err := acc.core.AddPrivateHandler(api.Prefix+">", acc.receiveUnimportedRequest, core.WithTraceOnly)
	if err != nil {
		return err
	}
	acc.mu.Lock()
	defer acc.mu.Unlock()
	acc.subs = append(acc.subs, sub)
	return nil
}

// receiveUnimportedRequest sees every message under $JS.API in the account. It declines pull requests and direct gets,
// so that these get "no responders" without their consumer or stream. It also declines trace-only requests, which do
// not reach the API. [T-43]
func (acc *account) receiveUnimportedRequest(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	if m.IsTraceOnly() || isPullOrDirectGet(m.Subject) {
		return false
	}
	// Another import of the requester's account may match the subject too.
	_, isImported := p.RequesterAccount(m)
	isFirst := !isImported && !m.From.IsRoute() && !m.From.IsGateway()
	if isFirst && !reachesAnAPI(acc.core, p.Conn(), m.Subject) && !hasOwnService(acc.core, m.Subject) {
		acc.engine.refuseRequest(p, acc.core, acc.name, m)
	}
	return true
}

// refuseUnserved handles a message in the system account for which parseRequest has returned no request that is served.
func (e *Engine) refuseUnserved(p *core.Publisher, m *core.Msg) bool {
	if isPullOrDirectGet(m.Subject) {
		if !e.clustered() {
			return false
		}
		// The system account has no streams. If this proxy declined the message, the next would get it, and the client
		// no status.
		e.respondInline(p, e.system, core.IntentUserSubject, m, protocol.AppendNoResponders(nil, m.Subject), nil)
		return true
	}
	from, name := findRequester(p, m)
	if from == nil {
		from = e.broker.LookupAccount(name)
	}
	if from == nil || !hasOwnService(from, m.Subject) {
		e.refuseRequest(p, e.system, name, m)
	}
	return true
}

// isPullOrDirectGet reports whether a subject under $JS.API is served by a consumer or stream, and not by an endpoint.
func isPullOrDirectGet(subject []byte) bool {
	rest := string(subject[min(len(api.Prefix), len(subject)):])
	return strings.HasPrefix(rest, api.PullPrefix) || strings.HasPrefix(rest, api.DirectPrefix)
}

// anySubscription reports whether test is true for one of the account's subscriptions in this cluster that receive a
// subject.
func anySubscription(acc *core.Account, subject []byte, test func(*core.Subscription) bool) bool {
	// A leafnode in another domain announces its API, but is not sent the requests.
	receives := func(s *core.Subscription) bool { return test(s) && (!isOfLeafnode(s) || s.Conn().MaySend(subject)) }
	matches := acc.Sublist().Match(subject)
	for _, g := range matches.Queues {
		if slices.ContainsFunc(g.Members, receives) {
			return true
		}
	}
	return slices.ContainsFunc(matches.Plain, receives)
}

func isOfLeafnode(s *core.Subscription) bool { return s.Conn() != nil && s.Conn().Kind().IsLeafnode() }

// reachesAnAPI reports whether a request that has arrived on the connection from goes on to JetStream: through an
// import, or to a leafnode that has its own.
func reachesAnAPI(acc *core.Account, from *core.Conn, subject []byte) bool {
	return anySubscription(acc, subject, func(s *core.Subscription) bool {
		return s.IsServiceImport() || (s.Subject() == api.Prefix+">" && isOfLeafnode(s) && s.Conn() != from)
	})
}

// hasOwnService reports whether a client or stream of the account may respond on a subject under $JS.API. One that
// subscribes to the whole API, or to more, is taken for an observer.
func hasOwnService(acc *core.Account, subject []byte) bool {
	isSpecific := func(pattern string) bool {
		return strings.HasPrefix(pattern, api.Prefix) && pattern != api.Prefix+">" && !slices.Contains(api.Imported, pattern)
	}
	if anySubscription(acc, subject, func(s *core.Subscription) bool { return !s.IsServiceImport() && isSpecific(s.Subject()) }) {
		return true
	}
	return slices.ContainsFunc(acc.GatewaySubscriptions(subject), func(s core.GatewaySubscription) bool { return isSpecific(s.Subject) })
}

// refuseRequest sends the error for a known request of the account named requester. It has arrived in the account in.
func (e *Engine) refuseRequest(p *core.Publisher, in *core.Account, requester string, m *core.Msg) {
	resp := e.explainUnserved(string(m.Subject), requester == e.system.Name())
	if resp == nil {
		return
	}
	body, err := json.Marshal(resp)
	if err != nil {
		e.log.Errorf("JetStream response to %s: %v", m.Subject, err)
		return
	}
	intent := core.IntentAPIResponse
	if in.Name() == requester {
		intent = core.IntentUserSubject
	}
	e.respondInline(p, in, intent, m, nil, body)
}

// respondInline responds to m, if it asks for that, from within the handler that p has called.
func (e *Engine) respondInline(p *core.Publisher, in *core.Account, intent core.PublishIntent, m *core.Msg, header, body []byte) {
	if len(m.Reply) == 0 {
		return
	}
	own := e.broker.BorrowPublisher()
	defer e.broker.ReturnPublisher(own)
	own.DelegateFlush(p)
	own.PublishAck(intent, core.StreamPosition{}, in, m.Reply, header, body)
}

// refusal is the response to a request that is not served.
type refusal struct {
	api.Response
	Server string `json:"server,omitempty"` // only for rescueSubject
}

// explainUnserved returns the response to a request that is not served, or nil if its subject is unknown.
func (e *Engine) explainUnserved(subject string, isFromSystem bool) *refusal {
	resp := new(refusal)
	switch c := findEndpoint(strings.TrimPrefix(subject, api.Prefix)); {
	case subject == rescueSubject:
		resp.Type, resp.Error = api.TypeOf("meta_rescue"), errUseRescue
		resp.Server = e.opts.ServerName
	case c == nil || !c.systemOnly:
		return nil
	default:
		resp.Type, resp.Error = api.TypeOf(c.typ), api.ErrClusterRequired
	}
	if !isFromSystem {
		resp.Error, resp.Server = errSystemOnly, ""
	}
	return resp
}
