package drain

import (
	"bytes"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// reconnectTimeout is how long a client has to subscribe on another server. Most libraries wait 2 s before they try the same
	// address again, and up to 1 s more with TLS. Without TLS it covers a second attempt, since a load balancer may choose this server.
	reconnectTimeout = 4500 * time.Millisecond
	// resubscribeTimeout is how long a client that is back has to renew its other subscriptions. It replaces reconnectTimeout
	// if no other server of the cluster stays.
	resubscribeTimeout = 250 * time.Millisecond

	// maxRelayedRequests limits the requests and pulls of one client, before step 4 and again after. Further requests keep their
	// reply subject.
	maxRelayedRequests = 8192
	// maxHeldBytes limits the responses of all clients. Further ones are dropped. Each counts with heldOverheadBytes.
	maxHeldBytes      = 64 << 20
	heldOverheadBytes = 256
	// maxSignatures limits relay.signatures.
	maxSignatures = 8
)

// relay holds the responses to a client's last requests, and passes them on when the client has subscribed on another server. Until
// startHolding, it passes them on at once.
//
// Keeping the client's own subscription for that would repeat the responses that are sent while both servers have it. So each
// request gets a reply subject that only this server subscribes to. It differs from the client's by a tag at the end of the
// inbox's literal part, so that the permissions for inboxes apply to it: _INBOX.abc.1 becomes _INBOX.abc-TAG.1.
type relay struct {
	// Immutable after construction.
	drainer *Drainer
	conn    *core.Conn
	account *core.Account

	// Owned by the goroutine that releases the client.
	signatures []string  // subscriptions that only this client had, by which it is recognized on another server
	backAt     time.Time // when it was recognized; zero before

	mu           sync.Mutex        // guards the fields below, and those of the inboxes
	tag          string            // empty before the first request
	inboxes      map[string]*inbox // by the subject of the client's subscription
	numRequests  int
	lastRequest  time.Time
	lastResponse time.Time
	isHolding    bool
	isClosed     bool
}

// inbox is a subscription of the client on which it awaits responses.
type inbox struct {
	subject    string
	standIn    *core.Subscription // receives the responses; nil if there were only pulls
	isAnswered map[string]bool    // by the client's reply subject
	numOpen    int                // the entries of isAnswered that are false
	held       []response
	pulls      []string // the reply subjects of pulls that were not published
	isBack     bool     // the client has subscribed on another server
}

type response struct {
	subject, reply, deliverSubject, header, payload []byte
	written                                         core.StreamPosition // of the write that it acknowledges, which the client's direct gets must see [JC-83]
}

func (r *response) size() int64 {
	return int64(heldOverheadBytes + len(r.subject) + len(r.reply) + len(r.deliverSubject) + len(r.header) + len(r.payload))
}

func newRelay(d *Drainer, c *core.Conn) *relay {
	return &relay{drainer: d, conn: c, account: c.Account(), inboxes: make(map[string]*inbox)}
}

// rememberInbox is called for a subscription that this server removes, and that the client may still use.
func (r *relay) rememberInbox(pattern string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ensureInboxLocked(pattern)
}

func (r *relay) ensureInboxLocked(pattern string) *inbox {
	if r.inboxes[pattern] == nil {
		r.inboxes[pattern] = &inbox{subject: pattern, isAnswered: make(map[string]bool)}
	}
	return r.inboxes[pattern]
}

// admitLocked counts a request or pull, and returns the inbox of its reply subject. The result is nil if it cannot be relayed.
func (r *relay) admitLocked(reply []byte) *inbox {
	if r.isClosed || r.numRequests >= maxRelayedRequests {
		return nil
	}
	r.numRequests++
	if in := r.inboxes[string(reply)]; in != nil {
		return in
	}
	if s := r.conn.FindInbox(reply); s != nil {
		return r.ensureInboxLocked(s.Subject())
	}
	for pattern, in := range r.inboxes {
		if subject.Matches(reply, pattern) {
			return in
		}
	}
	return nil
}

// holdPull notes a pull that is not published. Publishing it on the other server would be wrong for a client that pulls again after a
// reconnect, so it is ended there.
func (r *relay) holdPull(reply []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if in := r.admitLocked(reply); in != nil {
		in.pulls = append(in.pulls, string(reply))
	}
}

