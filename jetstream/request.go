package jetstream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/protocol"
)

// request is an API request, from its arrival to its response.
type request struct {
	engine        *Engine
	clientAccount *core.Account // the client's account; nil until resolveAccounts has looked it up
	accountName   string        // name of the client's account
	account       *account      // nil if the account has no JetStream
	subject       string
	tokens        []string // the tokens of the subject after $JS.API.
	reply         string
	header        []byte
	payload       []byte
	clientInfo    json.RawMessage // JSON description of the client, from the Nats-Request-Info header
	conn          *core.Conn      // on which the request has arrived; nil for an attempt, and for a request of this server
	publisher     *core.Publisher // publisher of the worker that handles the request
	skipAudit     bool            // publish no audit advisory if the request succeeds
	afterResponse func()          // called after a successful response; may be nil
	endHold       func()          // see holdLaterPublishes; may be nil
	endpoint      *endpoint       // the matching entry of endpoints
	responded     bool            // the response was sent, or is left to another server

	execution execution // set in a cluster
	creation            // set in a cluster, for a request that creates a stream

	responseHeader []byte              // header of a successful response; may be nil
	writePosition  core.StreamPosition // the stream's position after this request changed it; zero if no change
	target         *stream.Stream      // the stream that the handler has looked up, or nil
	call           *streamCall         // the rest of the handler, which runs on target; nil if the handler has finished
}

// response is the response to a request. All responses share the fields of api.Response.
type response interface{ Head() *api.Response }

// subscribeAPI subscribes to the API's subjects in the system account.
func (e *Engine) subscribeAPI() error {
	if ce := e.cluster.Load(); ce != nil {
		return ce.startProxy()
	}
	return e.subscribeToAPI("", e.receiveRequest)
}

// subscribeToAPI adds a handler for the API's subjects, which is removed when the engine stops. queue may be empty.
func (e *Engine) subscribeToAPI(queue string, h core.MsgHandler, opts ...core.HandlerOption) error {
	sub, err := e.system.AddHandler(api.Prefix+">", queue, h, opts...)
	if err != nil {
		return err
	}
	e.mu.Lock()
	started := e.started
	if started {
		e.subs = append(e.subs, internalSub{e.system, sub})
	}
	e.mu.Unlock()
	if !started {
		e.system.RemoveHandler(sub)
	}
	return nil
}

// receiveRequest is the handler of a standalone server's API requests. It runs on the publisher's goroutine.
func (e *Engine) receiveRequest(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	if r := e.parseRequest(p, m); r != nil {
		return e.enqueueRequest(p, rpc.CallerOf(p, m), r)
	}
	return e.refuseUnserved(p, m)
}

// parseRequest returns the request in a message, or nil if no endpoint serves it.
func (e *Engine) parseRequest(p *core.Publisher, m *core.Msg) *request {
	r := e.newRequest(string(m.Subject))
	if r == nil {
		return nil
	}
	r.reply = string(m.Reply)
	r.header = bytes.Clone(m.Header())
	r.noteSender(m)
	r.payload = bytes.Clone(m.Payload())
	r.conn = p.Conn()
	r.clientAccount, r.accountName = findRequester(p, m)
	if _, imported := p.RequesterAccount(m); imported || !m.From.IsClient() {
		r.clientInfo = bytes.Clone(protocol.HeaderValue(m.Header(), api.RequestInfoHeader))
	}
	if r.accountName == "" || !r.isServed() {
		return nil
	}
	if r.endpoint.holdsPublishes {
		r.holdLaterPublishes(p)
	}
	return r
}

// findRequester returns the account of a request's client, and its name. The account is nil if another server has
// imported the request.
func findRequester(p *core.Publisher, m *core.Msg) (*core.Account, string) {
	from, imported := p.RequesterAccount(m)
	if info := protocol.HeaderValue(m.Header(), api.RequestInfoHeader); info != nil && !imported && !m.From.IsClient() {
		return nil, api.ReadCaller(info).Account
	}
	return from, from.Name()
}

// newRequest returns a request to a subject under $JS.API, or nil if there is no such endpoint.
func (e *Engine) newRequest(subject string) *request {
	name := strings.TrimPrefix(subject, api.Prefix)
	c := findEndpoint(name)
	if c == nil {
		return nil
	}
	return &request{engine: e, endpoint: c, subject: subject, tokens: strings.Split(name, ".")}
}

