// Package raft replicates a [StateMachine] on several servers. Its replicas form a group. The leader records
// each change as an entry in the group's log, and an entry that a majority has on disk is committed. The
// protocol is implemented by go.etcd.io/raft/v3 (etcd/raft), which no other package imports.
//
// The meta group is such a group (jetstream/internal/cluster), and so is each replicated stream
// (jetstream/internal/replica).
//
// # Driving a host
//
// A Host holds all groups of a server, and one journal (jetstream/internal/raft/journal) for their logs. It has
// no goroutine, clock or socket, so a test can run many servers in one goroutine and reproduce a
// failure. Its owner calls, on one goroutine or under one lock:
//
//	h.Receive(from, frame)   // a frame has arrived
//	h.Tick()                 // a tenth of a second has passed
//	g.Propose(entry)         // on the leader, for each change
//	b := h.Work()            // after any of these: sends, applies, returns what to write
//	err := b.Write()         // on any goroutine, if b is not nil; one at a time
//	h.Written(b, err)        // and Work again
//
// Everything that waits for the disk, votes included, shares one sync, and everything that is sent
// to a server at the same time shares one frame.
//
// # What a group does by itself
//
//	entries.go    proposes, writes and applies entries; calls the state machine
//	readindex.go  checks that the leader still leads, for reads
//	quiesce.go    quiesces an idle group; elects a new leader when the leader's server is gone
//	change.go     adds and removes servers, one step at a time (Want)
//	rename.go     keeps the members of a server that has changed its name
//	catchup.go    sends snapshots to replicas that are too far behind for the log
//	peer.go       ignores a server whose disk was set back in time
//	recovery.go   keeps a member that may have lost entries from voting until it has them back
//
// # Invariants
//
//   - A message that confirms entries is sent after they are synced, or after they are written if
//     the operator allows that. A vote is sent after it is synced.
//   - A state machine gets Follow before it gets any entry of another leader.
//   - A member's ID is used once, on one disk. A server that may have forgotten something,
//     because its disk is empty, a restored backup or damaged, comes back as a new member with a new
//     ID. So does a server that was removed.
//   - The log is compacted only up to the index that the state machine reports as on disk (Synced).
//   - A group in which etcd/raft panics ends alone, with an error. So does one whose
//     state machine fails; Restart opens it again from the journal.
//
// # Simplifications
//
// A group is bootstrapped with one member and then grows, so two halves can never bootstrap it twice. A
// replica that lacks the front of the log gets a snapshot from the leader, in parts that it requests one by
// one. The state machine is called on the host's goroutine; a state machine with its own goroutine puts a
// queue in between.
package raft
