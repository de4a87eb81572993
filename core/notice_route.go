package core

// This file takes a notice to its consumer; see notice.go.
//
// Between servers, a notice is an envelope without a message. So no client can send or receive one, and a server without
// envelopes gets none. It cannot be an ordinary message either, because the permission or the missing import that it reports
// would stop it too.

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// maxNoticeHops limits the links that a notice crosses.
	maxNoticeHops = 8
	// maxNoticeAccounts limits the accounts of one server in which a notice looks for its consumer.
	maxNoticeAccounts = 128
)

// incomingNoticeLimit applies to the notices that a server accepts from one link.
var incomingNoticeLimit = rate.Limit{Interval: time.Millisecond, Burst: 1000}

// accountNotices is what an account keeps for notices.
type accountNotices struct {
	handler atomic.Pointer[func(n *ConsumerNotice)]
	// deliveryLinks is the set of routes and leafnodes (*Conn) on which JetStream deliveries have arrived. They are the way back
	// to a consumer whose subscriptions are not announced to this server.
	deliveryLinks sync.Map

	mu                           sync.Mutex
	quietUntil                   map[uint64]mono.Time // by the hash of a kind and a consumer, when the next notice is due; see claimNotice
	dropBudget, unreportedBudget rate.Bucket
	denials                      []*DeniedSubscription // oldest first
	departures                   []*Departure          // oldest first
}

// SetNoticeHandler sets the function that receives the notices about the account's consumers on this server. It must not block.
func (a *Account) SetNoticeHandler(h func(n *ConsumerNotice)) { a.notices.handler.Store(&h) }

// noteDeliveryLink records that a JetStream delivery for acc, which may be nil, has arrived on p's link. Hot path.
func (p *Publisher) noteDeliveryLink(acc *Account) {
	if acc == p.notices.deliveryAccount || acc == nil || p.kind.IsGateway() {
		return
	}
	p.notices.deliveryAccount = acc
	if _, isKnown := acc.notices.deliveryLinks.Load(p.conn); !isKnown {
		acc.listDeliveryLinks()
		acc.notices.deliveryLinks.Store(p.conn, nil)
	}
}

// listDeliveryLinks returns the links in accountNotices.deliveryLinks, and removes those that have closed.
func (a *Account) listDeliveryLinks() (links []*Conn) {
	a.notices.deliveryLinks.Range(func(key, _ any) bool {
		c := key.(*Conn)
		if _, isClosed := c.Closed(); isClosed {
			a.notices.deliveryLinks.Delete(c)
		} else {
			links = append(links, c)
		}
		return true
	})
	return links
}

// sendNotice starts n on its way. It uses another goroutine, because the caller is in the middle of a delivery.
func (a *Account) sendNotice(n *ConsumerNotice) { a.relayNotice(n, nil) }

// receiveNotice handles a notice for acc, which may be nil, that has arrived on p's link.
func (p *Publisher) receiveNotice(acc *Account, encoded string) {
	if acc == nil || !p.notices.incoming.TryAdd(p.batchStart(), incomingNoticeLimit) {
		return
	}
	n := decodeNotice([]byte(encoded))
	if n == nil || n.hops >= maxNoticeHops {
		return
	}
	n.hops++
	if p.kind.IsLeafnode() && n.Kind == NoticePullDenied {
		n.Subject = acc.mapNoticeSubject(n.Subject)
	}
	acc.relayNotice(n, p.conn)
}

// relayNotice passes on a notice that has arrived on a link, or that this server has made if arrivedOn is nil.
func (a *Account) relayNotice(n *ConsumerNotice, arrivedOn *Conn) {
	a.broker.Go("consumer notice", func() {
		r := noticeRouter{arrivedOn: arrivedOn, from: KindJetStream}
		if arrivedOn != nil {
			r.from = arrivedOn.Kind()
		}
		r.enqueue(a, *n)
		for i := 0; i < len(r.queue); i++ { // route adds to the queue
			r.route(r.queue[i].account, r.queue[i].notice)
		}
	})
}