// isServed reports whether the request's endpoint is available to its client. [JC-62]
func (r *request) isServed() bool {
	c := r.endpoint
	if !c.systemOnly {
		return true
	}
	return r.accountName == r.engine.system.Name() && (r.engine.clustered() || !c.clusterOnly)
}

// streamKey returns the account and name of the stream that the request is about. It is zero if there is none.
func (r *request) streamKey() meta.Key {
	switch c := r.endpoint; {
	case c.streamToken == 0:
		return meta.Key{}
	case c.accountToken != 0:
		return meta.Key{Account: r.tokens[c.accountToken], Stream: r.streamName()}
	}
	return meta.Key{Account: r.accountName, Stream: r.streamName()}
}

// streamName returns the name of the stream that the request is about, or "".
func (r *request) streamName() string {
	if r.endpoint.streamToken == 0 {
		return ""
	}
	return r.tokens[r.endpoint.streamToken]
}

// resolveAccounts resolves the client's account and the account that the request is about, and reports whether the
// client's account exists.
func (r *request) resolveAccounts() bool {
	e := r.engine
	if r.clientAccount == nil {
		r.clientAccount = e.findAccount(r.accountName)
		if r.clientAccount == nil {
			return false
		}
	}
	if r.clientAccount != e.system {
		r.account = e.account(r.clientAccount.Name())
	} else if i := r.endpoint.accountToken; i != 0 && e.findAccount(r.tokens[i]) != nil {
		r.account = e.account(r.tokens[i])
	}
	return true
}

// findAccount returns the named account, or nil if it does not exist. It loads the account if this server has not
// used it before.
func (e *Engine) findAccount(name string) *core.Account {
	if e.opts.LoadAccount != nil && e.account(name) == nil {
		e.opts.LoadAccount(name)
	}
	return e.broker.LookupAccount(name)
}

// serveRequests handles queued requests until the queue is closed.
func (e *Engine) serveRequests() {
	p := e.broker.NewPublisher(core.KindJetStream)
	batch := &requestBatch{publisher: p}
	e.requests.RunWorker(func(r *request) {
		r.publisher = p
		r.runWithRecovery(func() { r.serve(batch) })
		p.EndBatch()
		r.releaseInfoSlot()
	}, batch.run)
}

// runWithRecovery calls f, which serves the request. A panic fails this request only.
func (r *request) runWithRecovery(f func()) {
	err := r.publisher.RunWithRecovery("JetStream API request", r.subject, f)
	if err != nil && !r.responded {
		// The panic has already been logged. Send the client an error. If that panics too, RunWithRecovery logs the
		// second panic, so its result can be ignored.
		_ = r.publisher.RunWithRecovery("the response to", r.subject, func() { r.respond(nil, api.ErrStreamGeneralError.With(err)) })
	}
}

// serve runs the request's handler. It then responds, or adds the request to batch. [J-7] [J-8]
func (r *request) serve(batch *requestBatch) {
	if !r.resolveAccounts() {
		r.drop(r.publisher)
		return
	}
	batch.prepareFor(r)
	resp := r.endpoint.newResponse()
	err := r.admit(resp)
	if err == nil && !r.execution.isRepeated {
		err = r.run(resp)
	}
	if err == nil && r.call != nil {
		r.call.response = resp
		batch.add(r)
		return
	}
	batch.run() // earlier requests get their responses first
	if r.mustAwaitInterest(err) {
		r.awaitInterest()
	}
	r.respondOnce(resp, err)
	if err == nil && r.afterResponse != nil {
		r.publisher.EndBatch()
		r.afterResponse()
	}
}

// admit returns an error if the handler must not run. It fills in resp if the request has taken effect before.
func (r *request) admit(resp response) *api.Error {
	switch ce := r.engine.cluster.Load(); {
	case ce == nil:
		return r.checkPreconditions()
	case r.execution.givenUp != nil:
		return r.explainGivenUp(ce, resp)
	default:
		return r.admitAttempt(ce, resp)
	}
}

// run runs the request's handler.
func (r *request) run(resp response) *api.Error {
	err := r.endpoint.run(r, resp)
	if r.execution.attempt != nil {
		return r.finishSteps(resp, err)
	}
	return err
}

