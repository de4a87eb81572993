package core

// This file enforces the table of package reserved: it decides which messages may be published to a reserved subject,
// and who receives them. It is on the hot path of message handling. [P-31] [P-32]

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// ReplicationPrefix begins the subjects of Raft messages and of requests between servers.
const ReplicationPrefix = reserved.ReplicationPrefix

const apiPrefix = protocol.StreamPrefix + "API."

// MarkSystem marks the account as the system account.
func (a *Account) MarkSystem() {
	a.isSystem.Store(true)
	a.broker.systemAccount.Store(a)
}

// SystemAccount returns the system account, or nil if there is none.
func (b *Broker) SystemAccount() *Account { return b.systemAccount.Load() }

// IsSystem reports whether a is the system account.
func (a *Account) IsSystem() bool { return a.isSystem.Load() }

// TrimAllGatewayPrefixes returns s with all gateway reply prefixes removed. Such a prefix routes a message to one
// server, which then publishes it without the prefix, so subject checks must be applied to the remainder.
func TrimAllGatewayPrefixes(s []byte) []byte {
	for IsGatewayReply(s) {
		s = TrimGatewayPrefix(s)
	}
	return s
}

// lookupReserved returns the table's entry for the subject s in this account.
func (a *Account) lookupReserved(s []byte) *reserved.Entry {
	return reserved.Lookup(TrimAllGatewayPrefixes(s), a.isSystem.Load())
}

func (a *Account) classifySubject(s []byte) reserved.Class { return a.lookupReserved(s).Class }

// IsStateSubject reports whether s belongs to the traffic by which servers keep state for an account's clients.
func IsStateSubject(s []byte) bool {
	return reserved.MayBeListed(s) && reserved.Lookup(TrimAllGatewayPrefixes(s), false).Class >= reserved.State
}

// isPublicationSubject reports whether a message on s asks a server to publish it on another subject. Such a subject is
// no reply subject, because the response would be published and stored with the responder's permissions.
func isPublicationSubject(s []byte) bool {
	return reserved.MayBeListed(s) && reserved.Lookup(TrimAllGatewayPrefixes(s), false).Class == reserved.Publication
}

// IsSystemAPI reports whether a is the system account and s is a JetStream API subject of any domain. For such a
// request, the request info header selects the account that the request acts on.
func (a *Account) IsSystemAPI(s []byte) bool {
	if !a.isSystem.Load() {
		return false
	}
	rest, ok := cutPrefix(TrimAllGatewayPrefixes(s), protocol.StreamPrefix)
	afterDomain := rest[bytes.IndexByte(rest, '.')+1:]
	return ok && (subject.HasPrefix(rest, "API.") || subject.HasPrefix(afterDomain, "API."))
}

// importsServerTraffic reports whether a stream import would deliver m to a leafnode on a subject that is reserved
// for servers. The leafnode would take m for a server's message. In an API request of the system account, for
// example, the publisher could forge the request info header.
func (p *Publisher) importsServerTraffic(sub *Subscription, m *Msg) bool {
	local := p.importedSubject(sub.viaImport, m.Subject)
	return sub.original.acc.IsSystemAPI(local) || IsStateSubject(local) || sub.original.acc.isLogin(local)
}

// IsServerOnlySubject reports whether only servers may publish to a subject. Clients may not, whatever their
// permissions. The responses of an auth callout count too, although its users may send them. [P-32]
func (a *Account) IsServerOnlySubject(subject []byte) bool {
	e := a.lookupReserved(subject)
	return e.Class >= reserved.ServerEvent || (e.IsLogin && a.hasCallout())
}

// mayPublishToSubjectClass reports whether m may be published to a subject of the given class.
func (m *Msg) mayPublishToSubjectClass(class reserved.Class) bool {
	switch {
	case class >= reserved.State && m.importedBy != nil:
		return class == reserved.StateFlowControl && m.intent == IntentFlowControl // of a mirror in another account
	case m.intent != intentPeer:
		return allowedClassesByIntent[m.intent]&(1<<class) != 0
	case class >= reserved.State:
		return false
	// Replication messages are accepted only from routes and gateways. Even there, a message with an Origin is refused:
	// it came from a leafnode, and an older server forwarded it.
	case class == reserved.Replication:
		return (m.From.IsRoute() || m.From.IsGateway()) && len(m.Origin) == 0
	case class >= reserved.ServerEvent:
		return !m.From.IsClient()
	}
	return true
}

