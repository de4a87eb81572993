package notice

// This file takes a notice to its consumer.
//
// Between servers, a notice is an envelope without a message. So no client can send or receive one, and a server
// without envelopes gets none. It cannot be an ordinary message either, because the permission or the missing import
// that it reports would stop it too.

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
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

// NoteArrival implements core.LinkWitness. Hot path.
func (w *linkWitness) NoteArrival(acc *core.Account) {
	c := w.publisher.Conn()
	if acc == w.deliveryAccount || acc == nil || c.Kind().IsGateway() {
		return
	}
	w.deliveryAccount = acc
	links := &stateOf(acc).deliveryLinks
	if _, isKnown := links.Load(c); !isKnown {
		listDeliveryLinks(acc)
		links.Store(c, nil)
	}
}

// listDeliveryLinks returns the links in accountState.deliveryLinks, and removes those that have closed.
func listDeliveryLinks(a *core.Account) (links []*core.Conn) {
	stateOf(a).deliveryLinks.Range(func(key, _ any) bool {
		c := key.(*core.Conn)
		if _, isClosed := c.Closed(); isClosed {
			stateOf(a).deliveryLinks.Delete(c)
		} else {
			links = append(links, c)
		}
		return true
	})
	return links
}

// sendNotice starts n on its way. It uses another goroutine, because the caller is in the middle of a delivery.
func sendNotice(a *core.Account, n *Notice) { relayNotice(a, n, nil) }

// ReceiveNotice implements core.LinkWitness.
func (w *linkWitness) ReceiveNotice(acc *core.Account, encoded string) {
	p := w.publisher
	if acc == nil || !w.incoming.TryAdd(p.BatchStart(), incomingNoticeLimit) {
		return
	}
	n := decodeNotice([]byte(encoded))
	if n == nil || n.hops >= maxNoticeHops {
		return
	}
	n.hops++
	if p.Conn().Kind().IsLeafnode() && n.Kind == PullDenied {
		n.Subject = acc.MapSubject(n.Subject)
	}
	relayNotice(acc, n, p.Conn())
}

// relayNotice passes on a notice that has arrived on a link, or that this server has made if arrivedOn is nil.
func relayNotice(a *core.Account, n *Notice, arrivedOn *core.Conn) {
	a.Broker().Go("consumer notice", func() {
		r := router{arrivedOn: arrivedOn, from: core.KindJetStream}
		if arrivedOn != nil {
			r.from = arrivedOn.Kind()
		}
		r.enqueue(a, *n)
		for i := 0; i < len(r.queue); i++ { // route adds to the queue
			r.route(r.queue[i].account, r.queue[i].notice)
		}
	})
}

// router finds the ways of one notice on this server.
type router struct {
	arrivedOn *core.Conn
	from      core.Kind
	queue     []noticeInAccount // where the notice starts, and then the exporters, the nearest first
}

// noticeInAccount is a notice in the form in which one account gets it.
type noticeInAccount struct {
	account *core.Account
	notice  Notice
}

// enqueue adds a to the accounts in which n is routed, unless it is among them or there are too many.
func (r *router) enqueue(a *core.Account, n Notice) {
	if len(r.queue) < maxNoticeAccounts && !a.IsSystem() && !slices.ContainsFunc(r.queue, func(x noticeInAccount) bool { return x.account == a }) {
		r.queue = append(r.queue, noticeInAccount{a, n})
	}
}

// startsIn reports whether a is the account in which the notice was made or has arrived.
func (r *router) startsIn(a *core.Account) bool { return r.queue[0].account == a }

