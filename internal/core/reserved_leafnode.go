package core

// This file decides which of the servers' own messages cross a leafnode connection. A leafnode is a server, but also a
// user with permissions. It is on the hot path of message handling. [P-32]

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// LeafnodeAccess describes what the other server of a leafnode connection may do with the account's state.
type LeafnodeAccess struct {
	// Incoming decides which messages are accepted from the other server.
	Incoming *access.Permissions
	// Exports has the remote's deny_exports, which the other server does not know. It is nil if there are none.
	Exports *access.Permissions
	// Scope has the subjects that Incoming accepts, and those that it denies only to keep two JetStream domains apart.
	Scope *access.Scope
	// SharesState is true if the connection carries all subjects of the class reserved.State and the later ones.
	// Otherwise it carries only those that are copies of messages on a permitted subject.
	SharesState bool
	// IsWayToStreams is true if this server reaches the streams of the JetStream domain Domain through the connection.
	IsWayToStreams bool
	Domain         string
	// SeparatesAPI is true if the permissions deny the JetStream API's subjects in order to keep two domains apart.
	SeparatesAPI bool
	// IsIsolated is true if the other server gets neither the interest nor the messages of other leafnodes.
	IsIsolated bool
}

// SetLeafnodeAccess sets the access of a leafnode connection, which shares no state until then.
func (c *Conn) SetLeafnodeAccess(a LeafnodeAccess) { c.leafnodeAccess.Store(&a) }

func (c *Conn) sharesState() bool {
	a := c.leafnodeAccess.Load()
	return a != nil && a.SharesState
}

// isIsolatedFrom reports whether c is an isolated leafnode connection, and m comes from another leafnode of this
// cluster. As on nats-server, a request that has crossed a service import does not count. [L-10]
func (c *Conn) isIsolatedFrom(m *Msg) bool {
	if len(m.Origin) == 0 && !m.From.IsLeafnode() {
		return false
	}
	a := c.leafnodeAccess.Load()
	return a != nil && a.IsIsolated && m.importedBy == nil
}

// SetCarriesJetStreamAPI sets whether a leafnode link may carry the JetStream API responses that are meant for accounts
// other than the system account.
func (c *Conn) SetCarriesJetStreamAPI(on bool) { c.forwardsAPI.Store(on) }

// leafnodeMayReceivePrivate reports whether a leafnode's subscription to pattern may receive messages that are meant
// for servers only. API requests are allowed, because a leafnode that extends the JetStream domain serves the API.
// Service responses are allowed only if the token after "_R_." is not a wildcard, as when a leafnode subscribes to the
// responses for its own imports. Replication messages are never allowed.
func leafnodeMayReceivePrivate(pattern string) bool {
	if rest, ok := strings.CutPrefix(pattern, replyPrefix); ok {
		return rest[0] != '*' && rest[0] != '>'
	}
	return !strings.HasPrefix(pattern, ReplicationPrefix)
}

// mustWithholdFromLeafnode reports whether m must not be sent over the leafnode connection c even though c has a
// matching subscription. JetStream API responses are withheld from a leafnode that does not forward API requests to
// this server. Its subscription does not show that the response is meant for it: every leafnode of the system account
// learns a server's reply prefix, and could subscribe to it.
func (c *Conn) mustWithholdFromLeafnode(m *Msg) bool {
	if m.intent == IntentAPIResponse {
		return !c.forwardsAPI.Load()
	}
	if m.intent == IntentState && subject.HasPrefix(m.Subject, "$JS.EVENT.") { // an advisory about a session's consumer
		return !c.sharesState()
	}
	return m.intent.isAboutState() && c.refusesStateSubject(m.Subject)
}

// refusesStateSubject reports whether s is one of the subjects that only a leafnode that shares state may use.
func (c *Conn) refusesStateSubject(s []byte) bool {
	if c.sharesState() || !IsStateSubject(s) {
		return false
	}
	carried, _ := reserved.Carried(s)
	return carried == nil
}

