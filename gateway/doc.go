// Package gateway connects clusters to each other. Every server dials one connection to each other cluster, on which
// it sends messages. It also accepts any number of connections, on which it receives messages and announces the
// interest of its whole cluster.
//
// The package is a part of the server, and its API may change. Programs that embed a server use package server.
//
// A [Manager] listens for connections, and dials the clusters that are configured or that other servers announce. A
// [Conn] is one connection, either outbound (dialed by this server) or inbound; unlike on a route, the two ends have
// different roles. A message received from a gateway stays in the cluster. The exception is a response, which is routed
// back to the requester's server by a prefix of its subject (a "mapped reply subject").
//
// Every account is in interest-only mode from the start, as on every nats-server since 2.9: a cluster is sent only
// the messages that it has announced interest in. [gateway.md 5]
package gateway
