// Package reserved has the table of the subjects that servers use for their own purposes. A feature lists its subjects
// here, and says who may publish to them and who may receive them. Packages core and access enforce the table without
// knowing the features. [P-31] [P-32]
//
// The table does not depend on the configuration, because a server also forwards the messages of features that it has
// not enabled itself.
package reserved

import "slices"

// Class says who may publish to a subject.
type Class uint8

// The classes. Their order matters: ServerEvent and the later classes are for servers, and State and the later
// classes make up the traffic about an account's state.
const (
	Ordinary         Class = iota // anybody
	Publication                   // users, and a stream's configured output, but no response
	Request                       // users, but no server on a subject that a user chose
	Sourcing                      // like Request, and mirrors and sources too
	FlowControl                   // like Request, and whoever responds to a flow control request
	ServerEvent                   // servers, leafnodes included
	ServerResponse                // servers that respond to a request
	Replication                   // the servers behind routes and gateways
	State                         // a server that stores state for an account's clients, and users without permissions
	StateFlowControl              // like State, and mirrors and sources too
	Announcement                  // a server that stores state, unless it is a nats-server
	StateResponse                 // the JetStream API and the streams of this table, for a server that stores state
)

// Entry describes the subjects that match one pattern.
type Entry struct {
	Pattern string
	Class   Class
	// SystemOnly restricts the entry to the system account. In other accounts the subjects are ordinary.
	SystemOnly bool
	// Private, if not empty, means that only servers receive the messages. It is the prefix with which a server's
	// subscription begins. A broader subscription, such as ">", is a client's, even if another server has announced it.
	Private string
	// PrivateInSystemOnly restricts Private to the system account.
	PrivateInSystemOnly bool
	// Stream names the stream that stores the messages. No other stream receives them.
	Stream string
	// Carries means that the final ">" of Pattern stands for a subject of the account, and that the message is a copy
	// of a message on that subject or becomes one. The permissions for that subject then apply too.
	Carries bool
	// DenyOnly means that only the deny rules apply to the carried subject. A responder's allow list, for example,
	// cannot name the reply subjects of its requesters.
	DenyOnly bool
	// IsLogin marks the requests of an auth callout and their responses. They are private to servers and the callout's
	// users.
	IsLogin bool
	// IsOnlyFromMidge means that the messages are not accepted from a nats-server, which lets its clients send them.
	IsOnlyFromMidge bool
}

// LoginSubject is the subject of the requests to an auth callout service. [ADR-26]
const LoginSubject = "$SYS.REQ.USER.AUTH"

// LoginInboxPrefix begins the reply subjects of this server's login requests. They have the shape of a nats-server's,
// which has a token of 8 characters and one more token after "$SYS._INBOX.". No other inbox has the underscore. It
// tells the responses from those to other requests in the system account.
const LoginInboxPrefix = "$SYS._INBOX._"

// ReplicationPrefix begins the subjects of Raft messages and of requests between JetStream servers.
const ReplicationPrefix = "$SYS._STREAMS."

var table = slices.Concat(routing, system, tracing, jetStream, jetStreamAPI(), mqtt, consumersOf(mqtt))

// routing has the subjects of imports and links. Clients may not publish to those of gateways. [P-20]
var routing = []Entry{
	{Pattern: "_INBOX.>"},
	{Pattern: "_R_.>", Private: "_R_.", PrivateInSystemOnly: true}, // there, the API's responses to all accounts
	{Pattern: "_GR_.>"},
	{Pattern: "$GR.>"},
	{Pattern: "$LDS.>"},
}

// system has the system's requests, which include those of watches, callouts and the test broker, and its events.
var system = []Entry{
	{Pattern: "$SYS.REQ.>", Class: Request},
	{Pattern: LoginSubject, Class: Request, IsLogin: true},
	{Pattern: "$SYS._INBOX.*.*", IsLogin: true},                   // in the system account, only under LoginInboxPrefix
	{Pattern: "$SYS.ACCOUNT.>", Class: Request, SystemOnly: true}, // includes claims updates
	{Pattern: "$SYS.DEBUG.>", Class: Request, SystemOnly: true},
	{Pattern: "$SYS.SERVER.>", Class: ServerEvent, SystemOnly: true},
	{Pattern: "$SYS.LATENCY.M2.>", Class: ServerEvent, SystemOnly: true},
	{Pattern: "$SYS._INBOX.*.CONNS", Class: ServerResponse, SystemOnly: true},
	{Pattern: "$SYS._INBOX.>"},
}

// tracing has the subjects of watches and tracing domains.
var tracing = []Entry{
	// The requests name who has asked for a watch. A leafnode connection may join any account to a system account.
	{Pattern: "$SYS.SERVER.*.WATCH", Class: ServerEvent, IsOnlyFromMidge: true},
	{Pattern: "$SYS.TRACE.REPORT.>", Class: ServerEvent, SystemOnly: true},
	{Pattern: "$SYS.TRACE.WATCH.>"},
	{Pattern: "$SYS.TRACE.SAMPLE"},
	{Pattern: "$SYS.TRACE.LIFE.>"},
}

