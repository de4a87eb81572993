package core

// Hot path.

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// This file alone decides which messages reach the subjects on which servers take requests.
//
// Permissions are checked where a client or leafnode publishes. The server's own messages have
// none, and users choose many of their subjects: replies, deliver subjects, republish and trace
// destinations. The server that creates such a message stops it, and again after each import; see
// intent_mark.go for imports on other servers. [P-31] [P-32]

// Intent is why a message is published. It limits the reserved subjects that the message reaches.
type Intent uint8

// The intents.
const (
	// intentPeer is for what a client or another server has sent.
	intentPeer Intent = iota
	// IntentOutput is for this server's messages to a subject that a user may have chosen.
	IntentOutput
	// IntentAPIResponse is IntentOutput for the JetStream API's responses to accounts other than the
	// system account. They travel in the system account, but only to leafnodes that relay the API.
	IntentAPIResponse
	// IntentFlowControl is for the response to a flow control request.
	IntentFlowControl
	// IntentSourcing is for the requests by which a mirror or source manages its consumer.
	IntentSourcing
	// intentRemoteEvent is for the events of a server that cannot get this server's API requests.
	intentRemoteEvent
	// IntentServer is for requests and events whose subject the server itself has chosen.
	IntentServer
)

// subjectClass is what servers use a subject for.
type subjectClass uint8

// The classes. From classServerEvent on, no client may publish.
const (
	classOrdinary       subjectClass = iota
	classRequest                     // JetStream API requests, acknowledgements and system requests
	classSourcing                    // the API requests that mirrors and sources need
	classFlowControl                 // responses to the flow control of consumers and snapshots
	classServerEvent                 // events that servers send each other, and that system users may read
	classServerResponse              // the connection counts that a server has asked the others for
	classReplication                 // Raft messages and requests between servers
)

// ownReach lists the classes that this server's own messages reach, one bit each.
var ownReach = [...]uint8{
	IntentOutput:      1<<classOrdinary | 1<<classServerResponse,
	IntentAPIResponse: 1 << classOrdinary,
	IntentFlowControl: 1<<classOrdinary | 1<<classFlowControl,
	IntentSourcing:    1<<classOrdinary | 1<<classSourcing,
	intentRemoteEvent: 1<<classOrdinary | 1<<classServerEvent,
	IntentServer:      0xff,
}

// ReplicationPrefix begins the subjects of Raft messages and of requests between servers.
const ReplicationPrefix = "$SYS._STREAMS."

const apiPrefix = protocol.StreamPrefix + "API."

// MarkSystem makes a the system account.
func (a *Account) MarkSystem() { a.system.Store(true) }

// IsSystem reports whether a is the system account.
func (a *Account) IsSystem() bool { return a.system.Load() }

// mayBeReserved is a quick test that nearly all subjects fail, inboxes included.
func mayBeReserved(s []byte) bool {
	return len(s) > len(replyPrefix) && (s[0] == '$' || s[0] == '_' && s[1] != 'I')
}

// FinalSubject returns a subject without the reply prefixes of gateways. The server that such a
// prefix names publishes the message without it, so every check applies to what follows.
func FinalSubject(s []byte) []byte {
	for IsGatewayReply(s) {
		s = PlainReply(s)
	}
	return s
}

// classify returns the class of a subject in the account.
func (a *Account) classify(s []byte) subjectClass {
	s = FinalSubject(s)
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
	case !a.system.Load():
	case subject.HasPrefix(rest, "SERVER."), subject.HasPrefix(rest, "LATENCY.M2."):
		return classServerEvent
	case subject.HasPrefix(rest, "_INBOX.") && bytes.HasSuffix(rest, []byte(".CONNS")):
		return classServerResponse
	case subject.HasPrefix(rest, "ACCOUNT."), subject.HasPrefix(rest, "DEBUG."): // claims updates, and counts of subscribers
		return classRequest
	}
	return classOrdinary
}

// classifyJetStream returns the class of a subject by what follows "$JS.".
func classifyJetStream(s []byte) subjectClass {
	switch {
	case subject.HasPrefix(s, "FC."), subject.HasPrefix(s, "SNAPSHOT.ACK."):
		return classFlowControl
	case subject.HasPrefix(s, "ACK."), subject.HasPrefix(s, "SNAPSHOT.RESTORE."):
		return classRequest
	}
	request, ok := cutAPI(s)
	if !ok || subject.HasPrefix(request, "$KV.") || subject.HasPrefix(request, "$OBJ.") { // writes to another domain's buckets
		return classOrdinary
	}
	for _, prefix := range sourcingRequests {
		if subject.HasPrefix(request, prefix) {
			return classSourcing
		}
	}
	return classRequest
}

// cutAPI cuts "API." or "<domain>.API." from what follows "$JS.".
func cutAPI(s []byte) (request []byte, ok bool) {
	if request, ok = cutPrefix(s, "API."); ok {
		return request, true
	}
	return cutPrefix(s[bytes.IndexByte(s, '.')+1:], "API.")
}

// IsSystemAPI reports whether a is the system account and a subject belongs to the JetStream API of
// any domain. The request info of such a message selects the account that the request acts on.
func (a *Account) IsSystemAPI(s []byte) bool {
	if !a.system.Load() {
		return false
	}
	rest, ok := cutPrefix(FinalSubject(s), protocol.StreamPrefix)
	if ok {
		_, ok = cutAPI(rest)
	}
	return ok
}