// route hands n to the consumer if it is on this server, and sends it over the links and imports that may lead there.
func (r *router) route(a *core.Account, n Notice) {
	links, isLocal, isOwn := r.findConsumer(a, &n)
	if h := stateOf(a).handler.Load(); h != nil && isLocal {
		(*h)(&n)
	}
	isGuess := len(links) == 0 && !isLocal && r.startsIn(a) && !n.Kind.isAboutReceiver() && n.Kind != PullDenied
	if isGuess {
		links = listDeliveryLinks(a)
	}
	outgoing := n
	if r.arrivedOn == nil && a.HidesTopology() {
		outgoing.hideOrigin()
	}
	for _, c := range links {
		if c == r.arrivedOn || (!c.Kind().IsGateway() && !r.from.MayDeliverTo(c.Kind())) {
			continue
		}
		if isGuess && c.Kind().IsLeafnode() && !c.Kind().IsSpoke() {
			r.sendGuessToLeafnode(c, a, outgoing)
		} else {
			c.SendNotice(a, outgoing.encode())
		}
	}
	// As with a request, only the first server of a cluster applies the imports.
	mayFollowImports := r.from.IsOfferedToGateways() && len(r.queue) < maxNoticeAccounts
	if !isOwn && !n.Kind.isAboutReceiver() && mayFollowImports {
		r.enqueueExporters(a, n)
	}
}

// sendGuessToLeafnode sends n to a leafnode that may have nothing to do with the consumer. It therefore removes the
// client, and any rule other than the name of a link's setting. A notice that this server has only relayed also loses
// its server and rule. [I-3]
func (r *router) sendGuessToLeafnode(c *core.Conn, a *core.Account, n Notice) {
	if r.from.IsLeafnode() {
		from, _ := r.arrivedOn.LeafnodeAccess()
		if to, _ := c.LeafnodeAccess(); from.IsIsolated || to.IsIsolated {
			return
		}
	}
	if r.arrivedOn != nil {
		n.hideOrigin()
	} else {
		n.Client = nil
		if !n.IsAtLink {
			n.Rule = ""
		}
	}
	c.SendNotice(a, n.encode())
}

// enqueueExporters passes n on to the accounts from which a imports. Any import counts for a delivery and its
// acknowledgement, because the fitting one may be the one that is missing.
func (r *router) enqueueExporters(a *core.Account, n Notice) {
	n.IsForeign = true
	n.hideOrigin()
	for _, im := range a.ServiceImports() {
		if n.Kind != PullDenied {
			r.enqueue(im.From, n)
			continue
		}
		if subj, ok := im.ExportedSubject(n.Subject); ok {
			exported := n
			exported.Subject = subj
			r.enqueue(im.From, exported)
		}
	}
	// A stream import delivers only to the importer's own subscribers, so it cannot be the start of a chain.
	if r.startsIn(a) && n.Kind != PullDenied {
		for _, im := range a.StreamImports() {
			r.enqueue(im.From, n)
		}
	}
}

// findConsumer returns the links that have announced the subscriptions of n's consumer, and whether this server has
// them. isOwn is set if the consumer is known to be one of a, here or elsewhere.
func (r *router) findConsumer(a *core.Account, n *Notice) (links []*core.Conn, isLocal, isOwn bool) {
	names := findConsumerNames(n.Kind, []byte(n.Subject))
	pull, subjects := pullmsg.Prefix+string(names), []string{n.Subject}
	if n.Kind != PullDenied {
		subjects = append(subjects, pull) // a consumer without acknowledgements subscribes only to this
	}
	for _, subj := range subjects {
		for _, s := range a.Sublist().MatchUncounted([]byte(subj)).Plain {
			isWiderThanPull := subj == pull && s.Subject() != pull
			if s.IsImported() || !strings.HasPrefix(s.Subject(), protocol.StreamPrefix) || isWiderThanPull {
				continue
			}
			c := s.Conn()
			if c == nil {
				isLocal = isLocal || (s.Subject() == pull && !s.IsServiceImport())
				continue
			}
			if n.IsForeign && c.Kind().IsLeafnode() && !strings.Contains(s.Subject(), "."+string(names)) {
				continue // it merely listens
			}
			if c.Kind().IsLink() && (subj != pull || c.MaySend([]byte(pull))) {
				// Leafnodes announce their imports like consumers.
				isOwn = isOwn || (s.Subject() == pull && c.Kind().IsRoute())
				if !slices.Contains(links, c) {
					links = append(links, c)
				}
			}
		}
	}
	if !isLocal && r.from.IsOfferedToGateways() {
		links = a.AppendInterestedGateways(links, subjects)
		isOwn = isOwn || a.HasGatewaySubscription([]byte(pull))
	}
	return links, isLocal, isOwn || isLocal
}