// mustAwaitInterest reports whether awaitInterest must precede the response to a request with the given result.
func (r *request) mustAwaitInterest(err *api.Error) bool {
	return err == nil && !r.responded && r.engine.opts.AwaitInterest != nil && r.endpoint.changesSubjects
}

// awaitInterest waits until the other servers know of the account's new subjects. Otherwise a client that uses them
// right after the response could get "no responders".
func (r *request) awaitInterest() {
	r.engine.opts.AwaitInterest(r.account.core)
	if r.isFromOtherCluster() {
		r.account.core.AwaitInterestInOtherClusters()
	}
}

// isFromOtherCluster reports whether the response will cross a gateway. Only such a request waits for the gateways,
// which may be slow. [JC-121]
func (r *request) isFromOtherCluster() bool {
	// The response to an attempt goes to the proxy. Interest in its reply subject may not have arrived here yet.
	if a := r.execution.attempt; a != nil && a.From != r.engine.opts.ServerName && !r.engine.broker.HasRouteTo(a.From) {
		return true
	}
	return r.engine.system.IsReachedByGateway([]byte(r.reply))
}

// respondOnce responds with a handler's result, unless the handler has responded or left the request to its proxy.
func (r *request) respondOnce(resp response, err *api.Error) {
	if !r.responded && r.mayTakeEffectAfter(err) {
		r.drop(r.publisher)
	}
	if err != nil && err != errNotExecuted && r.wasStreamClosedMidRequest() {
		err = api.ErrClusterNotAvail
	}
	if !r.responded && !r.leaveToProxy(err) {
		r.respond(resp, err)
	}
}

// mayTakeEffectAfter reports whether an attempt that has failed with err may yet take effect, so that the client must
// not get the error. [JC-24]
func (r *request) mayTakeEffectAfter(err *api.Error) bool {
	return err == cluster.ErrInDoubt && r.execution.attempt != nil
}

// errOfflineForNow takes the place of api.ErrStreamOffline for a request that a client library sends on its own.
// nats.go ends a watcher for good on error 10118, although the stream's servers may be back a moment later. [JC-126]
var errOfflineForNow = withDetail(api.ErrClusterNotAvail, api.ErrStreamOffline.Description)

// respond sends the response, and publishes the audit advisory.
func (r *request) respond(resp response, err *api.Error) {
	if answer := r.explainLeaderless(err); answer != nil {
		resp, err = answer, nil
	}
	if err == api.ErrStreamOffline && r.endpoint.isRetriedWhileOffline {
		err = errOfflineForNow
	}
	r.responded = true
	typ, header := api.TypeOf(r.endpoint.typ), r.responseHeader
	if err != nil {
		header = nil
		resp = r.endpoint.newResponse()
		resp.Head().Error = err
		if l, ok := resp.(interface{ NoItems() }); ok {
			l.NoItems()
		}
		if r.clientAccount == r.engine.system && !r.endpoint.keepsErrorType && !r.endpoint.systemOnly {
			resp, typ = &api.SuccessResponse{Response: api.Response{Error: err}}, api.TypeOf("system")
		}
	}
	resp.Head().Type = typ
	if !r.wantsExtensions() {
		api.RemoveExtensions(resp)
	}
	r.updateStats(err)
	r.noteIfAtLimit(err)
	body, jsonErr := json.Marshal(resp)
	if jsonErr != nil {
		r.engine.log.Errorf("JetStream response to %s: %v", r.subject, jsonErr)
		r.drop(r.publisher)
		return
	}
	if r.execution.attempt != nil {
		r.respondToProxy(err, header, body)
	} else {
		r.publishResponse(r.publisher, r.writePosition, header, body)
	}
	if err != nil || !r.skipAudit {
		r.publishAuditAdvisory(body)
	}
}

// publishResponse sends a response to the client, if it has asked for one.
func (r *request) publishResponse(p *core.Publisher, position core.StreamPosition, header, body []byte) {
	r.releasePublishes()
	if r.reply == "" {
		return
	}
	intent := core.IntentAPIResponse
	if r.accountName == r.engine.system.Name() {
		intent = core.IntentUserSubject
	}
	p.PublishAck(intent, position, r.engine.system, []byte(r.reply), header, body)
}

