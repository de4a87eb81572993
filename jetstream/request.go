package jetstream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/protocol"
)

// request is an API request, from its arrival to its response.
type request struct {
	engine          *Engine
	clientAccount   *core.Account // the client's account; nil until resolveAccounts has looked it up
	accountName     string        // name of the client's account, if the request came from another server
	account         *account      // nil if the account has no JetStream
	subject         string
	tokens          []string // the tokens of the subject after $JS.API.
	reply           string
	header          []byte
	payload         []byte
	clientInfo      json.RawMessage // JSON description of the client, from the Nats-Request-Info header
	publisher       *core.Publisher // publisher of the worker that handles the request
	skipAudit       bool            // publish no audit advisory if the request succeeds
	afterResponse   func()          // called after a successful response; may be nil
	endpoint        *endpoint       // the matching entry of endpoints
	responded       bool            // the response was sent, or is left to another server
	fromLocalClient bool            // the client is connected to this server
	arrived         time.Time       // when the request was queued; zero if another server forwarded it
	needsRepeater   bool            // the request came from a local service import, and must still be registered with rpc.RequestRetrier
	wasHeld         bool            // the request has already been delayed once to wait for a leader
	wasPassed       bool            // the stream's former leader has passed the request to this server
	term            uint64          // the term in which this server accepts the request as the stream's leader, or 0
	dedupeKey       rpc.RequestKey  // the key under which a clustered server has admitted the request
	forwardingInfo                  // set if another server forwarded the request

	responseHeader []byte              // header of a successful response; may be nil
	writePosition  core.StreamPosition // the stream's position after this request changed it; zero if no change
	target         *stream.Stream      // the stream that the handler has looked up, or nil
	call           *streamCall         // the rest of the handler, which runs on target; nil if the handler has finished
}

// response is the response to a request. All responses share the fields of api.Response.
type response interface{ Head() *api.Response }

// endpoint is one subject of the API and its handler.
type endpoint struct {
	pattern     string // the subject pattern after $JS.API.
	systemOnly  bool   // available only to the system account
	batches     bool   // the handler sets request.call, unless it fails
	typ         string // the request type, such as "stream_create"; see api.TypeOf
	newResponse func() response
	run         func(r *request, resp response) *api.Error
}

// newEndpoint builds an endpoint from a handler with its own response type.
func newEndpoint[T any, P interface {
	*T
	response
}](pattern, typ string, run func(r *request, a P) *api.Error) endpoint {
	return endpoint{
		pattern, false, false, typ, func() response { return P(new(T)) },
		func(r *request, resp response) *api.Error { return run(r, resp.(P)) },
	}
}

