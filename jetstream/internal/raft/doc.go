// Package raft replicates a [StateMachine] on several servers. The replicas of one state machine form a Raft group.
// The leader records each change as an entry in the group's log, and an entry is committed once a majority has it on
// disk. The protocol is implemented by go.etcd.io/raft/v3 (etcd/raft), which no other package imports.
//
// The meta group is such a group (jetstream/internal/cluster), and so is each replicated stream
// (jetstream/internal/replica).
//
// # Driving a host
//
// A Host contains all groups of a server, and one journal (jetstream/internal/raft/journal) that stores their logs.
// It has no goroutine, clock or socket, so a test can run many servers in one goroutine and reproduce a failure. Its
// owner makes these calls, on one goroutine or under one lock:
//
//	h.Receive(from, frame)   // a frame has arrived
//	h.Tick()                 // a tenth of a second has passed
//	g.Propose(entry)         // on the leader, for each change
//	b := h.Work()            // after any of these: sends, applies, returns the batch to write
//	err := b.Write()         // on any goroutine, if b is not nil; one at a time
//	h.FinishWrite(b, err)    // then call ProcessReadyGroups again
//
// All pending writes of all groups, votes included, share one sync, and all messages that are sent to a server at the
// same time share one frame, which is the unit that a Transport carries.
//
// # What a group does by itself
//
//	entries.go    proposes, writes and applies entries; calls the state machine
//	split.go      spreads a proposal that is too large for one entry over several
//	readindex.go  confirms that the leader is still the leader, for reads
//	quiesce.go    quiesces an idle group
//	election.go   replaces a leader at once if its connections close, and after a timeout if it is silent
//	change.go     adds and removes servers, one step at a time (SetDesiredServers)
//	rename.go     keeps the memberships of a server that has changed its name
//	catchup.go    sends snapshots to replicas that need entries which were compacted
//	peer.go       ignores a server whose disk was reverted to an earlier state
//	recovery.go   keeps a member that may have lost entries from voting until it has regained them
//	volatile.go   keeps the entries of a state machine in memory only
//
// # Invariants
//
//   - A message that acknowledges entries is sent after they are synced, or, with Options.Unsynced,
//     after they are written. It does not wait for those of a Volatile state machine. A vote is sent
//     after it is synced.
//   - StateMachine.Follow is called before the state machine gets any entry of another leader.
//   - A member's ID is used once, on one disk. A server that may have lost state, because its disk is
//     empty, damaged or restored from a backup, rejoins as a new member with a new ID. So does a server
//     that was removed.
//   - The log is compacted only up to the index that the state machine reports as on disk (CompactLog).
//   - A panic in etcd/raft ends only the affected group, with an error. So does a failure of a state
//     machine; RestartGroup opens the group again from the journal.
//
// # Simplifications
//
// A group is bootstrapped with one member and then grows, so the two sides of a partition can never both bootstrap
// it. A replica that needs compacted entries gets a snapshot from the leader, in parts that it requests one by one.
// The state machine is called on the host's goroutine; a state machine that has its own goroutine queues those calls.
package raft
