package quorum

import "errors"

// Machine is what a group keeps the same on all its servers: a stream, or the list of
// them. Its methods are called on the host's goroutine, and must not call the group.
//
// The copy that leads works ahead: it applies what it proposes at once, and hears by
// Release what has been agreed on. What it does for others waits for that.
type Machine interface {
	// Applied returns the index of the last entry in it. It is asked when the group is
	// opened. A new machine has 0, and so has one that was installed only in part.
	Applied() uint64
	// Redo applies an entry that was agreed on and is not its own work.
	Redo(index uint64, entry []byte) error
	// Release is called when its own work is agreed on up to an index.
	Release(index uint64) error
	// Lead is called when it leads from now on, and has everything that came before.
	Lead(term uint64)
	// Follow is called when it does not lead, with the server that does, "" if none is known. It
	// takes back what was not released.
	Follow(leader string)
	// State returns a part of its state for a copy that has to catch up: of the state as
	// of an index, which is the last one that it has applied when ask is nil. That is
	// so for the first part; for the others ask is what Install has returned there. A
	// part has at most MaxPartBytes. After an error the other copy begins again.
	State(index uint64, ask []byte) (part []byte, err error)
	// Install takes a part of another copy's state, which replaces its own. It returns
	// what to ask for next, nil if it has all, and has it on disk: the log then begins
	// behind index, which is what Applied returns. first is true for the first part, also
	// after others that led nowhere.
	Install(index uint64, part []byte, first bool) (ask []byte, err error)
	// State and Install return ErrLater while the work is done on another goroutine. They are
	// called again, with the same, after Retry; but ask is empty then, and not nil, where it was
	// nil: the state is to be as of the first call.

	// End is called when the group has ended on this server, with the reason.
	End(err error)
}

// Recaller is a machine that keeps something beside what Applied speaks of. After a restart Recall
// is called with the entries that are in the machine already, as far as the log has them.
type Recaller interface {
	Recall(index uint64, entry []byte) error
}

// Resigner is a machine that has something to propose before another server leads.
type Resigner interface {
	// Resign is called when another server is to lead. The machine has the group hand over (HandOver).
	Resign()
	// Stay is called when none has taken over: what was not taken meanwhile can be proposed.
	Stay()
}

// Confirmer is a machine that asks whether it still leads (ConfirmLead).
type Confirmer interface {
	// Confirm is called when it still led after it had asked a question, and those before.
	Confirm(question uint64)
}

// Listener is a machine with a goroutine of its own, which has heard from its group.
type Listener interface {
	// Work does on this goroutine what there is to do, if that is little and no other goroutine does it already.
	Work()
	// Notify leaves it to the machine's own.
	Notify()
}

// Reader is a machine whose copies may answer reads. While none do, those that follow hear with the
// next entry what is agreed on, or after a tick, which saves a third of the messages between servers.
// Copies of a machine that is no Reader hear it at once.
type Reader interface {
	// IsRead reports whether copies that follow answer reads. Any goroutine may call it.
	IsRead() bool
}

// Forgiver is a machine that may lose what was agreed on last, if most servers of the group lose power at
// once: what others wait for is then not synced first.
type Forgiver interface {
	// MayForget reports whether that is so now. Any goroutine may call it.
	MayForget() bool
}

// ErrLater is what a machine returns that has the result later.
var ErrLater = errors.New("the machine has the result later")

// Transport takes frames to other servers. It may lose them, but keeps their order.
type Transport interface {
	// Send sends a frame without waiting, or drops it. The frame is the transport's.
	Send(server string, frame []byte)
}