// endpoints lists the subjects of the API. A request to any other subject gets no response.
// [J-1] [jetstream-api.md 2]
var endpoints = []endpoint{
	newEndpoint("INFO", "account_info", accountInfo),
	newEndpoint("STREAM.CREATE.*", "stream_create", createStream),
	newEndpoint("STREAM.UPDATE.*", "stream_update", updateStream),
	newEndpoint("STREAM.NAMES", "stream_names", streamNames),
	newEndpoint("STREAM.LIST", "stream_list", streamList),
	newEndpoint("STREAM.INFO.*", "stream_info", streamInfo),
	newEndpoint("STREAM.DELETE.*", "stream_delete", deleteStream),
	newEndpoint("STREAM.PURGE.*", "stream_purge", purgeStream),
	newBatchingEndpoint(newEndpoint("STREAM.MSG.GET.*", "stream_msg_get", getMsg)),
	newEndpoint("STREAM.MSG.DELETE.*", "stream_msg_delete", deleteMsg),
	newEndpoint("STREAM.SNAPSHOT.*", "stream_snapshot", snapshotStream),
	newEndpoint("STREAM.RESTORE.*", "stream_restore", restoreStream),
	newBatchingEndpoint(newEndpoint("CONSUMER.CREATE.*", "consumer_create", createConsumer)),
	newBatchingEndpoint(newEndpoint("CONSUMER.CREATE.*.*", "consumer_create", createConsumer)),
	newBatchingEndpoint(newEndpoint("CONSUMER.CREATE.*.*.>", "consumer_create", createConsumer)),
	newBatchingEndpoint(newEndpoint("CONSUMER.DURABLE.CREATE.*.*", "consumer_create", createConsumer)),
	newEndpoint("CONSUMER.NAMES.*", "consumer_names", consumerNames),
	newEndpoint("CONSUMER.LIST.*", "consumer_list", consumerList),
	newBatchingEndpoint(newEndpoint("CONSUMER.INFO.*.*", "consumer_info", consumerInfo)),
	newBatchingEndpoint(newEndpoint("CONSUMER.DELETE.*.*", "consumer_delete", deleteConsumer)),
	newBatchingEndpoint(newEndpoint("CONSUMER.PAUSE.*.*", "consumer_pause", pauseConsumer)),
	newBatchingEndpoint(newEndpoint("CONSUMER.UNPIN.*.*", "consumer_unpin", unpinConsumer)),
	newEndpoint("CONSUMER.RESET.*.*", "consumer_reset", resetConsumer),
	newEndpoint("STREAM.LEADER.STEPDOWN.*", "stream_leader_stepdown", stepDown),
	newEndpoint("CONSUMER.LEADER.STEPDOWN.*.*", "consumer_leader_stepdown", stepDown),
	newEndpoint("STREAM.PEER.REMOVE.*", "stream_remove_peer", removePeer),
	newEndpoint("STREAM.PEER.EVACUATE.*", "stream_evacuate_peer", removePeer),
	newEndpoint("STREAM.CANCEL_MOVE.*", "stream_cancel_move", cancelMove),
	newSystemEndpoint(newEndpoint("META.LEADER.STEPDOWN", "meta_leader_stepdown", stepDownMeta)),
	newSystemEndpoint(newEndpoint("SERVER.REMOVE", "meta_server_remove", removeServer)),
	newSystemEndpoint(newEndpoint("SERVER.ADMIT", "meta_server_admit", readmitServer)),
	newSystemEndpoint(newEndpoint("SERVER.EVACUATE", "meta_server_evacuate", evacuateServer)),
	newSystemEndpoint(newEndpoint("ACCOUNT.PURGE.*", "account_purge", purgeAccount)),
	newSystemEndpoint(newEndpoint("ACCOUNT.STREAM.MOVE.*.*", "stream_update", moveStream)),
	newSystemEndpoint(newEndpoint("ACCOUNT.STREAM.CANCEL_MOVE.*.*", "stream_cancel_move", cancelMove)),
}

// newSystemEndpoint restricts an endpoint to the system account; other accounts get no response. [JC-62]
func newSystemEndpoint(c endpoint) endpoint {
	c.systemOnly = true
	return c
}

// newBatchingEndpoint lets the requests to an endpoint share a turn of their stream; see requestBatch.
func newBatchingEndpoint(c endpoint) endpoint {
	c.batches = true
	return c
}

// subscribeAPI subscribes to the API's subjects in the system account.
func (e *Engine) subscribeAPI() error {
	sub, err := e.system.AddHandler(api.Prefix+">", "", e.receiveRequest)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.subs = append(e.subs, internalSub{e.system, sub})
	return nil
}

// ignoreRequest is a subscription handler that accepts requests under $JS.API and discards them. As a result, a request
// to an unknown API subject times out instead of getting "no responders". The handler declines pull requests and direct
// gets. It also declines trace-only requests, which do not reach the API in the system account. [J-1] [T-43]
func (e *Engine) ignoreRequest(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	if m.IsTraceOnly() {
		return false
	}
	rest := string(m.Subject[min(len(api.Prefix), len(m.Subject)):])
	return !strings.HasPrefix(rest, api.PullPrefix) && !strings.HasPrefix(rest, api.DirectPrefix)
}