// importsSystemAPI reports whether a stream import would give m to a leafnode's subscription as an
// API request of the system account, with whatever request info its publisher chose.
func (p *Publisher) importsSystemAPI(sub *Subscription, m *Msg) bool {
	acc := sub.original.acc
	return acc.system.Load() && acc.IsSystemAPI(p.localSubject(sub.imported, m.Subject))
}

// sourcingRequests are the prefixes of the API requests in classSourcing.
var sourcingRequests = [...]string{"CONSUMER.CREATE.", "CONSUMER.RESET.", "CONSUMER.INFO.", "CONSUMER.DELETE.", "STREAM.INFO."}

// ForServersOnly reports whether no client may publish to a subject, whatever its permissions.
// [P-32]
func (a *Account) ForServersOnly(subject []byte) bool {
	return a.classify(subject) >= classServerEvent
}

// mayReachClass reports whether m may be published to a subject of a class.
func (m *Msg) mayReachClass(class subjectClass) bool {
	switch {
	case m.intent != intentPeer:
		return ownReach[m.intent]&(1<<class) != 0
	case class == classReplication: // an origin means that an older server forwards it for a leafnode
		return (m.From.IsRoute() || m.From.IsGateway()) && len(m.Origin) == 0
	case class >= classServerEvent:
		return !m.From.IsClient()
	}
	return true
}

// admitReserved reports whether m may be published to its subject, and counts it as dropped if not.
func (p *Publisher) admitReserved(m *Msg) bool {
	acc := m.Account
	if !m.mayReachClass(acc.classify(m.Subject)) {
		if m.Trace != nil {
			m.Trace.Fail(trace.PublishDenied(string(m.Subject)))
		}
		p.Drop(m, drops.PublishDenied, nil)
		return false
	}
	// Behind a link, a system user's claim to ask for another account would look like an import's.
	if m.From.IsClient() && m.importedBy == nil && acc.IsSystemAPI(m.Subject) && protocol.HasIdentity(m.Header(), requestInfo) {
		m.SetRequestInfo(`{"acc":` + strconv.Quote(acc.name) + "}")
	}
	return true
}

// privatePrefix returns the prefix that makes a subject private to servers, "" if none does.
// Besides replication, the system account carries all accounts' API requests and their responses.
func (a *Account) privatePrefix(s []byte) string {
	switch {
	case subject.HasPrefix(s, ReplicationPrefix):
		return ReplicationPrefix
	case !a.system.Load():
	case subject.HasPrefix(s, apiPrefix):
		return apiPrefix
	case subject.HasPrefix(s, replyPrefix):
		return replyPrefix
	case IsGatewayReply(s) && subject.HasPrefix(PlainReply(s), replyPrefix):
		return protocol.GatewayReplyPrefix
	}
	return ""
}

// publishPrivate delivers m to this server's handlers and to other servers, but to no client and no importing
// account. Interest that does not name the prefix stands for some client's wildcard, and is skipped too: the
// server that has this client may be an older one.
func (p *Publisher) publishPrivate(m *Msg, prefix string) (delivered bool) {
	dropped, first := p.dropped, len(p.links)
	for _, sub := range p.match(m.Account, m.Subject).Plain {
		if sub.imported != nil || !strings.HasPrefix(sub.subject, prefix) {
			continue
		}
		if c := sub.conn; c != nil && (c.Kind().IsClient() || c.Kind().IsLeafnode() && !leafnodeMayHear(sub.subject)) {
			continue
		}
		delivered = p.offerPlain(sub, m, first) || delivered
	}
	p.addGatewayTargets(m, nil)
	if len(p.links) > first && p.sendToLinks(first, m) {
		delivered = true
	}
	if !delivered && p.dropped == dropped {
		p.dropUnwanted(m)
	}
	return delivered
}

// leafnodeMayHear reports whether a leafnode gets the private messages that it has subscribed to.
// One that extends the JetStream domain serves the API, and any gets the responses to its own
// imports, whose subjects have its token. None takes part in replication.
func leafnodeMayHear(pattern string) bool {
	if rest, ok := strings.CutPrefix(pattern, replyPrefix); ok {
		return rest[0] != '*' && rest[0] != '>'
	}
	return !strings.HasPrefix(pattern, ReplicationPrefix)
}

// SetRelaysAPI sets whether a leafnode link carries the JetStream API's responses to other accounts.
func (c *Conn) SetRelaysAPI(relays bool) { c.relaysAPI.Store(relays) }

// MarkRemoteEvent records that m, if it is a server's event, came by a link that does not carry
// this server's API requests. The mark travels on with the message.
func (m *Msg) MarkRemoteEvent() {
	if m.intent == intentPeer && m.Account.classify(m.Subject) == classServerEvent {
		m.intent = intentRemoteEvent
	}
}

// IsRemoteEvent reports whether this server or one before it has called MarkRemoteEvent on m.
func (m *Msg) IsRemoteEvent() bool { return m.intent == intentRemoteEvent }

// withholds reports whether m is kept from a link whatever its interest. Reply prefixes are
// announced to every leafnode of the system account, so any of them can subscribe to a server's.
func (c *Conn) withholds(m *Msg) bool {
	return m.intent == IntentAPIResponse && c.Kind().IsLeafnode() && !c.relaysAPI.Load()
}

// isPlain reports whether messages of clients and links on a subject need none of these checks.
func (a *Account) isPlain(s []byte) bool {
	return !mayBeReserved(s) || a.classify(s) == classOrdinary && a.privatePrefix(s) == ""
}

func cutPrefix(s []byte, prefix string) (rest []byte, ok bool) {
	if !subject.HasPrefix(s, prefix) {
		return s, false
	}
	return s[len(prefix):], true
}