// publishRequest publishes m with a reply subject of this server, if that is possible. It is called on the client's read loop.
func (r *relay) publishRequest(p *core.Publisher, m *core.Msg) (isPublished bool) {
	reply := m.Reply
	in, replaced := r.replaceReply(reply)
	if in == nil {
		return false
	}
	m.Reply = replaced
	if p.Publish(m) {
		return true
	}
	if o := r.conn.ConnectOptions(); o != nil && o.NoResponders {
		r.receive(in, response{subject: bytes.Clone(reply), header: protocol.AppendNoResponders(nil, m.Subject)})
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	in.markAnsweredLocked(reply)
	return true
}

// fastBatchSuffix ends a reply subject that names a fast batch of publishes. With a tag, it would name another.
const fastBatchSuffix = ".$FI"

func (r *relay) replaceReply(reply []byte) (*inbox, []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	in := r.admitLocked(reply)
	if in == nil || bytes.HasSuffix(reply, []byte(fastBatchSuffix)) {
		return nil, nil
	}
	at := literalPrefixLen(in.subject)
	if at == 0 {
		return nil, nil
	}
	if r.tag == "" {
		r.tag = newTag()
	}
	replaced := slices.Concat(reply[:at], []byte(r.tag), reply[at:])
	// The client could respond to itself, and so publish to a subject that it is denied.
	if may := r.conn.Grant().Permissions; may.MayPublish(replaced) && !may.MayPublish(reply) {
		return nil, nil
	}
	if in.standIn == nil {
		tagEnd := at + len(r.tag)
		standIn, err := r.account.AddHandler(in.subject[:at]+r.tag+in.subject[at:], "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			return r.receive(in, response{
				subject: slices.Concat(m.Subject[:at], m.Subject[tagEnd:]), reply: bytes.Clone(m.Reply), deliverSubject: bytes.Clone(m.DeliverSubject),
				header: bytes.Clone(m.Header()), payload: bytes.Clone(m.Payload()), written: m.WrittenPosition(),
			})
		})
		if err != nil {
			return nil, nil
		}
		in.standIn = standIn
	}
	if isAnswered, isKnown := in.isAnswered[string(reply)]; isAnswered || !isKnown {
		in.isAnswered[string(reply)] = false
		in.numOpen++
	}
	r.lastRequest = time.Now()
	return in, replaced
}

func newTag() string { return "-" + rand.Text()[:8] }

// literalPrefixLen returns the length of the tokens of pattern that precede its first wildcard.
func literalPrefixLen(pattern string) (n int) {
	for token := range subject.Tokens(pattern) {
		if token == "*" || token == ">" {
			break
		}
		n += len(token) + len(".")
	}
	return max(n-len("."), 0)
}

// markAnsweredLocked reports whether reply belongs to a relayed request, and records that it has a response.
func (in *inbox) markAnsweredLocked(reply []byte) bool {
	isAnswered, isKnown := in.isAnswered[string(reply)]
	if isKnown && !isAnswered {
		in.isAnswered[string(reply)] = true
		in.numOpen--
	}
	return isKnown
}

// receive passes a response on or keeps it, and reports whether it has. It takes only those to relayed requests, so that nobody
// reaches another subject through the stand-in.
func (r *relay) receive(in *inbox, m response) bool {
	r.mu.Lock()
	isAwaited, isHolding := !r.isClosed && in.markAnsweredLocked(m.subject), r.isHolding
	isHeld := isAwaited && isHolding && r.holdLocked(in, m)
	r.mu.Unlock()
	if !isAwaited || isHolding {
		return isHeld
	}
	r.publish(m)
	return true
}

func (r *relay) publish(responses ...response) {
	b := r.drainer.opt.Broker
	p := b.BorrowPublisher()
	defer b.ReturnPublisher(p)
	for _, m := range responses {
		if m.written != (core.StreamPosition{}) {
			p.PublishAck(core.IntentUserSubject, m.written, r.account, m.subject, m.header, m.payload)
		} else {
			p.PublishForStream(core.IntentUserSubject, r.account, m.subject, m.reply, m.deliverSubject, m.header, m.payload)
		}
	}
}

// startHolding makes the relay keep the responses from now on.
func (r *relay) startHolding() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isHolding, r.numRequests = true, 0
}

// hasOpenRequest reports whether a relayed request has had no response.
func (r *relay) hasOpenRequest() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, in := range r.inboxes {
		if in.numOpen > 0 {
			return true
		}
	}
	return false
}

func (r *relay) holdLocked(in *inbox, m response) bool {
	if r.drainer.heldBytes.Add(m.size()) > maxHeldBytes {
		r.drainer.heldBytes.Add(-m.size())
		return false
	}
	in.held, r.lastResponse = append(in.held, m), time.Now()
	return true
}

