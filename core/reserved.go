package core

// This file is on the hot path of message handling.

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// This file is the only place that decides which messages may be published to reserved subjects. Those are the subjects
// on which servers accept requests.
//
// Permissions are checked when a client or leafnode publishes. No permissions apply to the server's own messages,
// although users choose many of their subjects: reply subjects, deliver subjects, and republish and trace
// destinations. So each such message has a PublishIntent. The server that creates the message checks that the PublishIntent allows
// the subject, and checks again after each import. See intent_mark.go for imports on other servers. [P-31] [P-32]

// PublishIntent is the purpose for which a message is published. It determines which reserved subjects the message may be
// published to.
type PublishIntent uint8

// The intents.
const (
	// intentPeer is for messages received from a client or another server.
	intentPeer PublishIntent = iota
	// IntentUserSubject is for messages that this server publishes to a subject that a user may have chosen, such as a reply
	// subject or a consumer's deliver subject.
	IntentUserSubject
	// IntentAPIResponse is for the JetStream API's responses to accounts other than the system account. A user chose
	// their subject, as with IntentUserSubject. They are published in the system account, and are sent only to
	// leafnodes that forward API requests to this server; see SetCarriesJetStreamAPI.
	IntentAPIResponse
	// IntentFlowControl is for the response to a flow control request.
	IntentFlowControl
	// IntentSourcing is for the requests by which a mirror or source manages its consumer.
	IntentSourcing
	// intentRemoteEvent is for server events, such as STATSZ, from a leafnode that this server cannot send JetStream
	// API requests to.
	intentRemoteEvent
	// IntentServer is for requests and events whose subject the server itself has chosen.
	IntentServer
)

// subjectClass classifies a subject by the purpose for which servers reserve it.
type subjectClass uint8

// The subject classes. Their order matters: clients may not publish to classServerEvent or to any later class.
const (
	classOrdinary       subjectClass = iota
	classRequest                     // JetStream API requests, acknowledgements and system requests
	classSourcing                    // JetStream API requests that mirrors and sources send
	classFlowControl                 // flow control responses for consumers and stream backups
	classServerEvent                 // events that servers send each other, and that system users may read
	classServerResponse              // responses to a server's request for the other servers' connection counts
	classReplication                 // Raft messages and requests between servers
)

// allowedClassesByIntent limits where the server may publish its own messages. For each PublishIntent (the reason for
// publishing), it holds a bit set of the allowed classes of reserved subjects.
var allowedClassesByIntent = [...]uint8{
	IntentUserSubject: 1<<classOrdinary | 1<<classServerResponse,
	IntentAPIResponse: 1 << classOrdinary,
	IntentFlowControl: 1<<classOrdinary | 1<<classFlowControl,
	IntentSourcing:    1<<classOrdinary | 1<<classSourcing,
	intentRemoteEvent: 1<<classOrdinary | 1<<classServerEvent,
	IntentServer:      0xff,
}

// ReplicationPrefix begins the subjects of Raft messages and of requests between servers.
const ReplicationPrefix = "$SYS._STREAMS."

const apiPrefix = protocol.StreamPrefix + "API."

// MarkSystem marks the account as the system account.
func (a *Account) MarkSystem() {
	a.isSystem.Store(true)
	a.broker.systemAccount.Store(a)
}

// IsSystem reports whether a is the system account.
func (a *Account) IsSystem() bool { return a.isSystem.Load() }

// mayBeReserved is a quick check of whether s could be a reserved subject. It returns false for nearly all subjects,
// including inboxes.
func mayBeReserved(s []byte) bool {
	return len(s) > len(replyPrefix) && (s[0] == '$' || s[0] == '_' && s[1] != 'I')
}

// TrimAllGatewayPrefixes returns s with all gateway reply prefixes removed. Such a prefix routes a message to one server, which
// then publishes it without the prefix, so subject checks must be applied to the remainder.
func TrimAllGatewayPrefixes(s []byte) []byte {
	for IsGatewayReply(s) {
		s = TrimGatewayPrefix(s)
	}
	return s
}

