package raft

import "errors"

// StateMachine is the state that a group replicates: a stream, or the meta group's assignments. Its methods are called
// on the host's goroutine, and must not call the group.
//
// The leader applies its own proposals immediately, before they are committed. It must delay any externally visible
// effect until Committed is called.
type StateMachine interface {
	// Applied returns the index of the last entry applied. It is called when the group is opened. A new or
	// partly installed state machine returns 0.
	Applied() uint64
	// Apply applies a committed entry that this state machine did not propose.
	Apply(index uint64, entry []byte) error
	// Committed is called when the entries that this state machine proposed are committed, up to and including index.
	Committed(index uint64) error
	// Lead is called when this replica becomes the leader and has applied all earlier entries.
	Lead(term uint64)
	// Follow is called when this replica stops leading or its leader changes. The leader argument is the name of the
	// leader's server, or "" if it is unknown. The state machine must roll back its uncommitted proposals.
	Follow(leader string)
	// Snapshot returns one part of the snapshot at index, for a replica that has to catch up. For the first part, the
	// request argument is nil and index is the last applied index. For later parts, the request argument is the value
	// that InstallSnapshot returned on the receiving replica. A part has at most MaxPartBytes. After an error the
	// receiving replica starts the transfer over.
	Snapshot(index uint64, request []byte) (part []byte, err error)
	// InstallSnapshot installs one part of a snapshot, which replaces the state machine's content. It returns the
	// request for the next part, or nil once the whole snapshot is on disk: the log then begins after index, and
	// Applied returns index. The argument first is true for the first part of each transfer, even if an earlier
	// transfer was left unfinished.
	InstallSnapshot(index uint64, part []byte, first bool) (request []byte, err error)
	// Snapshot and InstallSnapshot may do their work on another goroutine, and return ErrPending meanwhile. After
	// Group.Retry they are called again with the same arguments, except that a nil request is replaced by an empty
	// slice. The empty slice marks the call as a retry, for which Snapshot must use the snapshot that it took at the
	// first call.

	// End is called when the group has ended on this server, with the reason.
	End(err error)
}

// Replayer is a state machine with extra state that is not saved along with its applied index, and so has to be
// rebuilt from the log. After a restart, it is passed each already applied entry that is still in the log.
type Replayer interface {
	Replay(index uint64, entry []byte) error
}

// Transferrer is a state machine that needs to propose pending changes before leadership is transferred.
type Transferrer interface {
	// PrepareTransfer is called when leadership should move to another server. When the state machine is ready, it
	// must call Group.TransferLeadership.
	PrepareTransfer()
	// CancelTransfer is called when the leadership transfer has timed out. Proposals that were refused during the
	// transfer can then be retried.
	CancelTransfer()
}

// ReadIndexer is a state machine that uses Group.ReadIndex to check that it is still the leader.
type ReadIndexer interface {
	// ReadIndexConfirmed is called when a majority has confirmed this server's leadership for the read index request
	// with the given number. That also confirms all earlier requests.
	ReadIndexConfirmed(request uint64)
}

// AsyncMachine is a state machine that has its own goroutine, and queues its group's calls for that goroutine.
type AsyncMachine interface {
	// Work does the queued work on the calling goroutine, which saves waking the state machine's own goroutine. It does
	// so only if there is little work and no other goroutine is already doing it.
	Work()
	// Notify wakes the state machine's own goroutine to do the queued work.
	Notify()
}

// FollowerReader is a state machine whose followers may serve reads. While ServesReads is false, the leader sends followers a
// new commit index only with the next entry or after a tick, which saves a third of the messages between servers. If
// a state machine does not implement this interface, the commit index is always sent immediately.
type FollowerReader interface {
	// ServesReads reports whether followers currently serve reads. Any goroutine may call it.
	ServesReads() bool
}

// UnsyncedAcker is a state machine whose entries may be acknowledged before they are synced to disk. In exchange, it
// may lose the last committed entries if most servers of the group lose power at the same time.
type UnsyncedAcker interface {
	// AcksBeforeSync reports whether entries may currently be acknowledged before they are synced. Any goroutine may
	// call it.
	AcksBeforeSync() bool
}

// ErrPending is returned by a state machine whose result is not ready yet.
var ErrPending = errors.New("the state machine returns the result later")

// Transport carries frames to other servers. It may lose frames, but does not reorder them.
type Transport interface {
	// Send sends a frame without blocking, or drops it. It must not retain the slice after it returns.
	Send(server string, frame []byte)
}
