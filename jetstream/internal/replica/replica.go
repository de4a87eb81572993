// Package replica connects a stream on this server to its Raft group (jetstream/internal/raft). The stream runs on its
// own goroutine, while all groups of a server share one goroutine, called the groups' goroutine.
package replica

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// GroupRunner gives access to the goroutine that runs this server's Raft groups (jetstream/internal/cluster).
type GroupRunner interface {
	// Call runs f on the groups' goroutine and waits for it to finish. Enqueue does the same without waiting.
	Call(f func()) error
	// CallInBatch is like Call. If p is not nil, the Raft messages and journal writes that f causes wait until
	// p.EndBatch.
	CallInBatch(p *core.Publisher, f func()) error
	Enqueue(f func())
	// Host returns the raft.Host that runs the groups. Only the groups' goroutine may use it.
	Host() *raft.Host
	// ScheduleWake makes a stream process its queue later, once the groups' goroutine has handled its current batch of
	// events. Only the groups' goroutine may call it.
	ScheduleWake(l core.DeferredWorker)
}

// Options configure a Replica. All are required, except HasSpace, IsFull, ConfirmCreated and IsInitial.
type Options struct {
	Server string // the name of this server
	Group  string // the name of the stream's group
	Groups GroupRunner
	// SendRequest sends a request to the replica on another server, and waits for the response.
	SendRequest func(server string, q *catchup.Request, a *catchup.Response) error
	// ConfirmCreated records in the meta group that a new stream has formed, which means that a second replica has
	// joined its group. It reports whether that succeeded, and may block. It is nil if the stream is known to have
	// formed.
	ConfirmCreated func() bool
	// IsInitial is set if both the stream and this replica have just been created, so that both begin empty.
	IsInitial bool
	// MayJoin reports whether the replica may join its group although the journal has no log of it. It must not block.
	MayJoin func() bool
	// OnLead is called when this server begins to lead the stream, on the stream's goroutine.
	OnLead func()
	// OnRemoved is called when this server is no longer a member of the group. It must not block.
	OnRemoved func()
	// HasSpace reports whether this server's disk has space for size bytes of messages. IsFull reports whether
	// another server's disk is known to be full.
	HasSpace func(size int) bool
	IsFull   func(server string) bool
	// LacksReplica reports whether another server is known not to have its replica open.
	LacksReplica func(server string) bool
}

// Replica connects a stream on this server to its Raft group. The methods of raft.StateMachine are called on the
// goroutine that runs all Raft groups. They must never wait for the stream's goroutine. That would deadlock, because
// the stream waits for the groups' goroutine whenever it proposes changes. Any goroutine may call the other methods.
type Replica struct {
	Stream *stream.Stream

	opt             Options
	elected         chan struct{} // signaled once this replica has been elected
	changed         wake.Signal   // notified when leadership or the members have changed, or an outgoing transfer has ended
	stateMachine    *stream.StateMachine
	leadership      atomic.Pointer[Leadership]
	servingDeferred atomic.Bool // this replica leads its group, but the stream has not been told to serve yet
	removed         atomic.Bool // this server is no longer a member of the group
	// droppedByRescue is set if another member has forced the group to continue without this replica (a rescue). The
	// removed field is then set too.
	droppedByRescue atomic.Bool
	// failedAt is when the replica failed, nil if it has not.
	failedAt atomic.Pointer[time.Time]
	// servesDirect is set while the replica leads, or is current enough to respond to direct gets.
	servesDirect atomic.Bool
	isCutOff     atomic.Bool // see SetCutOff
	// unsavedBytes counts the bytes of entries and snapshots received since the replica was last saved. It starts at 1,
	// so that the first save is never skipped.
	unsavedBytes atomic.Int64
	// registry is nil until the replica is added to a Registry.
	registry atomic.Pointer[Registry]
	// saveMu serializes Save, so that an older checkpoint never replaces a newer one.
	saveMu longlock.Mutex
	// savedIndex is the log index up to which the replica is synced to disk.
	savedIndex atomic.Uint64
	// numFetched counts the damaged messages that were fetched from other replicas. logFetchedMessages resets it.
	numFetched atomic.Int64

	lastDesired atomic.Pointer[[]string]  // the servers passed to the last call of SetDesiredServers
	aloneSince  atomic.Pointer[time.Time] // since when the group has had no other members; see TimeAsOnlyMember

	// mismatch describes the last mismatch between this replica and its leader, or is nil if there was none.
	mismatch atomic.Pointer[totalsMismatch]
	// diverged is set once this replica is known to differ from the majority, and so must be replaced.
	diverged atomic.Bool

	// Owned by the goroutine of the groups.
	group *raft.Group // nil while the group is not open on this server
	term  uint64      // the term in which this replica leads, 0 if it follows
	// lastSyncingIndex is the index of the last proposed entry whose commit syncs a file. A route must not wait for
	// that.
	lastSyncingIndex uint64
	desiredServers   []string                    // servers that should have a replica
	err              error                       // why the replica has failed
	results          map[string]*asyncCallResult // pending and finished calls of runOnStreamAsync, by requestKey
	stall            commitStall                 // how long this leader has been unable to commit
	continuedAlone   bool                        // the group's only rescue was by BecomeOnlyMember, which loses no data
	hasLeft          bool                        // set once LeaveGroup has run

	confirmingCreate bool // a call of Options.ConfirmCreated is in progress

	// streamTerm is the term in which the stream acts as the leader, or 0 while it follows. It is owned by the stream's
	// goroutine, which learns of a change of leader later than the groups' goroutine does.
	streamTerm uint64
	fences     fenceState

	// Owned by the goroutine that proposes.
	lastEntryBytes int
	reportTiming   func(written, committed time.Time, majority []string) // see proposer.TrackCommitTiming

	pulls pullTracker
	gate  messageGate
	// hasFollowed is set once the stream has first acted as a follower. This shows that the stream's goroutine is
	// running.
	hasFollowed atomic.Bool
	// transferSlot is a semaphore, held during a leadership transfer from or to this replica.
	transferSlot      chan struct{}
	outgoingTransfers atomic.Int32 // the number of runOutgoingTransfer calls in progress
	transferring      atomic.Bool  // set while a transfer started by PrepareTransferTo is in progress

	leaderlessReportedAt atomic.Pointer[time.Time] // when ClaimLeaderlessReport last returned true, or nil
	leaderNotedAt        atomic.Pointer[time.Time] // when NoteLeaderExists was last called, or nil
}

