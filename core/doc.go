// Package core implements Core NATS: accounts, subscriptions, interest, message delivery and the outbound queue of
// each connection.
//
// Its API is not stable. Programs that embed midge use package server instead.
//
// It contains no protocol handshake, configuration, JSON or HTTP. Each protocol (client, mqtt, route, gateway, leafnode) is
// a package that imports core and implements [Peer]. The interfaces that core needs other packages to implement are
// declared in seams.go.
//
// # Terms
//
//	account       an isolated subject space
//	interest      the subscriptions of an account, including those that links announce
//	link          a connection to another server: a route, gateway or leafnode
//	publisher     a producer of messages: a read loop, a stream, the system client
//	frame         a slot of a publisher's message stack, holding one Msg; an import pushes another
//	batch         the operations of one read from a socket; their output is flushed together
//	grant         the result of authentication: a connection's account, permissions and limits
//	audience      the kinds of connection that may receive a message, given the kind that sent it
//
// # Ownership
//
// A [Publisher] belongs to exactly one goroutine and has no lock. An [Outbound] is shared by all publishers that
// deliver to its connection and has its own mutex, under which no other lock is acquired and no I/O is done. A [Msg]
// lives in its publisher's frame. Its slices point into the read buffer and are valid until the frame is popped, so
// code that keeps a message must copy it.
//
// # Lock order
//
//	Broker.mu -> Account.interestMu -> sublist's lock
//	Conn.mu   -> Account.interestMu
//	Outbound.mu is last: no other lock is acquired under it.
//
// A goroutine never holds two interestMu or two Conn.mu at once, and never takes a Conn.mu while it holds an
// interestMu. Methods that must be called with a lock held have names that end in Locked.
package core