// admitReserved reports whether m may be published to its subject, whose entry is e, and counts it as dropped if
// not.
func (p *Publisher) admitReserved(m *Msg, e *reserved.Entry) bool {
	acc := m.Account
	if e.Class >= reserved.State && m.From.IsLink() && m == &p.frames[0] {
		p.conn.inferStateIntent(m, e.Class)
	}
	if e.Class == reserved.Publication && m.From.IsLink() && p.conn != nil {
		p.conn.inferConfiguredIntent(m)
	}
	// The API responds to the system account without an import. No user's stream could abuse that, because the account
	// has none.
	if e.Class == reserved.StateResponse && m.intent == IntentUserSubject && acc.IsSystem() {
		m.intent = intentStateResponse
	}
	mayBeForged := e.IsOnlyFromMidge && m.From.IsLink() && p.conn != nil && !p.conn.PeerIsMidge()
	if !m.mayPublishToSubjectClass(e.Class) || mayBeForged || (e.IsLogin && !p.mayPublishLogin(m)) {
		if m.Trace != nil {
			m.Trace.Fail(trace.PublishDenied(string(m.Subject)))
		}
		p.RecordDrop(m, drops.PublishDenied, nil)
		return false
	}
	// A system account user could forge a request info header that names another account, and other servers could not
	// tell it from a header set by an import. So overwrite the header with the user's own account.
	isDirectFromClient := m.From.IsClient() && m.importedBy == nil
	if isDirectFromClient && acc.IsSystemAPI(m.Subject) && protocol.HasIdentity(m.Header(), requestInfoHeader) {
		m.SetRequestInfo(`{"acc":` + strconv.Quote(acc.name) + "}")
	}
	return true
}

// privatePrefix checks whether only servers may receive m, whose subject has the entry e. It returns the part of the
// subject with which their subscriptions begin, or nil if clients may receive m too.
func (m *Msg) privatePrefix(e *reserved.Entry) []byte {
	switch prefix := e.PrivatePrefix(m.Account.isSystem.Load()); {
	case e.IsLogin:
		return loginPrefix(m.Subject)
	case prefix != "" && !IsGatewayReply(m.Subject):
		return m.Subject[:len(prefix)]
	case m.isOnlyForImport, prefix != "", m.intent == IntentState:
		return m.Subject[:bytes.IndexByte(m.Subject, '.')+1]
	}
	return nil
}

// ServerInterestPrefix returns the prefix that a subscription of another cluster needs in order to receive m, or nil if
// any matching subscription will do. [P-32]
func (m *Msg) ServerInterestPrefix() []byte {
	if !m.intent.isAboutState() && !m.isOnlyForImport && !m.Account.IsSystem() && !m.Account.isLogin(m.Subject) {
		return nil
	}
	return m.lookupPrivatePrefix()
}

func (m *Msg) lookupPrivatePrefix() []byte {
	return m.privatePrefix(m.Account.lookupReserved(m.Subject))
}

// isServersSubscription reports whether sub may receive a message that is meant for servers only; see
// Msg.privatePrefix. A broader subscription from another server, such as ">", belongs to a client. If that server runs
// an older version, it would deliver the message to the client.
func isServersSubscription(sub *Subscription, prefix []byte) bool {
	if sub.viaImport != nil || len(sub.subject) < len(prefix) || sub.subject[:len(prefix)] != string(prefix) {
		return false
	}
	switch c := sub.conn; {
	case c == nil:
		return !sub.servesUsers || sub.IsServiceImport() // an import leads to the API, but a stream to its readers
	case c.Kind().IsLeafnode():
		return leafnodeMayReceivePrivate(sub.subject)
	default:
		return !c.Kind().IsClient()
	}
}

// privateReceivers selects the subscriptions that may receive a message which is meant for servers only.
type privateReceivers struct {
	prefix    []byte // see Msg.privatePrefix
	isLogin   bool   // the message is login traffic, which is for a callout's users too
	authUsers authUsers
}

// selectPrivateReceivers returns the receivers of m, whose subject has the entry e and the private prefix.
func (p *Publisher) selectPrivateReceivers(m *Msg, e *reserved.Entry, prefix []byte) privateReceivers {
	if !e.IsLogin {
		return privateReceivers{prefix: prefix}
	}
	return privateReceivers{prefix: prefix, isLogin: true, authUsers: p.authUsersFor(m)}
}