// receiveRequest is the handler of all API requests. It runs on the publisher's goroutine.
func (e *Engine) receiveRequest(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	rest := string(m.Subject[len(api.Prefix):])
	if strings.HasPrefix(rest, api.PullPrefix) || strings.HasPrefix(rest, api.DirectPrefix) {
		return false
	}
	r := &request{
		engine: e, subject: string(m.Subject), tokens: strings.Split(rest, "."), reply: string(m.Reply),
		header: bytes.Clone(m.Header()), payload: bytes.Clone(m.Payload()), arrived: time.Now(),
	}
	from, imported := p.RequesterAccount(m)
	r.clientAccount, r.fromLocalClient, r.needsRepeater = from, !m.From.IsLink(), imported && !m.Trace.Requested()
	if info := protocol.HeaderValue(m.Header(), api.RequestInfoHeader); info != nil && (imported || !m.From.IsClient()) {
		r.clientInfo = bytes.Clone(info)
		if !imported {
			r.clientAccount, r.accountName = nil, api.ReadCaller(r.clientInfo).Account
		}
	}
	if r.clientAccount == nil && r.accountName == "" {
		return true
	}
	return e.enqueueRequest(p, rpc.CallerOf(p, m), r)
}

// resolveAccounts resolves the client's account and the account that the request is about, and reports whether the
// client's account exists.
func (r *request) resolveAccounts() bool {
	e := r.engine
	if r.clientAccount == nil {
		if r.clientAccount = e.findAccount(r.accountName); r.clientAccount == nil {
			return false
		}
	}
	if r.clientAccount != e.system {
		r.account = e.account(r.clientAccount.Name())
	} else if r.isAccountStreamRequest() && e.findAccount(r.tokens[3]) != nil {
		r.account = e.account(r.tokens[3])
	}
	return true
}

// isAccountStreamRequest reports whether the request is an ACCOUNT.STREAM request, with which the system account
// manages a stream of another account.
func (r *request) isAccountStreamRequest() bool {
	return r.tokens[0] == "ACCOUNT" && r.tokens[1] == "STREAM"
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
		r.releaseReadOnlySlot()
	}, batch.run)
}

// serveWithPanicRecovery serves a request that does not come from the queue.
func (r *request) serveWithPanicRecovery() {
	batch := &requestBatch{publisher: r.publisher}
	r.runWithRecovery(func() { r.serve(batch) })
	batch.run()
}

// runWithRecovery calls f, which serves the request. A panic fails this request only.
func (r *request) runWithRecovery(f func()) {
	err := r.publisher.RunWithRecovery("JetStream API request", r.subject, f)
	if err != nil && r.endpoint != nil && !r.responded {
		// The panic has already been logged. Send the client an error. If that panics too, RunWithRecovery logs the
		// second panic, so its result can be ignored.
		_ = r.publisher.RunWithRecovery("the response to", r.subject, func() { r.respond(nil, api.ErrStreamGeneralError.With(err)) })
	}
}