// mapNoticeSubject applies the account's mappings, such as that of a JetStream domain, to the subject of a pull request.
func (a *Account) mapNoticeSubject(subj string) string {
	m := Msg{Account: a, Subject: []byte(subj)}
	m.applyMappings()
	return string(m.Subject)
}

// noticeRouter finds the ways of one notice on this server.
type noticeRouter struct {
	arrivedOn *Conn
	from      Kind
	queue     []noticeInAccount // where the notice starts, and then the exporters, the nearest first
}

// noticeInAccount is a notice in the form in which one account gets it.
type noticeInAccount struct {
	account *Account
	notice  ConsumerNotice
}

// enqueue adds a to the accounts in which n is routed, unless it is among them or there are too many.
func (r *noticeRouter) enqueue(a *Account, n ConsumerNotice) {
	if len(r.queue) < maxNoticeAccounts && !a.IsSystem() && !slices.ContainsFunc(r.queue, func(x noticeInAccount) bool { return x.account == a }) {
		r.queue = append(r.queue, noticeInAccount{a, n})
	}
}

// startsIn reports whether a is the account in which the notice was made or has arrived.
func (r *noticeRouter) startsIn(a *Account) bool { return r.queue[0].account == a }

// route hands n to the consumer if it is on this server, and sends it over the links and imports that may lead there.
func (r *noticeRouter) route(a *Account, n ConsumerNotice) {
	links, isLocal, isOwn := r.findConsumer(a, &n)
	if h := a.notices.handler.Load(); h != nil && isLocal {
		(*h)(&n)
	}
	isGuess := len(links) == 0 && !isLocal && r.startsIn(a) && !n.Kind.isAboutReceiver() && n.Kind != NoticePullDenied
	if isGuess {
		links = a.listDeliveryLinks()
	}
	outgoing := n
	if r.arrivedOn == nil && a.HidesTopology() {
		outgoing.hideOrigin()
	}
	for _, c := range links {
		switch {
		case c == r.arrivedOn || (!c.Kind().IsGateway() && !mayDeliverBetweenKinds(r.from, c.Kind())):
		case isGuess && c.Kind().IsLeafnode() && !c.Kind().IsSpoke():
			r.sendGuessToLeafnode(c, a, outgoing)
		default:
			c.sendNotice(a, &outgoing)
		}
	}
	// As with a request, only the first server of a cluster applies the imports.
	if !isOwn && !n.Kind.isAboutReceiver() && offeredToGateways&(1<<r.from) != 0 && len(r.queue) < maxNoticeAccounts {
		r.enqueueExporters(a, n)
	}
}

// sendGuessToLeafnode sends n to a leafnode that may have nothing to do with the consumer. It therefore removes the client, and
// any rule other than the name of a link's setting. A notice that this server has only relayed also loses its server and rule. [I-3]
func (r *noticeRouter) sendGuessToLeafnode(c *Conn, a *Account, n ConsumerNotice) {
	if r.from.IsLeafnode() {
		from, _ := r.arrivedOn.LeafnodeAccess()
		if to, _ := c.LeafnodeAccess(); from.IsIsolated || to.IsIsolated {
			return
		}
	}
	if r.arrivedOn != nil {
		n.hideOrigin()
	} else if n.Client = nil; !n.IsAtLink {
		n.Rule = ""
	}
	c.sendNotice(a, &n)
}