// Leadership is this replica's view of who leads the stream.
type Leadership struct {
	Leader string    // the leader's server, or "" if it is unknown
	Leads  bool      // this server leads, and serves the stream
	Since  time.Time // when this state began; has a monotonic reading
	// LastTerm is the latest term in which this replica has served the stream as its leader. It is zero if there is
	// none.
	LastTerm Term
}

// Term is a Raft term in which this replica is or was the leader.
type Term struct {
	Number uint64
}

// New turns a stream into a replica of its Raft group. The stream must be open, but not started yet.
func New(s *stream.Stream, opt Options) (*Replica, error) {
	rep := &Replica{Stream: s, opt: opt, elected: make(chan struct{}, 1), transferSlot: make(chan struct{}, 1), results: make(map[string]*asyncCallResult)}
	rep.leadership.Store(&Leadership{Since: time.Now()})
	rep.unsavedBytes.Store(1)
	rep.enableRepairFromPeers()
	var err error
	rep.stateMachine, err = s.ConvertToReplica(proposer{rep}, func(err error) { rep.opt.Groups.Enqueue(func() { rep.closeAfterFailure(err) }) })
	rep.startTrackingWaitingPulls()
	return rep, err
}

// Group returns the name of the group.
func (rep *Replica) Group() string { return rep.opt.Group }

// Leadership returns who leads the stream.
func (rep *Replica) Leadership() *Leadership { return rep.leadership.Load() }

// runOnRaftGoroutine runs f on the goroutine of the groups and returns its error.
func (rep *Replica) runOnRaftGoroutine(f func() error) error {
	var err error
	ended := rep.opt.Groups.Call(func() { err = f() })
	return cmp.Or(ended, err)
}

// AwaitLeadership waits up to timeout for this server to lead and serve the stream, and reports whether it does.
func (rep *Replica) AwaitLeadership(timeout time.Duration) bool {
	rep.ServeAsLeaderIfReady() // to repeat a confirmation that has failed
	return rep.changed.Await(timeout, nil, func() bool { return rep.Leadership().Leads })
}

// NumConsumersIfFollower returns the number of the stream's consumers if this replica is a follower. It returns 0 if
// the replica leads or is nil.
func (rep *Replica) NumConsumersIfFollower() int {
	if rep == nil || rep.Leadership().Leads {
		return 0
	}
	return rep.Stream.Messages.NumConsumers()
}

// HasConsumerIfFollower reports whether this replica is a follower and has the named consumer. It may be called on a
// nil Replica.
func (rep *Replica) HasConsumerIfFollower(name string) bool {
	return rep != nil && !rep.Leadership().Leads && rep.Stream.Messages.HasConsumer(name)
}

// closeAfterFailure records that the replica has failed, so that FailedAt reports it, and closes the group on this
// server.
func (rep *Replica) closeAfterFailure(err error) {
	if rep.err == nil {
		rep.err = err
		rep.failedAt.Store(new(time.Now()))
		s := rep.Stream
		s.Env.Log.Errorf("JetStream stream '%s > %s': local replica failed, reopening it: %v", s.Env.Account.Name(), s.Name, err)
		rep.opt.Groups.Host().CloseGroup(rep.opt.Group)
	}
}

// FailedAt returns when the replica failed, nil if it has not. A failed replica has to be reopened.
func (rep *Replica) FailedAt() *time.Time { return rep.failedAt.Load() }

// queueOnStreamGoroutine queues f for the stream's goroutine, and reports whether the queue had space. f runs between
// two rounds of message handling. Set quick if f is short: the groups' goroutine may then run f itself instead of
// waking the stream. If f returns an error or the queue is full, the replica is marked as failed and closed.
func (rep *Replica) queueOnStreamGoroutine(quick bool, f func() error) bool {
	ok := rep.Stream.RunBetweenTurns(quick, func() {
		if err := f(); err != nil {
			rep.opt.Groups.Enqueue(func() { rep.closeAfterFailure(err) })
		}
	})
	if quick {
		rep.opt.Groups.ScheduleWake(rep.Stream)
	}
	if !ok && rep.err == nil {
		rep.opt.Groups.Enqueue(func() { rep.closeAfterFailure(errStreamQueueFull) })
	}
	return ok
}

var errStreamQueueFull = errors.New("the stream does not keep up with its group")

// Maintain does a replica's periodic work: it starts serving as soon as that is allowed, logs damaged messages, and
// arranges for the replica to be replaced if it differs from the majority. It must always be called from the same
// goroutine.
func (rep *Replica) Maintain() {
	rep.ServeAsLeaderIfReady()
	rep.logFetchedMessages()
	rep.resolveTotalsMismatch()
	rep.serveDirectGetsIfCurrent()
	rep.schedulePullListResendIfDue()
	rep.askIfRemoved()
}

// NeverHadMessages reports whether the replica has never stored a message.
func (rep *Replica) NeverHadMessages() bool {
	c := rep.Stream.Config()
	return rep.Stream.Messages.State().LastSeq < max(c.FirstSeq, 1)
}
