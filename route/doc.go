// Package route joins servers into a cluster, a full mesh. Both ends of a route announce their
// interest, and send the messages that the other is interested in. One hop is always enough, so a
// message from a route is never sent to another.
//
// It is a part of the server, and its names may change: programs embed package server.
//
// A [Manager] listens, and dials both the configured routes and those learned by gossip. A [Conn]
// is the protocol's half of one connection; after the handshake both ends behave alike.
//
// Two servers share a pool of connections, over which accounts are spread by the hash of their
// names, and one more for each dedicated account. A server without a pool gets one connection for
// everything. A [peer] holds them.
package route
