package response

// This file remembers the reply subject of a followed request wherever its response may come from. [I-40] [I-41]

import (
	"bytes"
	"cmp"
	"hash/fnv"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Request is this server's state for a request whose response one follower wants. The publisher's goroutine owns it.
type Request struct {
	tracer   *Tracer
	follower mark.Follower
	mark     mark.Response   // only RequestID, Timeout and Receiver are set, and a watch's Inbox
	recorder *trace.Recorder // the follower's trace of the request
	awaited  []*awaitedReply

	responder    string // the name of the first receiver
	isIncomplete bool   // a receiver's response would go unnoticed
	isPull       bool   // a consumer has taken it as a pull request

	// Only on the entry server of a watch.
	onArrival func(responseID string)
	requester uint64 // the id of the requester's connection; 0 until the request is published
}

// findRequests returns the state of each follower of the request m, or nil for one that does not follow it.
func findRequests(m *core.Msg) (all [mark.FollowerCount]*Request) {
	if len(m.Reply) == 0 {
		return all
	}
	if r := m.Trace.Watch(); r != nil {
		all[mark.ForWatch], _ = r.RequestState().(*Request)
	}
	if m.Trace.Requested() {
		all[mark.ForRequester], _ = m.Trace.RequestState().(*Request)
	}
	return all
}

// fastBatchSuffix ends the reply subjects of a fast batch, of whose messages a stream acknowledges only some. [J-102]
const fastBatchSuffix = ".$FI"

// IsExpected reports whether m is a request to which a prompt response is due. A consumer's delivery is not, nor is a
// pull request, which waits for as long as there are no messages.
func IsExpected(m *core.Msg) bool {
	reply := core.TrimGatewayPrefix(m.Reply)
	isForServer := subject.HasPrefix(reply, protocol.StreamPrefix) || core.IsStateSubject(reply)
	return len(reply) > 0 && !isPullRequest(m) && !isForServer && !bytes.HasSuffix(reply, []byte(fastBatchSuffix))
}

func isPullRequest(m *core.Msg) bool {
	return bytes.Contains(m.Subject, []byte(pullmsg.Infix)) || (subject.HasPrefix(m.Subject, protocol.AckPrefix) && subject.HasPrefix(m.Payload(), "+NXT"))
}

// FollowRequest implements core.ResponseTracer. It decides whether the requester's trace r continues with the response.
// Only a client that will receive the response may ask for that, because it could otherwise name another's subject as
// its reply subject. The next servers take the request from the envelope, which no client can send, and add the check
// of their leafnode connection.
func (tr *Tracer) FollowRequest(c *core.Conn, m *core.Msg, r *trace.Recorder, timeout string) {
	if r.Only() || r.Dest() == "" {
		return
	}
	var k *mark.Response
	if c.Kind().IsLink() {
		if mayFollowReply(c, m) {
			k = mark.Decode(c.ReceivedMarks(m)).Request[mark.ForRequester]
		}
	} else if d, err := time.ParseDuration(timeout); err == nil && d > 0 && findSubscription(c, m.Account, m.Reply) != nil {
		k = &mark.Response{RequestID: rand.Uint64(), Timeout: d, Receiver: hashIdentity(c)}
	}
	if k != nil {
		k.Timeout = min(k.Timeout, watch.MaxTracedResponseTimeout)
		r.SetRequestState(&Request{tracer: tr, follower: mark.ForRequester, mark: k.ForRequest(), recorder: r})
		r.SetAwaitsResponse(true)
	}
}

// mayFollowReply reports whether a requester behind the link c may learn of a message on the reply subject of m. What a
// leafnode connection does not carry stays hidden. A denied inbox is a common fault, so it is the exception, unless it
// is somebody else's.
func mayFollowReply(c *core.Conn, m *core.Msg) bool {
	reply := core.TrimGatewayPrefix(m.Reply)
	if !c.Kind().IsLeafnode() || c.MaySend(reply) {
		return true
	}
	isInbox := subject.HasPrefix(reply, "_INBOX") || subject.HasPrefix(reply, protocol.ServiceReplyPrefix)
	return isInbox && !isOthersInbox(c, m.Account, reply)
}

// isOthersInbox reports whether somebody other than c may await responses on reply. A subscription to all inboxes, such
// as ">" or "_INBOX.>", does not count.
func isOthersInbox(c *core.Conn, acc *core.Account, reply []byte) bool {
	isOthers := func(sub *core.Subscription) bool {
		first, rest, _ := strings.Cut(sub.Subject(), ".")
		second, _, _ := strings.Cut(rest, ".")
		isForAll := subject.HasWildcard(first) || (subject.HasWildcard(second) && first == "_INBOX")
		return sub.Conn() != c && !isForAll
	}
	r := acc.Sublist().Match(reply)
	for _, g := range r.Queues {
		if slices.ContainsFunc(g.Members, isOthers) {
			return true
		}
	}
	return slices.ContainsFunc(r.Plain, isOthers) || acc.IsReachedByGateway(reply)
}

// findSubscription returns a subscription by which c would receive a message on subj, or nil.
func findSubscription(c *core.Conn, acc *core.Account, subj []byte) *core.Subscription {
	r, g := acc.Sublist().Match(subj), c.Grant()
	isOwn := func(sub *core.Subscription) bool {
		return sub.Conn() == c && !sub.IsImported() && (g == nil || g.Permissions == nil || g.Permissions.MayReceive(subj, sub.Queue()))
	}
	if i := slices.IndexFunc(r.Plain, isOwn); i >= 0 {
		return r.Plain[i]
	}
	for _, group := range r.Queues {
		if i := slices.IndexFunc(group.Members, isOwn); i >= 0 {
			return group.Members[i]
		}
	}
	return nil
}

// hashIdentity returns a number by which this server recognizes c, and that nobody can compute for another connection.
func hashIdentity(c *core.Conn) uint64 { return maphash.Comparable(replySeed, c) }

// hashSubject returns a hash of the subscription's subject that is the same on all servers, and odd.
func hashSubject(s *core.Subscription) uint64 {
	h := fnv.New64a()
	h.Write([]byte(s.Original().Subject()))
	return h.Sum64() | 1
}

// newAwaitedReply returns the entry for the request m, whose response is expected on reply in acc.
func (f *Request) newAwaitedReply(m *core.Msg, acc *core.Account, reply []byte) *awaitedReply {
	e := &awaitedReply{
		tracer: f.tracer, follower: f.follower, mark: f.mark, account: acc, subject: string(reply), created: time.Now(),
		onArrival: f.onArrival, requester: f.requester, sender: m.Sender(),
	}
	r := f.recorder
	e.mark.RequestHop = r.Hop()
	if f.follower == mark.ForRequester {
		e.mark.Dest, e.mark.View = m.TraceDest(), r.View()
		e.mark.Parent = mark.AnnounceSpan(r.Export())
	}
	return e
}

// awaitResponse remembers the reply subject of the request m, and by as one who may respond, unless by is nil. Call it
// before the delivery, because the response may come at once. It returns nil if a limit has been reached.
func (f *Request) awaitResponse(m *core.Msg, acc *core.Account, reply []byte, by *responder) *awaitedReply {
	reply = core.TrimGatewayPrefix(reply)
	t := f.tracer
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
func (f *Request) giveUp() {
	f.isIncomplete = true
	f.recorder.SetAwaitsResponse(false)
}

// pendingDelivery is what DeliverRequest has remembered of a receiver that has yet to accept the request.
type pendingDelivery struct {
	requests  [mark.FollowerCount]*Request
	awaited   [mark.FollowerCount]*awaitedReply
	name      string
	responder *trace.Responder // for the egress; may be nil
}

// mqttResponder is an MQTTPeer that may be told to respond on another subject than a request's reply subject.
type mqttResponder interface {
	// ResponseSubject returns the subject of the Response Topic with which the client gets m.
	ResponseSubject(m *core.Msg) []byte
}

// DeliverRequest implements core.ResponseTracer.
func (*Tracer) DeliverRequest(sub *core.Subscription, m *core.Msg) (_ *trace.Responder, settle func(accepted bool)) {
	requests := findRequests(m)
	if requests == [mark.FollowerCount]*Request{} {
		return nil, nil
	}
	d := &pendingDelivery{requests: requests}
	by, acc := newResponder(sub, m), sub.Original().Account()
	d.name = by.name
	switch {
	case sub.Conn() != nil:
	case isPullRequest(m):
		by.sends = consumerDelivery
	case subject.HasPrefix(m.Subject, protocol.StreamPrefix):
		by.sends = storedMsgCopy
	}
	if f := d.requests[mark.ForWatch]; f != nil {
		reply := m.Reply
		if sub.Conn() == nil {
			f.isPull = f.isPull || subject.HasPrefix(m.Subject, pullmsg.Prefix)
		} else if peer, ok := sub.Conn().MQTT().(mqttResponder); ok {
			reply = peer.ResponseSubject(m)
		}
		d.awaited[mark.ForWatch] = f.awaitResponse(m, acc, reply, &by)
	}
	f := d.requests[mark.ForRequester]
	if f == nil {
		return d.responder, d.settle
	}
	if acc != m.Account { // a stream import has no way back for trace messages
		f.giveUp()
	} else {
		d.awaited[mark.ForRequester] = f.awaitResponse(m, acc, m.Reply, &by)
		if c := sub.Conn(); c != nil && disclosure.Requester(m.Sender(), core.TrimGatewayPrefix(m.Reply)).SeesClients() {
			d.responder = &trace.Responder{MaxPayload: max(c.MaxPayload(), 0), Pending: c.Stats().Pending}
		}
	}
	return d.responder, d.settle
}

// settle keeps the receiver as a responder only if it has accepted the request.
func (d *pendingDelivery) settle(accepted bool) {
	for who, e := range d.awaited {
		if e == nil {
			continue
		}
		if accepted {
			f := d.requests[who]
			f.responder = cmp.Or(f.responder, d.name)
			continue
		}
		t := e.tracer
		t.mu.Lock()
		if !e.isTaken {
			e.setRespondersLocked(e.responders[:len(e.responders)-1])
		}
		t.mu.Unlock()
	}
}

// newResponder returns the receiver of m on the subscription s.
func newResponder(s *core.Subscription, m *core.Msg) responder {
	now := time.Now()
	if c := s.Conn(); c != nil {
		return responder{conn: c.ID(), name: describeClient(c), since: now}
	}
	if _, stream := s.Stream(); stream != "" {
		return responder{name: drops.NameResponder(stream), stream: stream, since: now}
	}
	return responder{name: describeService(m.Subject), since: now}
}

func describeClient(c *core.Conn) string {
	return cmp.Or(redact.Truncate(c.Name()), "cid:"+strconv.FormatUint(c.ID(), 10))
}

// describeService names the part of a server that responds on subj.
func describeService(subj []byte) string {
	if subject.HasPrefix(subj, protocol.StreamPrefix) {
		return "JetStream API"
	}
	return "server"
}

// ForwardRequest implements core.ResponseTracer. It tells the next server to follow the response for the requester. A
// server that cannot do that counts as a responder itself, so that the response is traced from here on. No other link
// does, because a message that it has not marked is from somebody who did not get the request.
func (*Tracer) ForwardRequest(x core.Crossing) {
	m := x.Msg
	f := findRequests(m)[mark.ForRequester]
	if f == nil {
		return
	}
	switch {
	case x.IsImported():
		f.giveUp()
	case x.Link().PeerIsMidge():
		f.awaitResponse(m, m.Account, m.Reply, nil)
		f.AddMark(x)
	default:
		f.awaitResponse(m, m.Account, m.Reply, &responder{conn: x.Link().ID(), since: time.Now()})
	}
}

// AddMark adds f to the envelope of its request. If it cannot, the next server does not claim to follow the response.
func (f *Request) AddMark(x core.Crossing) {
	if len(x.Msg.Reply) > 0 && x.Link().PeerIsMidge() {
		var marks mark.Set
		marks.Request[f.follower] = new(f.mark.ForRequest())
		x.AddMarks(marks.Encode())
	}
}
