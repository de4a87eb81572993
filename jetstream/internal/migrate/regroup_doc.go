// Package regroup reassembles streams whose copies several servers have taken over from a cluster
// of nats-servers.
//
// Such a copy is not served by itself: another copy may have more, and the stream may have been
// deleted while its server was away. It waits, and its server reports its position to the leader of
// the list of streams. The leader chooses as soon as it knows
//
//   - the lists of more than half of the former cluster's servers: the newest one says which streams
//     there are, and
//   - more than half of the copies that a stream had: one of them has everything that was agreed on.
//
// The copy with the newest log founds the stream's group, which gives the other servers new copies.
// If that one has lost messages, the copy with the most does. A server's old copy is kept aside until
// its new one has everything. A copy that may have more than the chosen one, or whose stream the former
// cluster had deleted, is kept for good.
package migrate