// classifySubject returns the purpose for which the subject s is reserved in this account, or classOrdinary if it is
// not reserved.
func (a *Account) classifySubject(s []byte) subjectClass {
	s = TrimAllGatewayPrefixes(s)
	if rest, ok := cutPrefix(s, protocol.StreamPrefix); ok {
		return classifyJetStream(rest)
	}
	rest, ok := cutPrefix(s, "$SYS.")
	switch {
	case !ok:
	case subject.HasPrefix(s, ReplicationPrefix):
		return classReplication
	case subject.HasPrefix(rest, "REQ."):
		return classRequest
	case !a.isSystem.Load():
	case subject.HasPrefix(rest, "SERVER."), subject.HasPrefix(rest, "LATENCY.M2."), subject.HasPrefix(s, reportPrefix):
		return classServerEvent
	case subject.HasPrefix(rest, "_INBOX.") && bytes.HasSuffix(rest, []byte(".CONNS")):
		return classServerResponse
	case subject.HasPrefix(rest, "ACCOUNT."), subject.HasPrefix(rest, "DEBUG."): // claims updates and requests for subscriber counts
		return classRequest
	}
	return classOrdinary
}

// classifyJetStream returns the class of a JetStream subject; s is the part after "$JS.".
func classifyJetStream(s []byte) subjectClass {
	switch {
	case subject.HasPrefix(s, "FC."), subject.HasPrefix(s, "SNAPSHOT.ACK."):
		return classFlowControl
	case subject.HasPrefix(s, "ACK."), subject.HasPrefix(s, "SNAPSHOT.RESTORE."):
		return classRequest
	}
	request, ok := cutAPIPrefix(s)
	// $KV and $OBJ subjects under an API prefix are ordinary writes to another domain's buckets.
	if !ok || subject.HasPrefix(request, "$KV.") || subject.HasPrefix(request, "$OBJ.") {
		return classOrdinary
	}
	for _, prefix := range sourcingRequests {
		if subject.HasPrefix(request, prefix) {
			return classSourcing
		}
	}
	return classRequest
}

// cutAPIPrefix removes the prefix "API." or "<domain>.API." from s, which is the part of a subject after "$JS.". It reports
// whether s had such a prefix.
func cutAPIPrefix(s []byte) (request []byte, ok bool) {
	if request, ok = cutPrefix(s, "API."); ok {
		return request, true
	}
	return cutPrefix(s[bytes.IndexByte(s, '.')+1:], "API.")
}

// IsSystemAPI reports whether a is the system account and s is a JetStream API subject of any domain. For such a
// request, the request info header selects the account that the request acts on.
func (a *Account) IsSystemAPI(s []byte) bool {
	if !a.isSystem.Load() {
		return false
	}
	rest, ok := cutPrefix(TrimAllGatewayPrefixes(s), protocol.StreamPrefix)
	if ok {
		_, ok = cutAPIPrefix(rest)
	}
	return ok
}

// importsSystemAPI reports whether a stream import would deliver m to a leafnode's subscription as a JetStream API
// request in the system account. That must be prevented, because the publisher could forge the request info header.
func (p *Publisher) importsSystemAPI(sub *Subscription, m *Msg) bool {
	acc := sub.original.acc
	return acc.isSystem.Load() && acc.IsSystemAPI(p.importedSubject(sub.viaImport, m.Subject))
}

// sourcingRequests are the prefixes of the API requests in classSourcing.
var sourcingRequests = [...]string{"CONSUMER.CREATE.", "CONSUMER.RESET.", "CONSUMER.INFO.", "CONSUMER.DELETE.", "STREAM.INFO."}

// IsServerOnlySubject reports whether only servers may publish to a subject. Clients may not, whatever their
// permissions. [P-32]
func (a *Account) IsServerOnlySubject(subject []byte) bool {
	return a.classifySubject(subject) >= classServerEvent
}

// mayPublishToSubjectClass reports whether m may be published to a subject of the given class.
func (m *Msg) mayPublishToSubjectClass(class subjectClass) bool {
	switch {
	case m.intent != intentPeer:
		return allowedClassesByIntent[m.intent]&(1<<class) != 0
	// Replication messages are accepted only from routes and gateways. Even there, a message with an Origin is refused:
	// it came from a leafnode, and an older server forwarded it.
	case class == classReplication:
		return (m.From.IsRoute() || m.From.IsGateway()) && len(m.Origin) == 0
	case class >= classServerEvent:
		return !m.From.IsClient()
	}
	return true
}