// sendStateToLeafnode is like sendToTarget, for a message about the account's state and a leafnode connection.
func (p *Publisher) sendStateToLeafnode(t *linkTarget, m *Msg) string {
	c := t.conn
	if !c.sharesState() && IsStateSubject(m.Reply) {
		t.reply = []byte{} // the response would be refused
	}
	if carried, _ := reserved.Carried(m.DeliverSubject); carried == nil || c.MaySend(carried) {
		return p.sendToTarget(t, m)
	}
	n := p.pushCopyWithoutContent(m)
	if n == nil {
		return trace.NotDeliveredClientClosed
	}
	n.removeDeliveredCopy()
	refused := p.sendToTarget(t, n)
	p.PopFrame()
	if refused == "" {
		p.acknowledgeDeniedCopy(m, func(subscriber *Conn) bool { return subscriber == c })
	}
	return refused
}

// removeDeliveredCopy empties a consumer's delivery of a copy that a leafnode's permissions deny. The delivery itself
// has to arrive, because midge takes a gap in a consumer's sequence for a loss, and restarts the consumer.
func (m *Msg) removeDeliveredCopy() {
	m.DeliverSubject = nil
	m.SetContent(nil, nil)
}

// acknowledgeDeniedCopy acknowledges the delivery m, which is passed on empty. A nats-server ignores an empty delivery,
// so the consumer would repeat it forever, and hold back later messages.
//
// isDenied reports whether a subscriber gets the empty delivery. The device's server subscribes to exactly the
// deliver subject. So m is acknowledged only if there are such subscribers, and all of them are denied. Otherwise a
// leafnode that merely listens would cost a device elsewhere its message.
func (p *Publisher) acknowledgeDeniedCopy(m *Msg, isDenied func(subscriber *Conn) bool) {
	if m.Account.classifySubject(m.Reply) != reserved.State || !subject.HasPrefix(TrimAllGatewayPrefixes(m.Reply), ackPrefix) {
		return
	}
	isBound := false
	for _, sub := range p.Match(m.Account, m.Subject).Plain {
		if sub.subject != string(m.Subject) {
			continue
		}
		if !isDenied(sub.conn) {
			return
		}
		isBound = true
	}
	if isBound {
		p.PublishInternalWithIntent(IntentState, m.Account, m.Reply, nil, nil, nil)
	}
}

// AdmitStateTraffic checks a message that has arrived on the leafnode connection c. It reports whether the message is
// about the account's state or a login, in which case mappings must not change its subject, and whether it may be
// published.
func (c *Conn) AdmitStateTraffic(m *Msg) (isState, ok bool) {
	if !c.sharesState() && IsStateSubject(m.Reply) {
		m.Reply = nil // otherwise the leafnode could make a stream respond to a request of this server
	}
	if isPublicationSubject(m.Reply) {
		m.Reply = nil
	}
	if m.Account.isGuardedLogin(m.Subject) {
		return true, c.admitLogin(m)
	}
	if !IsStateSubject(m.Subject) {
		return false, true
	}
	if c.refusesStateSubject(m.Subject) {
		return true, false
	}
	if carried, _ := reserved.Carried(m.DeliverSubject); carried != nil && !c.mayAccept(carried) {
		m.removeDeliveredCopy()
		c.Publisher().acknowledgeDeniedCopy(m, func(subscriber *Conn) bool { return subscriber != c })
	}
	return true, true
}

// mayAccept reports whether the permissions of a leafnode connection accept a message on subject from the other server.
func (c *Conn) mayAccept(subject []byte) bool {
	a := c.leafnodeAccess.Load()
	return a != nil && a.Incoming.MayPublish(subject)
}

// StoredCopyAccess reports whether this server may send a copy of a message on subject to the streams of the given
// JetStream domain, and whether it may receive such a copy from them. Both are true unless the streams are behind a
// leafnode connection whose permissions deny the subject.
func (a *Account) StoredCopyAccess(domain string, subject []byte) (mayWrite, mayRead bool) {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	isBehindLink := false
	for c := range a.leafnodes {
		if la := c.leafnodeAccess.Load(); la != nil && la.IsWayToStreams && la.Domain == domain {
			isBehindLink = true
			mayWrite, mayRead = mayWrite || c.MaySend(subject), mayRead || la.Incoming.MayPublish(subject)
		}
	}
	return mayWrite || !isBehindLink, mayRead || !isBehindLink
}