func (r *relay) takeHeldLocked(in *inbox) (held []response) {
	held, in.held = in.held, nil
	for i := range held {
		r.drainer.heldBytes.Add(-held[i].size())
	}
	return held
}

// deliverDirectly sends the responses so far on the client's connection, whose output must not have ended.
func (r *relay) deliverDirectly() {
	var list []response
	r.mu.Lock()
	for _, in := range r.inboxes {
		list = append(list, r.takeHeldLocked(in)...)
	}
	r.mu.Unlock()
	p := r.drainer.opt.Broker.NewPublisher(core.KindAccount)
	defer p.EndBatch()
	for _, held := range list {
		m := p.PushFrame()
		m.Account, m.Subject, m.Reply, m.DeliverSubject = r.account, held.subject, held.reply, held.deliverSubject
		m.SetContent(held.header, held.payload)
		p.AttachWrittenPosition(m, held.written)
		p.PublishToConn(r.conn, m)
		p.PopFrame()
	}
}

// prepareToPassOn chooses the signatures. Call it before the client can reconnect. Without them, the server would wait in vain for
// an inbox that the client has given up, as an ordered consumer does at each reconnect.
func (r *relay) prepareToPassOn() {
	for _, s := range r.conn.Subscriptions() {
		if len(r.signatures) == maxSignatures {
			return
		}
		// Libraries have one subscription of this form for the responses to all requests.
		if s.Queue() != "" || !strings.HasSuffix(s.Subject(), ".*") {
			continue
		}
		if !r.hasSubscriber(s.Subject(), func(c *core.Conn) bool { return c != r.conn }) {
			r.signatures = append(r.signatures, s.Subject())
		}
	}
}

// hasSubscriber reports whether another cluster, or a connection that counts, subscribes to exactly this pattern.
func (r *relay) hasSubscriber(pattern string, counts func(*core.Conn) bool) bool {
	if g := r.drainer.opt.Gateways; g != nil && g.HasSubscription(r.account, []byte(pattern), "") {
		return true
	}
	return slices.ContainsFunc(r.account.Sublist().MatchUncounted([]byte(pattern)).Plain, func(s *core.Subscription) bool {
		return s.Subject() == pattern && s.Conn() != nil && counts(s.Conn())
	})
}

func (r *relay) isOnOtherServer(pattern string) bool {
	return r.hasSubscriber(pattern, func(c *core.Conn) bool { return c.Kind().IsLink() })
}

// passOn publishes what is held for the inboxes that are on another server. It reports whether nothing more is worth waiting for.
// The argument is the time since the client's output has ended.
func (r *relay) passOn(waited time.Duration) (isDone bool) {
	list, awaitsInbox, awaitsResponse := r.takeDeliverable()
	if len(list) > 0 {
		r.publish(list...)
	}
	switch {
	case awaitsResponse:
		return !r.drainer.HasPeer()
	case !awaitsInbox:
		return true
	case !r.backAt.IsZero():
		return time.Since(r.backAt) > resubscribeTimeout
	case slices.ContainsFunc(r.signatures, r.isOnOtherServer):
		r.backAt = time.Now()
		return false
	}
	return waited > reconnectTimeout || (waited > resubscribeTimeout && !r.drainer.HasClusterPeer())
}

// takeDeliverable returns the messages for the inboxes that are on another server. It reports whether others are still needed, and
// whether those that are back await more responses.
func (r *relay) takeDeliverable() (list []response, awaitsInbox, awaitsResponse bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, in := range r.inboxes {
		if len(in.held)+len(in.pulls)+in.numOpen == 0 {
			continue
		}
		in.isBack = in.isBack || r.isOnOtherServer(in.subject)
		if !in.isBack {
			awaitsInbox = true
			continue
		}
		list = append(list, r.takeHeldLocked(in)...)
		for _, reply := range in.pulls {
			// Nothing counts as undelivered, or a client that has pulled again already would ask for too much.
			list = append(list, response{subject: []byte(reply), header: expiryStatus(pullSize{})})
		}
		in.pulls = nil
		awaitsResponse = awaitsResponse || (in.numOpen > 0 && time.Since(r.lastRequest) < maxSentAge)
	}
	// A request may have several responses.
	return list, awaitsInbox, awaitsResponse || time.Since(r.lastResponse) < quietWindow
}

// close drops what is still held.
func (r *relay) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isClosed = true
	for _, in := range r.inboxes {
		for _, m := range r.takeHeldLocked(in) {
			r.account.RecordConnDrop(drops.ClientClosed, m.subject, m.header, nil, r.conn)
		}
		if in.standIn != nil {
			r.account.RemoveHandler(in.standIn)
		}
	}
}
