// Package leafnode joins whole servers to an account of another one: a spoke dials a
// hub, both introduce themselves, and from then on they exchange their interest and
// forward messages. [leafnode.md]
//
// It is a part of the server, and its names may change: programs embed package server.
//
// A [Manager] listens for spokes and dials the configured hubs. A [Conn] is the protocol's half of
// one connection. Each has its own tally of the interest sent, because what it is sent depends on
// who holds the interest.
//
// Lock order: an account's interest lock, then Manager.mu, then a connection's
// outbound lock.
package leafnode