// serve finds the request's endpoint, and runs it. It then responds, or adds the request to batch. [J-7] [J-8]
func (r *request) serve(batch *requestBatch) {
	c := r.findEndpoint()
	if c == nil || !r.resolveAccounts() {
		return
	}
	r.endpoint = c
	if c.systemOnly && (r.clientAccount != r.engine.system || !r.engine.clustered() && c.typ != "account_purge") {
		return
	}
	batch.prepareFor(r)
	resp := c.newResponse()
	ours, err := r.shouldRespondLocally()
	if !ours {
		return
	}
	if err == nil {
		err = r.checkPreconditions(c)
	}
	if err == nil {
		err = c.run(r, resp)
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
	r.passToNextLeader(err)
	r.respondOnce(resp, err)
	if err == nil && r.afterResponse != nil {
		r.publisher.EndBatch()
		r.afterResponse()
	}
}

// mustAwaitInterest reports whether awaitInterest must precede the response to a request with the given result.
func (r *request) mustAwaitInterest(err *api.Error) bool {
	return err == nil && !r.responded && r.engine.opts.AwaitInterest != nil && api.ChangesSubjects(r.endpoint.typ)
}

// awaitInterest waits until the other servers know of the account's new subjects. Otherwise a client that uses them right
// after the response could get "no responders".
func (r *request) awaitInterest() { r.engine.opts.AwaitInterest(r.account.core) }

// respondOnce responds with a handler's result, unless the handler has responded or forwarded the request.
func (r *request) respondOnce(resp response, err *api.Error) {
	if err != nil && r.wasStreamClosedMidRequest() {
		err = api.ErrClusterNotAvail
	}
	if !r.responded {
		r.respond(resp, err)
	}
}

// respond sends the response, and publishes the audit advisory.
func (r *request) respond(resp response, err *api.Error) {
	r.responded = true
	typ, header := api.TypeOf(r.endpoint.typ), r.responseHeader
	if err != nil {
		header = nil
		resp = r.endpoint.newResponse()
		resp.Head().Error = err
		if l, ok := resp.(interface{ NoItems() }); ok {
			l.NoItems()
		}
		if r.clientAccount == r.engine.system && r.endpoint.typ != "account_info" && !r.endpoint.systemOnly {
			resp, typ = &api.SuccessResponse{Response: api.Response{Error: err}}, api.TypeOf("system")
		}
	}
	resp.Head().Type = typ
	r.updateStats(err)
	body, jsonErr := json.Marshal(resp)
	if jsonErr != nil {
		r.engine.log.Errorf("JetStream response to %s: %v", r.subject, jsonErr)
		return
	}
	if r.reply != "" {
		intent := core.IntentAPIResponse
		if r.clientAccount == r.engine.system {
			intent = core.IntentUserSubject
		}
		r.publisher.PublishAck(intent, r.writePosition, r.engine.system, []byte(r.reply), header, body)
	}
	if ce := r.engine.cluster.Load(); ce != nil && (r.isReadOnly() || r.endpoint.typ == "stream_msg_get") {
		ce.dedupe.ReadmitAfter(r.dedupeKey, lostResponseDelay)
	}
	if err != nil || !r.skipAudit {
		r.publishAuditAdvisory(body)
	}
}

// findEndpoint returns the endpoint for the request's subject, or nil.
func (r *request) findEndpoint() *endpoint {
	name := r.subject[len(api.Prefix):]
	for i := range endpoints {
		if subject.Matches(name, endpoints[i].pattern) {
			return &endpoints[i]
		}
	}
	return nil
}

// checkPreconditions returns the error that rejects a request before it runs, or nil. For a consumer create request, invalid
// JSON takes precedence over the other errors. [jetstream-api.md 1]
func (r *request) checkPreconditions(c *endpoint) *api.Error {
	err := r.checkLevelAndAccount(c)
	if err != nil && c.typ == "consumer_create" {
		return cmp.Or(r.decode(new(api.ConsumerRequest)), err)
	}
	return err
}

// checkLevelAndAccount returns an error if the request needs a later API level, or its account has no JetStream.
func (r *request) checkLevelAndAccount(c *endpoint) *api.Error {
	if err := api.CheckLevel(protocol.HeaderValue(r.header, api.RequiredLevelHeader)); err != nil {
		return err
	}
	switch {
	case r.account != nil:
	case !c.systemOnly:
		return api.ErrNotEnabledForAccount
	case r.isAccountStreamRequest() && r.engine.findAccount(r.tokens[3]) == nil:
		return api.ErrNoAccount
	case r.isAccountStreamRequest():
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

// wasStreamClosedMidRequest reports whether the request's stream still exists but was closed while the handler ran. The closing
// may have caused the handler's error, such as "stream not found", so the request can be retried.
func (r *request) wasStreamClosedMidRequest() bool {
	return r.target != nil && r.account.isClosedButAssigned(r.target)
}

// isClosedButAssigned reports whether a stream has been closed on this server but is still assigned. That happens
// when the stream has moved, when its Raft group is being bootstrapped or dissolved, or when this server is stopping.
func (acc *account) isClosedButAssigned(s *stream.Stream) bool {
	a := acc.assignment(s.Name)
	return s.IsStopped() && a.IsLive() && a.ID == streamID(s)
}

// accountInfo handles $JS.API.INFO. [J-59]
func accountInfo(r *request, resp *api.AccountInfoResponse) *api.Error {
	acc := r.account
	all, tiers := acc.usageByTier()
	resp.AccountInfo = &api.AccountInfo{
		Usage: all, Tiers: tiers, Domain: r.engine.opts.Domain,
		API: api.Stats{Level: api.Level, Total: acc.apiTotal.Load(), Errors: acc.apiErrors.Load()},
	}
	return nil
}
