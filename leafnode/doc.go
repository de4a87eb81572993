// Package leafnode connects a server to an account of another server. A spoke dials a hub, the two perform a
// handshake, and from then on they exchange their interest and forward messages. [leafnode.md]
//
// The package is a part of the server, and its API may change. Programs that embed a server use package server.
//
// A [Manager] listens for spokes and dials the configured hubs. A [Conn] implements the leafnode protocol on one
// connection. Each Conn keeps its own count of the interest that it has sent, because whether a subscription is
// announced on a connection depends on where the subscription comes from.
//
// Lock order: an account's interest lock, then Manager.mu, then a connection's outbound lock.
package leafnode
