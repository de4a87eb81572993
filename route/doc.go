// Package route connects servers into a cluster, which is a full mesh. Each end of a route announces its interest,
// and sends the messages that the other end is interested in. Every server is one hop away, so a message received
// from a route is never sent to another route.
//
// The package is a part of the server, and its API may change. Programs that embed a server use package server.
//
// A [Manager] listens for connections, and dials both the configured routes and those learned by gossip. A [Conn]
// implements the route protocol on one connection; after the handshake both ends behave alike.
//
// Two servers share a pool of connections, over which accounts are spread by the hash of their names. They have one
// more connection for each dedicated account. If either server has pooling turned off, a single connection carries
// everything. A [peer] holds all connections to one server.
package route
