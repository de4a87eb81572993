// Package gateway joins clusters. Every server dials one connection to each other cluster, on which
// it sends messages. It accepts any number of connections, on which it receives messages and
// announces the interest of its whole cluster.
//
// It is a part of the server, and its names may change: programs embed package server.
//
// A [Manager] listens, and dials the clusters that are configured or announced by others. A [Conn] is one
// connection, [Conn.Outbound] or inbound: unlike on routes, the two ends differ. A message from a gateway
// stays in the cluster, except for responses, which follow their mapped reply subject back to the requester's
// server.
//
// Every account is interest-only from the start, as on all servers since 2.9: a cluster is sent
// only what it has announced interest in. [gateway.md 5]
package gateway
