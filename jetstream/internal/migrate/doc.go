// Package migrate turns streams that others have stored into midge streams: those in the files of a
// nats-server, before the server serves any (Import, Startup), and those in backups (Restore).
//
// # Streams of a cluster
//
// A replica migrated from a nats-server cluster is not served by itself: another replica may have more,
// and the stream may have been deleted while its server was offline. It waits, and its server's Regrouper
// reports its position to the meta leader. The leader chooses as soon as it knows
//
//   - the meta state of a majority of the nats-server cluster: the newest one determines which streams
//     exist, and
//   - a majority of the replicas that a stream had: one of them has everything that was committed.
//
// The replica with the newest log bootstraps the stream's group, which gives the other servers new replicas.
// If that one has lost messages, the replica with the most does. A server's old replica is quarantined
// until its new one has everything. A replica that may have more than the chosen one, or whose stream the
// nats-server cluster had deleted, is kept permanently.
package migrate