func (r *privateReceivers) includes(sub *Subscription) bool {
	if r.isLogin {
		return mayReceiveLogin(sub, r.prefix, r.authUsers)
	}
	return isServersSubscription(sub, r.prefix)
}

func (r *privateReceivers) excludes(sub *Subscription) bool { return !r.includes(sub) }

// publishToServersOnly delivers m to this server's handlers and to other servers, but not to importing accounts. The
// only clients that it delivers to are those that may receive login traffic.
func (p *Publisher) publishToServersOnly(m *Msg, e *reserved.Entry, prefix []byte) (delivered bool) {
	receivers := p.selectPrivateReceivers(m, e, prefix)
	dropped := p.dropCount
	first := len(p.links)
	served := len(p.servedQueues)
	r := p.Match(m.Account, m.Subject)
	for _, sub := range r.Plain {
		if receivers.includes(sub) && p.deliverToPlainSub(sub, m, first) {
			delivered = true
		}
	}
	if len(r.Queues) > 0 && p.publishToQueueGroups(withoutMembers(r.Queues, receivers.excludes), m, first) {
		delivered = true
	}
	p.addGatewayTargets(m, p.servedQueues[served:])
	isGuardedRequest := receivers.authUsers != "" && isLoginRequest(m.Subject)
	if isGuardedRequest {
		nameAuthUsers(p.links[first:], receivers.authUsers)
	}
	if len(p.links) > first && p.sendToLinks(first, m) {
		delivered = true
		if m.intent == IntentState && p.MayThrottle(m) {
			p.throttleForwarded(m)
		}
	}
	p.servedQueues = p.servedQueues[:served]
	if len(p.exhaustedSubs) > 0 {
		p.removeExhaustedSubs()
	}
	if !delivered && isGuardedRequest {
		p.warnOfExcludedSubscriber(m, &receivers)
	}
	if !delivered && p.dropCount == dropped {
		p.dropNoInterest(m)
	}
	return delivered
}

// withoutMembers returns the queue groups without the excluded members. It copies the groups only if there is such a
// member.
func withoutMembers(groups []sublist.Group[*Subscription], isExcluded func(*Subscription) bool) []sublist.Group[*Subscription] {
	if !slices.ContainsFunc(groups, func(g sublist.Group[*Subscription]) bool { return slices.ContainsFunc(g.Members, isExcluded) }) {
		return groups
	}
	var kept []sublist.Group[*Subscription]
	for _, g := range groups {
		g.Members = slices.DeleteFunc(slices.Clone(g.Members), isExcluded)
		if len(g.Members) > 0 {
			kept = append(kept, g)
		}
	}
	return kept
}

// isPrivatePattern reports whether all subjects that match pattern are private in every account.
func isPrivatePattern(pattern string) bool {
	if !reserved.MayBeListed(pattern) {
		return false
	}
	for e := range reserved.All() {
		prefix := e.PrivatePrefix(false)
		if pattern == e.Pattern && prefix != "" {
			return true
		}
		if strings.HasSuffix(prefix, ".") && strings.HasPrefix(pattern, prefix) {
			return true
		}
	}
	return false
}

// isInert reports whether s is a user's subscription to private subjects, or an import of or into such subjects. It
// could receive nothing, so it stays out of the account's index. Other servers and consumers would take it for a
// server's.
func (s *Subscription) isInert() bool {
	if s.original != nil && isPrivatePattern(s.original.subject) {
		return true
	}
	if s.original != nil && (s.original.subject == reserved.LoginSubject || s.viaImport.Local == reserved.LoginSubject) {
		return true // the exporter's users could forge login requests
	}
	isUsers := s.servesUsers || s.original != nil || (s.conn != nil && s.conn.Kind().IsClient())
	return isUsers && isPrivatePattern(s.subject)
}

// isUnrestrictedSubject reports whether any client or link may publish to s and receive its messages, subject only to
// permissions. That is the case if s is neither reserved nor private to servers.
func (a *Account) isUnrestrictedSubject(s []byte) bool {
	if !reserved.MayBeListed(s) {
		return true
	}
	e := a.lookupReserved(s)
	return e.Class <= reserved.Publication && e.PrivatePrefix(a.isSystem.Load()) == "" && !e.IsLogin
}

func cutPrefix(s []byte, prefix string) (rest []byte, ok bool) {
	if !subject.HasPrefix(s, prefix) {
		return s, false
	}
	return s[len(prefix):], true
}
