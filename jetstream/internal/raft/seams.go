package raft

import "errors"

// StateMachine is what a group replicates: a stream, or the meta state. Its
// methods are called on the host's goroutine, and must not call the group.
//
// The leader applies its proposals at once, before they are committed. Effects that others can see
// wait for Committed.
type StateMachine interface {
	// Applied returns the index of the last entry applied. It is called when the group is opened. A new or
	// partly installed state machine returns 0.
	Applied() uint64
	// Apply applies a committed entry that this state machine did not propose.
	Apply(index uint64, entry []byte) error
	// Committed is called when the state machine's own proposals are committed up to an index.
	Committed(index uint64) error
	// Lead is called when this replica becomes the leader and has applied all earlier entries.
	Lead(term uint64)
	// Follow is called when this replica does not lead, with the leader's server, "" if unknown. The state
	// machine rolls back what was not committed.
	Follow(leader string)
	// Snapshot returns a part of the snapshot at an index, for a replica that has to catch up. For the first
	// part ask is nil and index is the last one applied; for later parts ask is what InstallSnapshot returned
	// on that replica. A part has at most MaxPartBytes. After an error the other replica starts over.
	Snapshot(index uint64, ask []byte) (part []byte, err error)
	// InstallSnapshot installs a part of a snapshot, which replaces the state machine's content. It returns
	// what to ask for next, or nil once the whole snapshot is on disk: the log then begins after index, and
	// Applied returns index. first is true for the first part of a transfer, also after an abandoned one.
	InstallSnapshot(index uint64, part []byte, first bool) (ask []byte, err error)
	// Snapshot and InstallSnapshot return ErrPending while the work is done on another goroutine. After Retry they
	// are called again with the same arguments, except that a nil ask becomes empty: the snapshot must be
	// as of the first call.

	// End is called when the group has ended on this server, with the reason.
	End(err error)
}

// Recaller is a state machine that keeps state which Applied does not cover. After a restart Recall is called
// with the entries that the state machine has already applied, as far as the log has them.
type Recaller interface {
	Recall(index uint64, entry []byte) error
}

// Transferrer is a state machine that has something to propose before another server leads.
type Transferrer interface {
	// PrepareTransfer is called when another server is to lead. The state machine must then call
	// TransferLeadership.
	PrepareTransfer()
	// CancelTransfer is called when the transfer has timed out: proposals that were refused meanwhile can be
	// repeated.
	CancelTransfer()
}

// ReadIndexer is a state machine that asks whether it still leads (ReadIndex).
type ReadIndexer interface {
	// ReadIndexConfirmed is called when a majority has confirmed the leader for a request, and so for all
	// earlier ones.
	ReadIndexConfirmed(request uint64)
}

// Listener is a state machine with its own goroutine, for which its group has queued work.
type Listener interface {
	// Work does the queued work on the calling goroutine, if there is little and no other goroutine is doing
	// it.
	Work()
	// Notify leaves the work to the state machine's own goroutine.
	Notify()
}

// Reader is a state machine whose followers may answer reads. While they do not, they learn the commit index
// with the next entry or after a tick, which saves a third of the messages between servers. Followers of a
// state machine that is not a Reader learn it at once.
type Reader interface {
	// ServesReads reports whether followers answer reads. Any goroutine may call it.
	ServesReads() bool
}

// UnsyncedAcker is a state machine that may lose the last committed entries if most servers of the group lose
// power at once. In exchange its entries are confirmed before they are synced.
type UnsyncedAcker interface {
	// AcksBeforeSync reports whether the state machine currently accepts that. Any goroutine may call it.
	AcksBeforeSync() bool
}

// ErrPending is returned by a state machine whose result is not ready yet.
var ErrPending = errors.New("the state machine returns the result later")

// Transport carries frames to other servers. It may lose them, but keeps their order.
type Transport interface {
	// Send sends a frame without waiting, or drops it. It borrows the frame for the call.
	Send(server string, frame []byte)
}
