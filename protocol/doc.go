// Package protocol implements the text protocol that clients, routes, gateways and leafnodes speak: parsing
// operations, writing control lines, header blocks, INFO and CONNECT, and the errors with their exact wire texts. A
// link is a connection between servers: a route, a gateway or a leafnode connection.
//
// The package covers only the grammar. It has no notion of connections, accounts or subscriptions, does no I/O,
// starts no goroutine and never logs. It checks only what can be decided from the input bytes and the fields of
// Parser. Subjects are not validated here.
//
// # Reading
//
// Parser.Next parses the unread bytes of a connection. It buffers nothing between calls, so the read loop owns the
// only copy of partial input:
//
//	buffer:  | PUB a 5 CRLF hello CRLF | PUB b 1000 CRLF the first by | free
//	           consumed: n bytes         OpNone: n more bytes needed
//
// The operations are listed below, with [optional] and <named> parts. Verbs are case-insensitive, arguments are
// separated by one or more spaces or tabs, and lines end in CRLF or LF [client.md 1.3]:
//
//	CONNECT <json>                             client, links
//	INFO <json>                                client, links
//	PUB <subject> [reply] <#bytes>             client; payload and CRLF follow
//	HPUB <subject> [reply] <#hdr> <#total>     client; header block, payload and CRLF follow
//	SUB <subject> [queue] <sid>                client
//	UNSUB <sid> [max]                          client
//	PING, PONG, +OK, -ERR <text>               client, links
//
// Links also have the following operations, where ... stands for <subject> [reply], or <subject> | <queue>..., or
// <subject> + <reply> <queue>... [route.md 11, leafnode.md 1]:
//
//	RMSG <account> ... <#bytes>                route, gateway: OpMsg
//	HMSG <account> ... <#hdr> <#total>         route, gateway: OpHMsg
//	LMSG <origin> <account> ... <#hdr> <#total>            route: OpHMsg
//	LMSG ... <#bytes>, HMSG ... <#hdr> <#total>            leafnode: OpMsg, OpHMsg
//	RS+ <account> <subject> [<queue> <weight>]             route, gateway: OpSubscribe
//	RS- <account> <subject> [queue]                        route, gateway: OpUnsubscribe
//	LS+ <origin> <account> <subject> [<queue> <weight>]    route: OpSubscribe
//	LS- [origin] <account> <subject> [queue]               route: OpUnsubscribe
//	LS+ <subject> [<queue> <weight>]                       leafnode: OpSubscribe
//	LS- <subject> [queue]                                  leafnode: OpUnsubscribe
//	A+ <account>, A- <account>                             route, gateway
//
// A route dedicated to one account leaves <account> out.
//
// # Ownership
//
// A Parser belongs to one read loop. Its results point into the buffer that was passed to Next and are valid until
// the next call, so a caller that needs them longer must copy them. The Append functions append to dst and retain
// none of their arguments. Parsing and writing a message does not allocate.
package protocol