var jetStream = []Entry{
	{Pattern: ReplicationPrefix + ">", Class: Replication, Private: ReplicationPrefix},
	{Pattern: "$JS.ACK.>", Class: Request},
	{Pattern: "$JS.FC.>", Class: FlowControl},
	{Pattern: "$JS.SNAPSHOT.ACK.>", Class: FlowControl},
	{Pattern: "$JS.SNAPSHOT.RESTORE.>", Class: Request},
	{Pattern: "$JS.EVENT.>"},
	{Pattern: "$JS.FILTER.>"}, // only subscribed to, for the patterns of flows
	{Pattern: "$JS.M.>"},      // deliveries to mirrors
	{Pattern: "$JS.S.>"},      // deliveries to sources
	{Pattern: "$JSC.>"},       // responses to mirrors and sources
	{Pattern: "$NRG.>"},       // the Raft groups of nats-server
	{Pattern: "$KV.>"},
	{Pattern: "$O.>"},
	{Pattern: "$OBJ.>"},
}

// jetStreamAPI returns the entries of the API, without and with a domain. In the system account, the subjects without a
// domain carry the requests of all accounts.
func jetStreamAPI() (entries []Entry) {
	const prefix = "$JS.API."
	for _, e := range []Entry{
		{Pattern: ">", Class: Request},
		{Pattern: "CONSUMER.CREATE.>", Class: Sourcing},
		{Pattern: "CONSUMER.RESET.>", Class: Sourcing},
		{Pattern: "CONSUMER.INFO.>", Class: Sourcing},
		{Pattern: "CONSUMER.DELETE.>", Class: Sourcing},
		{Pattern: "STREAM.INFO.>", Class: Sourcing},
		{Pattern: "$KV.>"}, // writes to another domain's buckets
		{Pattern: "$OBJ.>"},
	} {
		entries = append(entries,
			Entry{Pattern: prefix + e.Pattern, Class: e.Class, Private: prefix, PrivateInSystemOnly: true},
			Entry{Pattern: "$JS.*.API." + e.Pattern, Class: e.Class})
	}
	return entries
}

// consumersOf returns the entries for the acknowledgements and flow control of the consumers of the streams that owners
// name. Each subject has two forms, of which the longer has a domain and an account before the stream. [J-110]
//
// The entries have no private prefix, because they share theirs with all other consumers. The intent of their messages
// keeps them from clients.
func consumersOf(owners []Entry) (entries []Entry) {
	for _, stream := range listStreams(owners) {
		for _, form := range []string{stream, "*.*." + stream} {
			entries = append(entries,
				Entry{Pattern: "$JS.ACK." + form + ".>", Class: State},
				Entry{Pattern: "$JS.FC." + form + ".>", Class: StateFlowControl})
		}
	}
	return entries
}

// mqtt has the subjects of MQTT.
var mqtt = []Entry{
	{Pattern: "$MQTT.pub.>", Class: Publication, Carries: true},
	{Pattern: "$MQTT.reply.*.*.*.*.>", Private: "$MQTT.reply.", Carries: true, DenyOnly: true},
	{Pattern: "$sparkplug.certificates.>", Carries: true, DenyOnly: true},
	{Pattern: "$MQTT.msgs.>", Class: State, Private: "$MQTT.msgs.", Stream: "$MQTT_msgs", Carries: true},
	{Pattern: "$MQTT.rmsgs.>", Class: State, Private: "$MQTT.rmsgs.", Stream: "$MQTT_rmsgs", Carries: true},
	{Pattern: "$MQTT.rmsgs", Class: State, Private: "$MQTT.rmsgs", Stream: "$MQTT_rmsgs"}, // nats-server 2.9
	{Pattern: "$MQTT.sess.>", Class: State, Private: "$MQTT.sess.", Stream: "$MQTT_sess"},
	{Pattern: "$MQTT.qos2.in.>", Class: State, Private: "$MQTT.qos2.in.", Stream: "$MQTT_qos2in"},
	{Pattern: "$MQTT.out.>", Class: State, Private: "$MQTT.out.", Stream: "$MQTT_out"},
	{Pattern: "$MQTT.connect.>", Class: Announcement, Private: "$MQTT.connect."},
	{Pattern: "$MQTT.inbox.>", Class: StateResponse, Private: "$MQTT.inbox."},
	{Pattern: "$MQTT.JSA.>", Class: StateResponse, Private: "$MQTT.JSA."}, // the inboxes of nats-server
	{Pattern: "$MQTT.sub.>", Class: StateResponse, Private: "$MQTT.sub."},
	{Pattern: "$MQTT.deliver.>", Class: StateResponse, Private: "$MQTT.deliver."},
}
