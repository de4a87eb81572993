// Package migrate converts streams that were stored elsewhere into midge streams. Import and StartupMigrator convert
// the files of a nats-server, before midge serves any stream. Restore converts a backup. The nats-server stream is
// called the original, and the midge stream made from it is called the copy.
//
// # Streams of a cluster
//
// A replica migrated from a nats-server cluster is not served right away: another replica may have more messages, and
// the stream may have been deleted while this server was offline. The replica waits, and its server's ClusterMigrator
// reports its log position to the meta leader. The leader chooses a replica as soon as it has both:
//
//   - the meta state from a majority of the nats-server cluster's servers. The newest state determines which streams
//     exist.
//   - the log positions of a majority of the replicas that the stream had. One of them has every committed entry.
//
// The replica with the newest Raft log bootstraps the stream's Raft group, which creates new replicas on the other
// servers. If that replica has lost messages, the replica with the most messages is chosen instead. Each other server
// quarantines its migrated replica, and removes it once its new replica has caught up. A migrated replica is kept
// permanently if it may have messages that the chosen replica lacks, or if the nats-server cluster had deleted its
// stream.
package migrate