// enqueueExporters passes n on to the accounts from which a imports. Any import counts for a delivery and its acknowledgement,
// because the fitting one may be the one that is missing.
func (r *noticeRouter) enqueueExporters(a *Account, n ConsumerNotice) {
	n.IsForeign = true
	n.hideOrigin()
	for _, im := range a.ServiceImports() {
		if n.Kind != NoticePullDenied {
			r.enqueue(im.From, n)
			continue
		}
		request, mapped := Msg{Subject: []byte(n.Subject)}, Msg{Account: im.From}
		if subject.Matches(n.Subject, im.Local) && im.mapRequestSubject(&mapped, &request) {
			exported := n
			exported.Subject = string(mapped.Subject)
			r.enqueue(im.From, exported)
		}
	}
	// A stream import delivers only to the importer's own subscribers, so it cannot be the start of a chain.
	if r.startsIn(a) && n.Kind != NoticePullDenied {
		for _, im := range a.StreamImports() {
			r.enqueue(im.From, n)
		}
	}
}

// findConsumer returns the links that have announced the subscriptions of n's consumer, and whether this server has them.
// isOwn is set if the consumer is known to be one of a, here or elsewhere.
func (r *noticeRouter) findConsumer(a *Account, n *ConsumerNotice) (links []*Conn, isLocal, isOwn bool) {
	names, _ := cutConsumerNames(n.Kind, []byte(n.Subject))
	pull, subjects := strings.TrimSuffix(apiPrefix, ".")+pullInfix+string(names), []string{n.Subject}
	if n.Kind != NoticePullDenied {
		subjects = append(subjects, pull) // a consumer without acknowledgements subscribes only to this
	}
	for _, subj := range subjects {
		for _, s := range a.subs.MatchUncounted([]byte(subj)).Plain {
			switch c := s.conn; {
			case s.viaImport != nil || !strings.HasPrefix(s.subject, protocol.StreamPrefix) || (subj == pull && s.subject != pull):
			case c == nil:
				isLocal = isLocal || (s.subject == pull && !s.isServiceImport())
			case n.IsForeign && c.Kind().IsLeafnode() && !strings.Contains(s.subject, "."+string(names)): // it merely listens
			case c.Kind().IsLink() && (subj != pull || c.MaySend([]byte(pull))):
				// Leafnodes announce their imports like consumers.
				if isOwn = isOwn || (s.subject == pull && c.Kind().IsRoute()); !slices.Contains(links, c) {
					links = append(links, c)
				}
			}
		}
	}
	if a.broker.gateways != nil && !isLocal && offeredToGateways&(1<<r.from) != 0 {
		links = a.appendInterestedGateways(links, subjects)
		isOwn = isOwn || a.broker.gateways.HasSubscription(a, []byte(pull), "")
	}
	return links, isLocal, isOwn || isLocal
}

// appendInterestedGateways appends the gateways that a message on one of the subjects would be sent over.
func (a *Account) appendInterestedGateways(links []*Conn, subjects []string) []*Conn {
	p := a.broker.BorrowPublisher()
	defer a.broker.ReturnPublisher(p)
	for _, subj := range subjects {
		a.broker.gateways.AddTargets(p, p.pushPlaceholderMsg(a, []byte(subj)), nil)
		for i := range p.links {
			if c := p.links[i].conn; !slices.Contains(links, c) {
				links = append(links, c)
			}
		}
		p.truncateLinkTargets(0)
		p.PopFrame()
	}
	return links
}

// sendNotice sends n over the link c, unless the other server would not understand it, or the link is congested.
func (c *Conn) sendNotice(a *Account, n *ConsumerNotice) {
	if !c.PeerTakesCalls() { // it may know envelopes, and would publish this one as a message
		return
	}
	e := envelope{notice: n.encode()}
	line := protocol.LinkMsg{Account: a.nameBytes, Subject: bareEnvelopeSubject, Queues: [][]byte{e.appendName(nil)}, SizeText: []byte("0")}
	c.outbound.mu.Lock()
	isCongested := c.outbound.flags&outSlow != 0
	c.outbound.mu.Unlock()
	if !isCongested && c.unsendableReason(&line, 0) == "" {
		c.queueEnvelope(a, &e)
		c.flushQueued(true)
	}
}
