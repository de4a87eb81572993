package protocol

// Op is one operation of a NATS protocol, as read by Parser.Next.
type Op uint8

// The operations. The Dialect determines which of them a peer may send. Several verbs can stand for the same
// operation: on leafnode links, for example, LS+, SUB and RS+ are all OpSubscribe. [client.md 1.3, route.md 11,
// leafnode.md 1]
const (
	// OpNone means that more bytes are needed.
	OpNone Op = iota

	OpConnect
	OpInfo
	OpPub
	OpHPub
	OpSub   // a client's SUB; links use OpSubscribe
	OpUnsub // a client's UNSUB; links use OpUnsubscribe
	OpPing
	OpPong
	OpOK
	OpErr

	// OpMsg is a message on a link whose control line has no header size (RMSG, or LMSG on a leafnode link).
	OpMsg
	// OpHMsg is a message on a link whose control line has a header size (HMSG, or LMSG on a route, where the header
	// size may be zero).
	OpHMsg
	// OpSubscribe announces interest (RS+, LS+).
	OpSubscribe
	// OpUnsubscribe withdraws interest (RS-, LS-).
	OpUnsubscribe
	// OpAccountSub announces interest in an account, and so cancels an earlier OpAccountUnsub (A+).
	OpAccountSub
	// OpAccountUnsub announces that the sender has no interest in any subject of an account (A-).
	OpAccountUnsub
)

var opNames = [...]string{
	OpNone: "NONE", OpConnect: "CONNECT", OpInfo: "INFO", OpPub: "PUB", OpHPub: "HPUB", OpSub: "SUB",
	OpUnsub: "UNSUB", OpPing: "PING", OpPong: "PONG", OpOK: "+OK", OpErr: "-ERR", OpMsg: "MSG", OpHMsg: "HMSG",
	OpSubscribe: "S+", OpUnsubscribe: "S-", OpAccountSub: "A+", OpAccountUnsub: "A-",
}

// String returns the operation's verb on the wire. For a link operation with several verbs it returns their common
// suffix, such as "S+" for RS+ and LS+.
func (o Op) String() string {
	if int(o) < len(opNames) {
		return opNames[o]
	}
	return "UNKNOWN"
}

// Dialect is the set of operations that a peer may send, and the layout of their
// arguments.
type Dialect uint8

// The dialects, one per kind of port. The zero value is the client protocol.
const (
	Client  Dialect = iota // client connections [client.md 1.3]
	Route                  // routes [route.md 11]
	Gateway                // gateway links; like Route, but without the leafnode verbs [gateway.md 1]
	Leaf                   // leafnode links [leafnode.md 1]
)

var dialectNames = [...]string{Client: "client", Route: "route", Gateway: "gateway", Leaf: "leafnode"}

// String returns the dialect's name for messages that people read, such as "leafnode".
func (d Dialect) String() string {
	if int(d) < len(dialectNames) {
		return dialectNames[d]
	}
	return "unknown"
}
