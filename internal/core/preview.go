package core

// This file finds out where a message would go, without publishing it. It asks the same questions as Publisher.Publish,
// in the same order, so a change to one needs a change to the other. [I-1]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// Preview describes a message in one account, after the account's mappings.
type Preview struct {
	Account *Account
	Subject string
	Size    int // bytes of header and payload

	From       Kind     // the kind of the sender
	Leafnode   *Conn    // the connection that the message arrives on, if it is a leafnode connection
	Origin     string   // see Msg.Origin
	Queues     []string // see Msg.Queues
	QueuesOnly bool
	Imported   bool // a service import has brought the message into Account
}

// Target is a subscriber that a message is offered to, or a link that it could take.
type Target struct {
	Conn    *Conn         // nil for an internal subscription
	Sub     *Subscription // a matching subscription; nil for a gateway, and for a link without one
	Account *Account      // the account of the receiver, which differs from the message's after a stream import
	Subject string        // the message's subject in that account
	Refused string        // a trace.NotDelivered reason, or ""

	// For a link: whether the other server has announced interest, and the queue groups that it may be chosen for.
	HasInterest bool
	Queues      []string
	IsIfChosen  bool // the link has no plain subscription, so it gets the message only if a queue group chooses it
	// Patterns are the subjects of a link's matching subscriptions.
	Patterns []string
	// IsBarred is set for the link to a hub if the message comes from a route, and therefore never takes it. [L-11]
	IsBarred bool
}

// previewer holds the state of Preview.Targets.
type previewer struct {
	p       *Publisher
	m       *Msg
	size    int
	targets []Target
	links   map[previewLink]int // index in targets
}

// previewLink identifies one copy of a message for another server. A pool of routes counts as one link.
type previewLink struct {
	server, subject string
	leafnode        *Conn
}

// Targets returns everybody who could get the message, which includes all members of a queue group among which the
// server would choose. It also returns the links that the message would take if their servers had announced interest.
// Service imports are left out. permitted is false if the subject is reserved for other senders.
func (v *Preview) Targets() (targets []Target, permitted bool) {
	p := new(Publisher)
	p.init(v.Account.broker, v.Leafnode, v.From)
	w := &previewer{p: p, m: v.pushMsg(p), size: v.Size, links: make(map[previewLink]int)}
	m := w.m
	var receivers privateReceivers
	if reserved.MayBeListed(m.Subject) {
		e := m.Account.lookupReserved(m.Subject)
		if !v.Imported && (e.Class == reserved.State || e.Class == reserved.StateFlowControl) {
			m.intent = IntentState // the caller has checked that the sender may write state; see admitStateWrite
		}
		if !m.mayPublishToSubjectClass(e.Class) || (e.IsLogin && !p.mayPublishLogin(m)) {
			return nil, false
		}
		receivers = p.selectPrivateReceivers(m, e, m.privatePrefix(e))
	}
	isPrivate := receivers.prefix != nil
	r := m.Account.subs.Match(m.Subject)
	groups := r.Queues
	if isPrivate {
		groups = withoutMembers(groups, receivers.excludes)
	}
	for _, sub := range r.Plain {
		if !isPrivate || receivers.includes(sub) {
			w.offer(sub)
		}
	}
	var served []string
	for _, g := range groups {
		if (!m.QueuesOnly || ContainsQueue(m.Queues, g.Name)) && w.offerToQueueGroup(g.Members) {
			served = append(served, g.Name)
		}
	}
	p.addGatewayTargets(m, served)
	for i := range p.links {
		w.addGateway(&p.links[i])
	}
	if !isPrivate {
		w.addLinksWithoutInterest()
	}
	return w.targets, true
}

// pushMsg returns the message on p's stack. The copy that an import makes lies above the message as it has arrived.
func (v *Preview) pushMsg(p *Publisher) *Msg {
	m := p.PushFrame()
	m.Origin, m.QueuesOnly = []byte(v.Origin), v.QueuesOnly
	for _, name := range v.Queues {
		m.Queues = append(m.Queues, []byte(name))
	}
	if v.Imported {
		m = p.PushFrame()
		m.importedBy, m.crossedAccount = new(ServiceImport), true
	}
	m.Account, m.Subject = v.Account, []byte(v.Subject)
	return m
}

