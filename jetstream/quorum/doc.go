// Package quorum keeps the same thing on several servers: a machine (Machine), which is a
// stream or the list of them. Its copies form a group. One of them leads and says what
// happens, in entries of the group's log, and what a majority has on disk is agreed on and
// stays. The protocol is Raft, as go.etcd.io/raft/v3 has it; nobody else imports that.
//
// The list of streams is kept by such a group (jetstream/cluster), and so is each stream that has
// copies (jetstream/member).
//
// # Driving it
//
// A Host has all groups of a server, and one journal (jetstream/journal) for their logs.
// It has no goroutine, clock or socket, so that a test can run many servers in one
// goroutine, and repeat what it has found. Whoever has it calls, on one goroutine or under
// one lock:
//
//	h.Receive(from, frame)   // a frame has come
//	h.Tick()                 // a tenth of a second has passed
//	g.Propose(entry)         // a leader has done something
//	b := h.Work()            // after any of these: sends, applies, says what to write
//	err := b.Write()         // elsewhere, if b is not nil; one at a time
//	h.Written(b, err)        // and Work again
//
// All that waits for the disk waits for the same sync, votes included, and all that goes
// to a server at a time is in one frame.
//
// # What a group does by itself
//
//	entries.go  proposes, writes, applies; tells the machine what to do
//	confirm.go  finds out whether its leader still leads, for what that only reads
//	rest.go     has no clock while nobody uses it; elects anew when its leader's server is gone
//	change.go   takes servers in and lets others go, one step after the other (Want)
//	catchup.go  gives its state to copies that are too far behind for the log
//	peer.go     takes nothing from a server whose disk was set back in time
//	doubt.go    has a member that may have forgotten something get it back before it votes
//
// # What must hold
//
//   - A message that confirms entries leaves after the sync of these entries, or after they were written where
//     an operator allows that, and a vote after its own sync.
//   - A machine hears of Follow before it hears of anything that another leader has done.
//   - A member's number is used once, on one disk. A server that may have forgotten something,
//     because its disk is empty, an old copy or damaged, comes back as a new member with a new
//     number. So does a server that was removed.
//   - The log is cut only behind what the machine says it has on disk (Synced).
//   - A group in which the library panics ends alone, with an error. So does one whose
//     machine fails; Restart opens it again from the journal.
//
// # What is simpler than it might be
//
// A group is founded with one member and grows, so nothing can be founded twice by halves.
// A copy that lacks the front of the log gets
// the state from the member that leads, in parts that it asks for one by one. The machine
// is called on the host's goroutine: one with a goroutine of its own has a queue between.
package quorum
