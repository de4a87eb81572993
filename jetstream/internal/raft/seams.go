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
	// Snapshot and InstallSnapshot may run in the background, and return ErrPending meanwhile. Once the result is
	// ready, Group.RetryStateMachineCalls repeats the call with the same arguments. The exception is Snapshot's call
	// for the first part: the retry passes an empty request instead of nil. Snapshot must then use the snapshot from
	// the first call, not take a new one.

	// GroupEnded is called when the group has ended on this server, with the reason.
	GroupEnded(err error)
}

// Replayer is a state machine that keeps part of its state only in memory, and rebuilds that part from the log. After a
// restart, Replay is called for each entry in the log that the state machine had already applied.
type Replayer interface {
	Replay(index uint64, entry []byte) error
}

// SnapshotPredictor is a state machine whose snapshots can be sent ahead of the requests for their parts
// (readahead.go).
type SnapshotPredictor interface {
	// NewSnapshotPredictor returns a function for one transfer, which is called with each request and the part that
	// responds to it. The function returns the next request of the receiving replica, or nil if it cannot tell.
	NewSnapshotPredictor() func(request, part []byte) []byte
}

// LeadershipTransferPreparer is a state machine that needs to propose pending changes before leadership is transferred.
type LeadershipTransferPreparer interface {
	// PrepareTransfer is called when leadership should move to another server. When the state machine is ready, it
	// must call Group.TransferLeadership.
	PrepareTransfer()
	// CancelTransfer is called when the leadership transfer has timed out. Proposals that were refused during the
	// transfer can then be retried.
	CancelTransfer()
}

// InitialStateHolder is a state machine that may be able to join a new group without a snapshot.
type InitialStateHolder interface {
	// HasInitialState reports whether this state machine is empty, and the group was bootstrapped with an empty one.
	HasInitialState() bool
}

// MembershipWatcher is a state machine that waits for changes of its group's members.
type MembershipWatcher interface {
	// MembersChanged is called when a committed membership change is applied.
	MembersChanged()
}

// ReadIndexer is a state machine that uses Group.ReadIndex to check that it is still the leader.
type ReadIndexer interface {
	// ReadIndexConfirmed is called when a majority has confirmed this server's leadership for the read index request
	// with the given number. That also confirms all earlier requests.
	ReadIndexConfirmed(request uint64)
}

// FollowerReader is a state machine that tells its group whether followers serve reads. If they do, the leader sends
// them each new commit index immediately. If they do not, the commit index waits for the next entry or tick, which
// saves a third of the messages between servers. Without this interface, followers are assumed to serve reads.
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

// ContactWatcher is a state machine that must not be read while the group may have gone on without it.
type ContactWatcher interface {
	// SetCutOff is called with true if this member has heard from no leader for SilenceTimeout or, if it leads, from no
	// majority. It is called often, also if nothing has changed.
	SetCutOff(isCutOff bool)
}

// ErrPending is returned by a state machine whose result is not ready yet.
var ErrPending = errors.New("the state machine returns the result later")

// Transport carries frames (bundles of Raft messages) to other servers. It may lose frames, but does not reorder them.
type Transport interface {
	// Send sends a frame without blocking, or drops it. It must not retain the slice after it returns.
	Send(server string, frame []byte)
}

// Pacer is a Transport that limits the bulk data in flight to each server (backlog.go). Without this interface, bulk
// data is sent at once.
type Pacer interface {
	// Window returns the current window for a server.
	Window(server string) Window
	// SendBulk is like Send, but counts the frame against the window until the server has acknowledged it. The server
	// does that with any frame that it sends back.
	SendBulk(server string, frame []byte)
}

// Window says how much bulk data may be sent to a server.
type Window struct {
	Bytes int // how many bytes may be in flight
	Free  int // Bytes less the bytes in flight; may be negative
	// IsLong is set if a round trip takes long enough that waiting for one wastes much of the link.
	IsLong bool
}