// offer adds the target for a matching subscription, if the message may reach it, and reports whether it would be
// accepted.
func (w *previewer) offer(sub *Subscription) (accepted bool) {
	c, m := sub.conn, w.m
	isSecondImport := m.crossedAccount && sub.viaImport != nil
	isPrivateHandler := c == nil && sub.private
	if isSecondImport || isPrivateHandler {
		return false
	}
	t := w.newTarget(sub)
	if c == nil {
		w.targets = append(w.targets, t)
		return t.Refused == ""
	}
	switch {
	case c.Kind().IsLink():
		if !w.checkForward(sub, &t) {
			return false
		}
		if m.intent != intentPeer && c.Kind().IsLeafnode() && c.mustWithholdFromLeafnode(m) {
			return false
		}
		t.HasInterest, t.Refused = true, w.refusalOfLink(c, t.Subject, sub.queue)
		t.Patterns, accepted = []string{sub.Subject()}, t.Refused == "" && !t.IsBarred
		if accepted && sub.queue != "" {
			t.Queues, t.IsIfChosen = []string{sub.queue}, true
		}
		w.addLink(t)
		return accepted
	case sub.needsDeliveryCheck.Load() && !c.mayReceive([]byte(t.Subject), sub.queue):
		t.Refused = trace.NotDeliveredSubscriptionDenied
	}
	w.targets = append(w.targets, t)
	return t.Refused == ""
}

// checkForward reports whether t, the target for the subscription of a link, is to be listed. It sets t.IsBarred.
func (w *previewer) checkForward(sub *Subscription, t *Target) bool {
	m, from := w.m, w.m.From
	if w.p.mayForward(sub, m) {
		return true
	}
	if sub.conn.isIsolatedFrom(m) { // refusalOfLink refuses it
		isWayBack := len(m.Origin) > 0 && sub.viaImport == nil && sub.origin.String() == string(m.Origin)
		return !isWayBack && !w.p.arrivedOver(sub.conn, m) && from.MayDeliverTo(sub.conn.Kind())
	}
	if from.IsRoute() && sub.conn.Kind().IsSpoke() {
		m.From = KindClient
		t.IsBarred = w.p.mayForward(sub, m)
		m.From = from
	}
	return t.IsBarred
}

func (w *previewer) newTarget(sub *Subscription) Target {
	return Target{Conn: sub.conn, Sub: sub, Account: sub.Original().acc, Subject: string(w.p.importedSubject(sub.viaImport, w.m.Subject))}
}

func (w *previewer) refusalOfLink(c *Conn, subj, queue string) string {
	if reason := c.sendDeniedReason([]byte(subj), queue); reason != "" {
		return reason
	}
	if c.isIsolatedFrom(w.m) {
		return trace.NotDeliveredSubscriptionDenied
	}
	if !c.acceptsPayload(w.size) && !c.fitsInternalMQTTLimit([]byte(subj), w.size) {
		return trace.NotDeliveredTooLarge
	}
	return ""
}

// offerToQueueGroup offers the message to the members in the order of Publisher.tryWeightedMembers, and reports whether
// any would accept it.
func (w *previewer) offerToQueueGroup(members []*Subscription) (served bool) {
	if i := slices.IndexFunc(members, func(s *Subscription) bool { return s.isPreferred }); i >= 0 && w.offer(members[i]) {
		return true
	}
	for _, isLastResort := range []bool{false, true} {
		for _, sub := range members {
			if sub.isLastResort() == isLastResort && w.offer(sub) {
				served = true
			}
		}
		if served {
			break
		}
	}
	return served
}

// addLink adds t, or merges it into the target that the same copy of the message already has.
func (w *previewer) addLink(t Target) {
	key := previewLink{server: t.Conn.PeerServerID(), subject: t.Subject}
	if t.Conn.Kind().IsLeafnode() {
		key.leafnode = t.Conn
	}
	i, known := w.links[key]
	if !known {
		w.links[key] = len(w.targets)
		w.targets = append(w.targets, t)
		return
	}
	if !t.HasInterest || t.Refused != "" {
		return
	}
	merged := &w.targets[i]
	if merged.Refused != "" {
		*merged = t
		return
	}
	merged.Patterns = distinct.Append(merged.Patterns, t.Patterns...)
	merged.Queues = distinct.Append(merged.Queues, t.Queues...)
	merged.IsIfChosen = merged.IsIfChosen && t.IsIfChosen
}