// wantsExtensions reports whether the request asks for the members that only midge's responses have. [J-151]
func (r *request) wantsExtensions() bool {
	return string(protocol.HeaderValue(r.header, api.ExtensionsHeader)) == "true"
}

// checkPreconditions returns the error that rejects a request before it runs, or nil. [jetstream-api.md 1]
func (r *request) checkPreconditions() *api.Error {
	err := r.checkLevelAndAccount(r.endpoint)
	if err != nil && r.endpoint.newEarlyBody != nil {
		return cmp.Or(r.decode(r.endpoint.newEarlyBody()), err)
	}
	return err
}

// checkLevelAndAccount returns an error if the request needs a later API level, or its account has no JetStream.
func (r *request) checkLevelAndAccount(c *endpoint) *api.Error {
	if err := api.CheckLevel(protocol.HeaderValue(r.header, api.RequiredLevelHeader)); err != nil {
		return err
	}
	if r.account != nil {
		return nil
	}
	switch {
	case !c.systemOnly:
		return api.ErrNotEnabledForAccount
	case c.accountToken != 0 && r.engine.findAccount(r.tokens[c.accountToken]) == nil:
		return api.ErrNoAccount
	case c.accountToken != 0:
		return api.ErrStreamNotFound
	}
	return nil
}

func (r *request) decode(into any) *api.Error {
	return api.Decode(r.payload, into, r.engine.opts.Strict)
}

// decodeRequired is like decode, but an empty body is a bad request.
func (r *request) decodeRequired(into any) *api.Error {
	if api.Empty(r.payload) {
		return api.ErrBadRequest
	}
	return r.decode(into)
}

// decodeOptional is like decode, but ignores a body that does not begin like a JSON object or array.
func (r *request) decodeOptional(into any) *api.Error {
	return api.DecodeOptional(r.payload, into, r.engine.opts.Strict)
}

// updateStats updates the API statistics of the server and the account.
func (r *request) updateStats(err *api.Error) {
	r.engine.apiTotal.Add(1)
	if acc := r.account; acc != nil {
		acc.apiTotal.Add(1)
	}
	if err != nil {
		r.engine.apiErrors.Add(1)
		if acc := r.account; acc != nil {
			acc.apiErrors.Add(1)
		}
	}
}

// findStream returns the stream whose name is r.tokens[i].
func (r *request) findStream(i int) (*stream.Stream, *api.Error) {
	name := r.tokens[i]
	if s := r.account.stream(name); s != nil {
		if err := r.checkIsIntended(s.ID); err != nil {
			return nil, err
		}
		r.target = s
		return s, nil
	}
	if why := r.account.offlineReason(name); why != "" {
		return nil, api.ErrStreamOfflineReason.With(why)
	}
	// If the stream is assigned but not open, the client should retry: a stream is closed briefly while its Raft group
	// is bootstrapped or dissolved.
	if a := r.account.assignment(name); a.IsLive() {
		return nil, api.ErrClusterNotAvail
	}
	return nil, api.ErrStreamNotFound
}

// wasStreamClosedMidRequest reports whether the request's stream still exists but was closed while the handler ran. The
// closing may have caused the handler's error, such as "stream not found", so the request can be retried.
func (r *request) wasStreamClosedMidRequest() bool {
	return r.target != nil && r.account.isClosedButAssigned(r.target)
}

// isClosedButAssigned reports whether a stream has been closed on this server but is still assigned. That happens
// when the stream has moved, when its Raft group is being bootstrapped or dissolved, or when this server is stopping.
func (acc *account) isClosedButAssigned(s *stream.Stream) bool {
	a := acc.assignment(s.Name)
	return s.IsStopped() && a.IsLive() && a.ID == s.ID
}

// accountInfo handles $JS.API.INFO. [J-59]
func accountInfo(r *request, resp *api.AccountInfoResponse) *api.Error {
	acc := r.account
	others, stats := acc.fetchRemoteUsage()
	all, tiers := acc.usageByTier(&others)
	resp.AccountInfo = &api.AccountInfo{
		Usage: all, Tiers: tiers, Domain: r.engine.opts.Domain,
		API: api.Stats{Level: api.Level, Total: stats.Total + acc.apiTotal.Load(), Errors: stats.Errors + acc.apiErrors.Load()},
	}
	return nil
}