// mayPublishReserved reports whether m may be published to its subject, and counts it as dropped if not.
func (p *Publisher) mayPublishReserved(m *Msg) bool {
	acc := m.Account
	if !m.mayPublishToSubjectClass(acc.classifySubject(m.Subject)) {
		if m.Trace != nil {
			m.Trace.Fail(trace.PublishDenied(string(m.Subject)))
		}
		p.RecordDrop(m, drops.PublishDenied, nil)
		return false
	}
	// A system account user could forge a request info header that names another account, and other servers could not
	// tell it from a header set by an import. So overwrite the header with the user's own account.
	if m.From.IsClient() && m.importedBy == nil && acc.IsSystemAPI(m.Subject) && protocol.HasIdentity(m.Header(), requestInfoHeader) {
		m.SetRequestInfo(`{"acc":` + strconv.Quote(acc.name) + "}")
	}
	return true
}

// privateSubjectPrefix checks whether s is private, meaning that only servers may receive its messages. It returns the prefix
// that makes s private, or "" if s is not private. Replication subjects are private in every account. In the system
// account, JetStream API requests and their responses are private too, because that account carries them on behalf of
// all accounts.
func (a *Account) privateSubjectPrefix(s []byte) string {
	switch {
	case subject.HasPrefix(s, ReplicationPrefix):
		return ReplicationPrefix
	case !a.isSystem.Load():
	case subject.HasPrefix(s, apiPrefix):
		return apiPrefix
	case subject.HasPrefix(s, replyPrefix):
		return replyPrefix
	case IsGatewayReply(s) && subject.HasPrefix(TrimGatewayPrefix(s), replyPrefix):
		return protocol.GatewayReplyPrefix
	}
	return ""
}

// publishToServersOnly delivers m to this server's handlers and to other servers, but not to clients or importing accounts.
// It ignores subscriptions whose subject does not begin with prefix, because a broader one from another server, such as
// ">", belongs to a client. If that server runs an older version, it would deliver m to the client.
func (p *Publisher) publishToServersOnly(m *Msg, prefix string) (delivered bool) {
	dropped, first := p.dropCount, len(p.links)
	for _, sub := range p.match(m.Account, m.Subject).Plain {
		if sub.viaImport != nil || !strings.HasPrefix(sub.subject, prefix) {
			continue
		}
		if c := sub.conn; c != nil && (c.Kind().IsClient() || c.Kind().IsLeafnode() && !leafnodeMayReceivePrivate(sub.subject)) {
			continue
		}
		delivered = p.deliverToPlainSub(sub, m, first) || delivered
	}
	p.addGatewayTargets(m, nil)
	if len(p.links) > first && p.sendToLinks(first, m) {
		delivered = true
	}
	if !delivered && p.dropCount == dropped {
		p.dropNoInterest(m)
	}
	return delivered
}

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

// SetCarriesJetStreamAPI sets whether a leafnode link may carry the JetStream API responses that are meant for accounts other
// than the system account.
func (c *Conn) SetCarriesJetStreamAPI(on bool) { c.forwardsAPI.Store(on) }

// MarkExternalServerEvent marks a server event, such as STATSZ, that came from a leafnode outside this JetStream system. The
// mark keeps receivers from counting the sender as one of their JetStream servers. It travels to other servers with the
// message. Other kinds of message are not marked.
func (m *Msg) MarkExternalServerEvent() {
	if m.intent == intentPeer && m.Account.classifySubject(m.Subject) == classServerEvent {
		m.intent = intentRemoteEvent
	}
}

// IsExternalServerEvent reports whether m is a server event, such as STATSZ, from a leafnode that JetStream API requests cannot
// be sent to. That leafnode may be connected to this server, or to a server that forwarded m.
func (m *Msg) IsExternalServerEvent() bool { return m.intent == intentRemoteEvent }

// mustWithholdFromLink reports whether m must not be sent over the link c even though c has a matching subscription.
// JetStream API responses are withheld from a leafnode that does not forward API requests to this server. Its
// subscription does not show that the response is meant for it: every leafnode of the system account learns a server's
// reply prefix, and could subscribe to it.
func (c *Conn) mustWithholdFromLink(m *Msg) bool {
	return m.intent == IntentAPIResponse && c.Kind().IsLeafnode() && !c.forwardsAPI.Load()
}

// isUnrestrictedSubject reports whether any client or link may publish to s and receive its messages, subject only to
// permissions. That is the case if s is neither reserved nor private to servers.
func (a *Account) isUnrestrictedSubject(s []byte) bool {
	return !mayBeReserved(s) || a.classifySubject(s) == classOrdinary && a.privateSubjectPrefix(s) == ""
}

func cutPrefix(s []byte, prefix string) (rest []byte, ok bool) {
	if !subject.HasPrefix(s, prefix) {
		return s, false
	}
	return s[len(prefix):], true
}