func (w *previewer) addGateway(l *linkTarget) {
	t := Target{Conn: l.conn, Account: w.m.Account, Subject: string(w.m.Subject), HasInterest: true}
	for _, name := range l.queues {
		t.Queues = append(t.Queues, string(name))
	}
	w.addLink(t)
}

// OutboundLink is the [Peer] of a gateway connection.
type OutboundLink interface {
	// IsOutbound reports whether this server sends its messages on the connection.
	IsOutbound() bool
	// DialedCluster returns the name of the other cluster of an outbound connection.
	DialedCluster() string
}

// addLinksWithoutInterest adds the other links that the message may take. A rule may hide the subscribers behind them.
func (w *previewer) addLinksWithoutInterest() {
	acc, b := w.m.Account, w.p.broker
	for _, c := range append(b.pingedLinks(KindRoute), acc.Leafnodes()...) {
		w.addLinkWithoutInterest(&Subscription{acc: acc, conn: c})
	}
	for _, c := range b.pingedLinks(KindGateway) {
		if g, ok := c.peer.(OutboundLink); !ok || !g.IsOutbound() {
			continue
		}
		if w.m.From.IsOfferedToGateways() && c.PeerServerID() != "" {
			w.addLink(Target{Conn: c, Account: acc, Subject: string(w.m.Subject)})
		}
	}
	if w.m.crossedAccount {
		return
	}
	for importer := range b.Accounts() {
		for _, im := range importer.StreamImports() {
			if im.From != acc || !subject.Matches(w.m.Subject, im.Subject) {
				continue
			}
			for _, c := range importer.Leafnodes() {
				w.addLinkWithoutInterest(&Subscription{acc: acc, conn: c, viaImport: im, original: &Subscription{acc: importer, conn: c}})
			}
		}
	}
}

// addLinkWithoutInterest takes the subscription that the other server would have if it had announced interest.
func (w *previewer) addLinkWithoutInterest(sub *Subscription) {
	c := sub.conn
	if c.LinkRules() == nil {
		return
	}
	if l, ok := c.peer.(LeafnodeLink); ok {
		sub.Original().origin = newOriginName(l.PeerCluster())
	}
	if t := w.newTarget(sub); w.checkForward(sub, &t) {
		t.Sub = nil
		w.addLink(t)
	}
}

// AddOfflineStreamHandler is like AddStreamHandler, for a handler that refuses the messages of a stream that is
// offline. It gets nothing from stream imports.
func (a *Account) AddOfflineStreamHandler(stream, subject string, h MsgHandler) (*Subscription, error) {
	return a.AddHandler(subject, "", h, append(StreamHandlerOptions(stream, subject), asOfflineStream)...)
}

// IsOfflineStream reports whether s comes from AddOfflineStreamHandler.
func (s *Subscription) IsOfflineStream() bool { return s.isOfflineStream }

// ProbeStream asks the stream behind t whether it would store a message of the given size in bytes. The stream checks a
// trace-only message that nobody else gets, and publishes the trace on dest in the account acc. ProbeStream reports
// whether the stream has taken the question.
func (t *Target) ProbeStream(size int, acc *Account, dest string) bool {
	p := acc.broker.NewPublisher(KindSystem)
	defer p.EndBatch()
	m := p.PushFrame()
	defer p.PopFrame()
	m.Account, m.Subject = t.Account, []byte(t.Subject)
	m.SetContent(nil, make([]byte, size))
	in := trace.Ingress{Kind: trace.System, Account: acc.name, Subject: t.Subject}
	m.Trace = trace.NewRecorder(trace.Headers{Dest: dest, Only: true, Room: true}, in, size, time.Now())
	sub := t.Sub.Original()
	return sub.handler(p, sub, m)
}

// FindStoringStream is like FindStream, but ignores the subjects of pull requests and acknowledgements.
func (b *Broker) FindStoringStream(acc *Account, subject []byte) string {
	if s := b.streams.Load(); s != nil {
		if info := (*s).Lookup(acc, subject); info != nil {
			return info.Name
		}
	}
	return ""
}

// LocalTemplate returns the import's subject in the importing account, with references such as $2 in place of
// wildcards. Unlike Local, it shows whether the import reorders tokens.
func (im *ServiceImport) LocalTemplate() string {
	if im.toRemote != nil {
		if t, err := im.toRemote.Inverse(); err == nil {
			return t.Destination()
		}
	}
	return im.Local
}
