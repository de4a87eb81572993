package core

// A responder copies no header from a request to its response. So the server that delivers a followed request remembers the
// reply subject (this file), and starts a trace when the first response arrives on it (trace_response.go). [I-40] [I-41]

import (
	"bytes"
	"cmp"
	"hash/fnv"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// follower is who learns the way of a response. One request may have both.
type follower uint8

// The followers. Their numbers are sent to other servers.
const (
	followerWatch     follower = iota // an operator's watch, which sees everything
	followerRequester                 // the requester, who has sent trace.ResponseHeader
	followerCount
)

// followedRequest is this server's state for a request whose response one follower wants. The publisher's goroutine owns it.
type followedRequest struct {
	follower follower
	mark     responseMark    // only request, timeout and receiver are set, and a watch's inbox
	recorder *trace.Recorder // the follower's trace of the request
	awaited  []*awaitedReply

	responder    string // the name of the first receiver
	isIncomplete bool   // a receiver's response would go unnoticed
	isPull       bool   // a consumer has taken it as a pull request

	// Only on the entry server of a watch.
	open      *openRequest
	requester uint64 // the id of the requester's connection; 0 until the request is published
}

// followedRequests returns the state of each follower of the request m, or nil for one that does not follow it.
func (m *Msg) followedRequests() (all [followerCount]*followedRequest) {
	if len(m.Reply) == 0 {
		return all
	}
	if s := m.watchState(); s != nil {
		all[followerWatch] = s.request
	}
	if m.Trace.Requested() {
		all[followerRequester], _ = m.Trace.RequestState().(*followedRequest)
	}
	return all
}

// fastBatchSuffix ends the reply subjects of a fast batch, of whose messages a stream acknowledges only some. [J-102]
const fastBatchSuffix = ".$FI"

// expectsResponse reports whether m is a request to which a prompt response is due. A consumer's delivery is not, nor is a
// pull request, which waits for as long as there are no messages.
func (m *Msg) expectsResponse() bool {
	reply := TrimGatewayPrefix(m.Reply)
	isForServer := subject.HasPrefix(reply, protocol.StreamPrefix) || IsStateSubject(reply)
	return len(reply) > 0 && !m.isPullRequest() && !isForServer && !bytes.HasSuffix(reply, []byte(fastBatchSuffix))
}

func (m *Msg) isPullRequest() bool {
	return bytes.Contains(m.Subject, []byte(PullInfix)) || (subject.HasPrefix(m.Subject, ackPrefix) && subject.HasPrefix(m.Payload(), "+NXT"))
}

// followForRequester decides whether the requester's trace r of m, which was received on c, continues with the response.
// timeout is the value of trace.ResponseHeader. Only a client that will receive the response may ask for that, because
// it could otherwise name another's subject as its reply subject. The next servers take the request from the envelope, which
// no client can send, and add the check of their leafnode connection.
func (c *Conn) followForRequester(m *Msg, r *trace.Recorder, timeout string) {
	if len(m.Reply) == 0 || r.Only() || r.Dest() == "" {
		return
	}
	var k *responseMark
	if c.Kind().IsLink() {
		if c.mayFollowReply(m.Reply) {
			k = c.readEnvelope(m.Queues).request[followerRequester]
		}
	} else if d, err := time.ParseDuration(timeout); err == nil && d > 0 && c.findSubscription(m.Account, m.Reply) != nil {
		k = &responseMark{request: rand.Uint64(), timeout: d, receiver: c.hashIdentity()}
	}
	if k != nil {
		k.timeout = min(k.timeout, watch.MaxTracedResponseTimeout)
		r.SetRequestState(&followedRequest{follower: followerRequester, mark: k.forRequest(), recorder: r})
		r.SetAwaitsResponse(true)
	}
}

// mayFollowReply reports whether a requester behind the link c may learn of a message on reply. What a leafnode connection does not
// carry stays hidden. Inboxes are the exception, because a denied inbox is a common fault, and nobody can guess another's.
func (c *Conn) mayFollowReply(reply []byte) bool {
	reply = TrimGatewayPrefix(reply)
	return !c.Kind().IsLeafnode() || subject.HasPrefix(reply, "_INBOX") || subject.HasPrefix(reply, replyPrefix) || c.MaySend(reply)
}

// findSubscription returns a subscription by which c would receive a message on subj, or nil.
func (c *Conn) findSubscription(acc *Account, subj []byte) *Subscription {
	r := acc.subs.Match(subj)
	isOwn := func(sub *Subscription) bool {
		return sub.conn == c && sub.viaImport == nil && c.mayReceive(subj, sub.queue)
	}
	if i := slices.IndexFunc(r.Plain, isOwn); i >= 0 {
		return r.Plain[i]
	}
	for _, g := range r.Queues {
		if i := slices.IndexFunc(g.Members, isOwn); i >= 0 {
			return g.Members[i]
		}
	}
	return nil
}

// hashIdentity returns a number by which this server recognizes c, and that nobody can compute for another connection.
func (c *Conn) hashIdentity() uint64 { return maphash.Comparable(replySeed, c) }

// hashSubject returns a hash of the subscription's subject that is the same on all servers, and odd.
func (s *Subscription) hashSubject() uint64 {
	h := fnv.New64a()
	h.Write([]byte(s.Original().subject))
	return h.Sum64() | 1
}

// newAwaitedReply returns the entry for the request m, whose response is expected on reply in acc.
func (f *followedRequest) newAwaitedReply(m *Msg, acc *Account, reply []byte) *awaitedReply {
	e := &awaitedReply{
		follower: f.follower, mark: f.mark, account: acc, subject: string(reply), created: time.Now(), open: f.open, requester: f.requester,
	}
	r := f.recorder
	if e.mark.requestHop = r.Hop(); f.follower == followerRequester {
		e.mark.dest, e.mark.view = cmp.Or(m.traceDest, r.Dest()), r.View()
		e.mark.parent = announceSpan(r.Export())
	}
	return e
}

// announceSpan returns the span of e for a mark, or "" if e is nil.
func announceSpan(e *trace.Export) string {
	if e == nil {
		return ""
	}
	return (&trace.Announcement{SpanContext: e.Span, Position: trace.Origin}).String()
}

// awaitResponse remembers the reply subject of the request m, and by as one who may respond, unless by is nil. Call it before
// the delivery, because the response may come at once. It returns nil if a limit has been reached.
func (f *followedRequest) awaitResponse(m *Msg, acc *Account, reply []byte, by *responder) *awaitedReply {
	reply = TrimGatewayPrefix(reply)
	t := &acc.broker.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(f.awaited, func(e *awaitedReply) bool { return e.account == acc && e.subject == string(reply) })
	if i < 0 {
		e := f.newAwaitedReply(m, acc, reply)
		if len(reply) == 0 || !t.addLocked(e) {
			f.giveUp()
			return nil
		}
		i, f.awaited = len(f.awaited), append(f.awaited, e)
	}
	e := f.awaited[i]
	if by == nil || e.isTaken {
		return e
	}
	if !t.reserveLocked(e.follower, acc, responderBytes+len(by.name)) {
		f.giveUp()
		return nil
	}
	e.bytes += responderBytes + len(by.name)
	e.setRespondersLocked(append(e.responders, *by))
	return e
}

// giveUp records that this server may miss the response.
func (f *followedRequest) giveUp() {
	f.isIncomplete = true
	f.recorder.SetAwaitsResponse(false)
}

// pendingDelivery is what awaitResponseFrom has remembered of a receiver that has yet to accept the request.
type pendingDelivery struct {
	requests  [followerCount]*followedRequest
	awaited   [followerCount]*awaitedReply
	name      string
	responder *trace.Responder // for the egress; may be nil
}

// mqttResponder is an MQTTPeer that may be told to respond on another subject than a request's reply subject.
type mqttResponder interface {
	// ResponseSubject returns the subject of the Response Topic with which the client gets m.
	ResponseSubject(m *Msg) []byte
}

// awaitResponseFrom prepares for the response of the client or handler of sub, which is about to be given the traced message
// m. The caller must call settle on the result.
func awaitResponseFrom(sub *Subscription, m *Msg) (d pendingDelivery) {
	if d.requests = m.followedRequests(); d.requests == [followerCount]*followedRequest{} {
		return d
	}
	by, acc := responder{name: sub.describeResponder(m), since: time.Now()}, sub.Original().acc
	switch d.name = by.name; {
	case sub.conn != nil:
		by.conn = sub.conn.id
	case m.isPullRequest():
		by.sends = consumerDelivery
	case subject.HasPrefix(m.Subject, protocol.StreamPrefix):
		by.sends = storedMsgCopy
	}
	if f := d.requests[followerWatch]; f != nil {
		reply := m.Reply
		if sub.conn == nil {
			f.isPull = f.isPull || subject.HasPrefix(m.Subject, apiPrefix+PullInfix[len("."):])
		} else if peer, ok := sub.conn.mqtt.(mqttResponder); ok {
			reply = peer.ResponseSubject(m)
		}
		d.awaited[followerWatch] = f.awaitResponse(m, acc, reply, &by)
	}
	switch f := d.requests[followerRequester]; {
	case f == nil:
	case acc != m.Account: // a stream import has no way back for trace messages
		f.giveUp()
	default:
		d.awaited[followerRequester] = f.awaitResponse(m, acc, m.Reply, &by)
		// allow_trace shows an importer the exporter's connections, but not their limits and load.
		if c := sub.conn; c != nil && !subject.HasPrefix(TrimGatewayPrefix(m.Reply), replyPrefix) {
			d.responder = &trace.Responder{MaxPayload: max(c.MaxPayload(), 0), Pending: c.Stats().Pending}
		}
	}
	return d
}

// settle keeps the receiver as a responder only if it has accepted the request.
func (d *pendingDelivery) settle(accepted bool) {
	for who, e := range d.awaited {
		switch f := d.requests[who]; {
		case e == nil:
		case accepted:
			f.responder = cmp.Or(f.responder, d.name)
		default:
			t := &e.account.broker.requests
			t.mu.Lock()
			if !e.isTaken {
				e.setRespondersLocked(e.responders[:len(e.responders)-1])
			}
			t.mu.Unlock()
		}
	}
}

// describeResponder names the receiver of m on the subscription s.
func (s *Subscription) describeResponder(m *Msg) string {
	if s.conn != nil {
		return s.conn.describeResponder()
	}
	if _, stream := s.Stream(); stream != "" {
		return "stream " + stream
	}
	return describeService(m.Subject)
}

func (c *Conn) describeResponder() string {
	return cmp.Or(redact.Truncate(c.Name()), "cid:"+strconv.FormatUint(c.id, 10))
}

// describeService names the part of a server that responds on subj.
func describeService(subj []byte) string {
	if subject.HasPrefix(subj, protocol.StreamPrefix) {
		return "JetStream API"
	}
	return "server"
}

// markRequestForRequester tells the next server to follow the response to m for its requester. A server that cannot do
// that counts as a responder itself, so that the response is traced from here on. No other link does, because a message that it
// has not marked is from somebody who did not get the request.
func (p *Publisher) markRequestForRequester(t *linkTarget, m *Msg) {
	switch f := m.followedRequests()[followerRequester]; {
	case f == nil:
	case t.imported:
		f.giveUp()
	case t.conn.SupportsEnvelopes():
		f.awaitResponse(m, m.Account, m.Reply, nil)
		p.markRequest(t, m, f)
	default:
		f.awaitResponse(m, m.Account, m.Reply, &responder{conn: t.conn.id, since: time.Now()})
	}
}

// markRequest adds f to the envelope of m. If it cannot, the next server does not claim to follow the response.
func (p *Publisher) markRequest(t *linkTarget, m *Msg, f *followedRequest) {
	if f != nil && t.conn.SupportsEnvelopes() {
		var marks traceMarks
		marks.request[f.follower] = new(f.mark.forRequest())
		p.addTraceMarks(t, m, marks)
	}
}

// traceReturnTime is how long the trace messages of a response may need to return through an import.
const traceReturnTime = 10 * time.Second

// awaitImportedResponse returns the entry with which the requester's trace follows a response out of the exporting account,
// or nil if the requester does not follow it or a limit has been reached. n is the copy of the request m there. The entry is kept
// in the import's slot.
func (im *ServiceImport) awaitImportedResponse(n, m *Msg) *awaitedReply {
	f := m.followedRequests()[followerRequester]
	if f == nil {
		return nil
	}
	e := f.newAwaitedReply(m, m.Account, nil)
	e.isSingleton = im.Export.Response == ResponseSingle
	if n.Account.IsSystem() {
		e.responders = []responder{{name: describeService(n.Subject), since: e.created}}
	}
	t := &m.Account.broker.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.addLocked(e) {
		f.giveUp()
		return nil
	}
	return e
}

// holdTraceSlot ties the life of the slot id, through which trace messages return from an import, to that of e.
func (e *awaitedReply) holdTraceSlot(table *responseTable, id token.Token) {
	t := &e.account.broker.requests
	t.mu.Lock()
	defer t.mu.Unlock()
	e.traceTable, e.traceSlot = table, id
}
