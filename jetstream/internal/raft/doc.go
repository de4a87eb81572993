// Package quorum replicates a state machine (Machine), a stream or the list of streams, on several
// servers. The copies of a machine form a group. Its leader records each change as an entry in the
// group's log, and an entry that a majority has on disk is agreed on (committed) and stays. The
// protocol is Raft, implemented by go.etcd.io/raft/v3 ("the library"), which no other package imports.
//
// The list of streams is kept by such a group (jetstream/internal/cluster), and so is each stream that has
// copies (jetstream/internal/replica).
//
// # Driving it
//
// A Host holds all groups of a server, and one journal (jetstream/internal/raft/journal) for their logs. It has
// no goroutine, clock or socket, so a test can run many servers in one goroutine and reproduce a
// failure. Its owner calls, on one goroutine or under one lock:
//
//	h.Receive(from, frame)   // a frame has come
//	h.Tick()                 // a tenth of a second has passed
//	g.Propose(entry)         // a leader has done something
//	b := h.Work()            // after any of these: sends, applies, says what to write
//	err := b.Write()         // elsewhere, if b is not nil; one at a time
//	h.Written(b, err)        // and Work again
//
// Everything that waits for the disk, votes included, shares one sync, and everything that is sent
// to a server at the same time shares one frame.
//
// # What a group does by itself
//
//	entries.go  proposes, writes and applies entries; calls the machine
//	confirm.go  checks that the leader still leads, for reads
//	rest.go     stops the clock of an idle group; elects a new leader when the leader's server is gone
//	change.go   adds and removes servers, one step at a time (Want)
//	rename.go   keeps the members of a server that has changed its name
//	catchup.go  sends the state to copies that are too far behind for the log
//	peer.go     ignores a server whose disk was set back in time
//	doubt.go    keeps a member that may have lost entries from voting until it has them back
//
// # What must hold
//
//   - A message that confirms entries is sent after they are synced, or after they are written if
//     the operator allows that. A vote is sent after it is synced.
//   - A machine gets Follow before it gets any entry of another leader.
//   - A member's number is used once, on one disk. A server that may have forgotten something,
//     because its disk is empty, an old copy or damaged, comes back as a new member with a new
//     number. So does a server that was removed.
//   - The log is cut only up to the index that the machine reports as on disk (Synced).
//   - A group in which the library panics ends alone, with an error. So does one whose
//     machine fails; Restart opens it again from the journal.
//
// # What is simpler than it might be
//
// A group is founded with one member and then grows, so two halves can never found it twice. A copy
// that lacks the front of the log gets the state from the leader, in parts that it requests one by
// one. The machine is called on the host's goroutine; a machine with its own goroutine puts a queue
// in between.
package raft
