// Package replica connects a stream on this server to its Raft group (jetstream/internal/raft). The stream runs on its
// own goroutine, while all groups of a server share one goroutine, called the groups' goroutine.
package replica

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Groups gives access to the goroutine that runs this server's Raft groups (jetstream/internal/cluster).
type Groups interface {
	// Call runs f on the groups' goroutine and waits for it to finish. Enqueue does the same without waiting.
	Call(f func()) error
	Enqueue(f func())
	// Host returns the raft.Host that runs the groups. Only the groups' goroutine may use it.
	Host() *raft.Host
	// ScheduleWake makes a stream process its queue later, once the groups' goroutine has handled its current batch of
	// events. Only the groups' goroutine may call it.
	ScheduleWake(l raft.AsyncMachine)
}

// Options configure a Replica. All are required, except HasSpace, IsFull and ConfirmCreated.
type Options struct {
	Server string // the name of this server
	Group  string // the name of the stream's group
	Groups Groups
	// SendRequest sends a request to the replica on another server, and waits for the response.
	SendRequest func(server string, q *catchup.Request, a *catchup.Response) error
	// CanCompare reports whether the other servers support comparing replicas.
	CanCompare func() bool
	// ConfirmCreated records in the meta group that a new stream has formed, which means that a second replica has
	// joined its group. It reports whether that succeeded, and may block. It is nil if the stream is known to have
	// formed.
	ConfirmCreated func() bool
	// OnLead is called when this server begins to lead the stream, on the stream's goroutine.
	OnLead func()
	// OnRemoved is called when this server is no longer a member of the group. It must not block.
	OnRemoved func()
	// HasSpace reports whether this server's disk has space for size bytes of messages. IsFull reports whether
	// another server's disk is known to be full.
	HasSpace func(size int) bool
	IsFull   func(server string) bool
}

// Replica connects a stream on this server to its Raft group. The methods of raft.StateMachine are called on the
// goroutine that runs all Raft groups. They must never wait for the stream's goroutine. That would deadlock, because
// the stream waits for the groups' goroutine whenever it proposes changes. Any goroutine may call the other methods.
type Replica struct {
	Stream *stream.Stream

	opt             Options
	elected         chan struct{} // signaled once this replica has been elected
	machine         *stream.StateMachine
	leadership      atomic.Pointer[Leadership]
	servingDeferred atomic.Bool // this replica leads its group, but the stream has not been told to serve yet
	removed         atomic.Bool // this server is no longer a member of the group
	// droppedByRescue is set if another member has forced the group to continue without this replica (a rescue). The removed field
	// is then set too.
	droppedByRescue atomic.Bool
	// failedAt is when the replica failed, nil if it has not.
	failedAt atomic.Pointer[time.Time]
	// servesDirect is set while the replica leads, or is current enough to respond to direct gets.
	servesDirect atomic.Bool
	// unsavedBytes counts the bytes of entries and snapshots received since the replica was last saved. It starts at 1, so
	// that the first save is never skipped.
	unsavedBytes atomic.Int64
	// registry is nil until the replica is added to a Registry.
	registry atomic.Pointer[Registry]
	// savedIndex is the log index up to which the replica is synced to disk.
	savedIndex atomic.Uint64
	// numFetched counts the damaged messages that were fetched from other replicas. logFetchedMessages resets it.
	numFetched atomic.Int64

	lastDesired atomic.Pointer[[]string]  // the servers passed to the last call of SetDesiredServers
	aloneSince  atomic.Pointer[time.Time] // since when the group has had no other members; see AloneFor

	// mismatch describes the last mismatch between this replica and its leader, or is nil if there was none.
	mismatch atomic.Pointer[difference]
	// diverged is set once this replica is known to differ from the majority, and so must be replaced.
	diverged atomic.Bool

	// Owned by the goroutine of the groups.
	group          *raft.Group              // nil while the group is not open on this server
	term           uint64                   // the term in which this replica leads, 0 if it follows
	desiredServers []string                 // servers that should have a replica
	err            error                    // why the replica has failed
	results        map[string]*streamResult // pending and finished calls of runOnStreamAsync, by requestKey
	stall          commitStall              // how long this leader has been unable to commit
	continuedAlone bool                     // the group's only rescue was by ContinueAlone, which loses no data
	hasLeft        bool                     // set once Leave has run

	confirmingCreate bool // a call of Options.ConfirmCreated is in progress

	// streamTerm is the term in which the stream acts as the leader, or 0 while it follows. It is owned by the stream's
	// goroutine, which learns of a change of leader later than the groups' goroutine does.
	streamTerm uint64

	pulls pullTracker
	gate  publishGate
	// hasFollowed is set once the stream has first acted as a follower. This shows that the stream's goroutine is
	// running.
	hasFollowed atomic.Bool
	// transferSlot is a semaphore, held during a leadership transfer from or to this replica.
	transferSlot      chan struct{}
	outgoingTransfers atomic.Int32 // the number of runOutgoingTransfer calls in progress
	transferring      atomic.Bool  // set while a transfer started by PrepareTransferTo is in progress

	leaderlessReportedAt time.Time // when ShouldReportLeaderless last returned true; owned by the goroutine that calls it
}

// Package raft detects these optional interfaces by type assertion. Without the compile-time checks below, a renamed
// method would go unnoticed.
var (
	_ raft.StateMachine   = (*Replica)(nil)
	_ raft.Replayer       = (*Replica)(nil)
	_ raft.Transferrer    = (*Replica)(nil)
	_ raft.ReadIndexer    = (*Replica)(nil)
	_ raft.FollowerReader = (*Replica)(nil)
	_ raft.UnsyncedAcker  = (*Replica)(nil)
	_ raft.SpaceLimiter   = (*Replica)(nil)
)

// Leadership is this replica's view of who leads the stream.
type Leadership struct {
	Leader string    // the leader's server, or "" if it is unknown
	Leads  bool      // this server leads, and serves the stream
	Since  time.Time // when this state began
}

// New turns a stream into a replica of its Raft group. The stream must be open, but not started yet.
func New(s *stream.Stream, opt Options) (*Replica, error) {
	rep := &Replica{Stream: s, opt: opt, elected: make(chan struct{}, 1), transferSlot: make(chan struct{}, 1), results: make(map[string]*streamResult)}
	rep.leadership.Store(&Leadership{Since: time.Now().UTC()})
	rep.unsavedBytes.Store(1)
	rep.enableRepairFromPeers()
	var err error
	rep.machine, err = s.Replicate(proposer{rep}, func(err error) { rep.opt.Groups.Enqueue(func() { rep.closeFailed(err) }) })
	rep.watchPulls()
	return rep, err
}

// Group returns the name of the group.
func (rep *Replica) Group() string { return rep.opt.Group }

// Leadership returns who leads the stream.
func (rep *Replica) Leadership() *Leadership { return rep.leadership.Load() }

// Bootstrap creates the group, with this replica as its only member.
func (rep *Replica) Bootstrap() error {
	return rep.runOnGroups(func() (err error) {
		rep.group, err = rep.opt.Groups.Host().Bootstrap(rep.opt.Group, rep)
		rep.applyDesiredServers()
		return err
	})
}

// Restart reopens the group if this server is already a member, and reports whether it is. If it is not, the group's
// leader has to add this server.
func (rep *Replica) Restart() (found bool, err error) {
	err = rep.runOnGroups(func() (err error) {
		h := rep.opt.Groups.Host()
		// The group may be open already, if its leader has added this replica in the meantime.
		rep.group = h.Group(rep.opt.Group)
		if found = rep.group != nil || slices.Contains(h.SavedGroups(), rep.opt.Group); found && rep.group == nil {
			rep.group, err = h.Restart(rep.opt.Group, rep)
		}
		// The server may have stopped after the group removed this replica, and before its files were deleted.
		if !found && !rep.NeverHadMessages() && h.WasRemovedFrom(rep.opt.Group) {
			rep.removed.Store(true)
		}
		rep.applyDesiredServers()
		return err
	})
	return found, err
}

// runOnGroups runs f on the goroutine of the groups and returns its error.
func (rep *Replica) runOnGroups(f func() error) error {
	var err error
	ended := rep.opt.Groups.Call(func() { err = f() })
	return cmp.Or(ended, err)
}

// attachGroup sets rep.group after the group has added this replica as a member. It must be called on the groups'
// goroutine.
func (rep *Replica) attachGroup() {
	if rep.group == nil {
		rep.group = rep.opt.Groups.Host().Group(rep.opt.Group)
		// Clear the removed flag if the group exists: this server may have been removed earlier and added again.
		rep.removed.Store(rep.removed.Load() && rep.group == nil)
		rep.applyDesiredServers()
	}
}

// SetDesiredServers sets which servers should have a replica.
func (rep *Replica) SetDesiredServers(servers []string) {
	rep.lastDesired.Store(&servers)
	rep.opt.Groups.Enqueue(func() {
		rep.desiredServers = servers
		rep.applyDesiredServers()
	})
}

// DesiredServers returns the servers that were passed to the last call of SetDesiredServers.
func (rep *Replica) DesiredServers() []string {
	if servers := rep.lastDesired.Load(); servers != nil {
		return *servers
	}
	return nil
}

// AloneFor returns how long this replica has been the only member of its group. The others argument must be the result
// of Progress. The time is measured from the first call with an empty list.
func (rep *Replica) AloneFor(others []raft.Progress) time.Duration {
	since := rep.aloneSince.Load()
	switch {
	case len(others) > 0:
		rep.aloneSince.Store(nil)
	case since == nil:
		rep.aloneSince.Store(new(time.Now()))
	default:
		return time.Since(*since)
	}
	return 0
}

func (rep *Replica) applyDesiredServers() {
	if rep.group != nil && len(rep.desiredServers) > 0 {
		rep.group.SetDesiredServers(rep.desiredServers)
	}
}

// IsRemoved reports whether this server is no longer a member of the group.
func (rep *Replica) IsRemoved() bool { return rep.removed.Load() }

// DroppedByRescue reports whether another member has rescued the group and continued without this replica. This replica's data
// may differ from the group's, so it must be kept but not used.
func (rep *Replica) DroppedByRescue() bool { return rep.droppedByRescue.Load() }

// AbandonMembership gives up this server's former membership, so that the group can add the server again with a new, empty
// replica.
func (rep *Replica) AbandonMembership() error {
	return rep.runOnGroups(func() error { return rep.opt.Groups.Host().AbandonMember(rep.opt.Group) })
}

// AwaitLeading waits up to timeout for this server to lead and serve the stream, and reports whether it does.
func (rep *Replica) AwaitLeading(timeout time.Duration) bool {
	deadline := time.Now().Add(timeout)
	for !rep.Leadership().Leads && time.Now().Before(deadline) {
		rep.ServeIfReady()
		<-time.After(raft.TickInterval / 20)
	}
	return rep.Leadership().Leads
}

// AwaitBootstrapped waits up to timeout for this replica to be elected after Bootstrap, and reports whether it was
// elected. After the election the group is on disk. Unlike AwaitLeading, it does not wait for other servers to join.
func (rep *Replica) AwaitBootstrapped(timeout time.Duration) bool {
	select {
	case <-rep.elected:
		return true
	case <-time.After(timeout):
		return false
	}
}

// Progress returns the replication progress of the other members of the group.
func (rep *Replica) Progress() (list []raft.Progress) {
	_ = rep.runOnGroups(func() error {
		if rep.group != nil {
			list = rep.group.Progress()
		}
		return nil
	})
	return list
}

// Leave rolls back uncommitted changes, and closes the group on this server. If forget is true, Leave also removes the
// group's log from the journal. Pass true if the group was deleted on all servers.
func (rep *Replica) Leave(forget bool) error {
	return rep.runOnGroups(func() error {
		rep.opt.OnRemoved, rep.hasLeft = func() {}, true
		if h := rep.opt.Groups.Host(); forget {
			h.Forget(rep.opt.Group)
		} else {
			h.Close(rep.opt.Group)
		}
		return nil
	})
}

// NumFollowerConsumers returns the number of names that FollowerConsumers returns. It may be called on a nil Replica.
func (rep *Replica) NumFollowerConsumers() int { return len(rep.FollowerConsumers()) }

// FollowerConsumers returns the names of the stream's consumers if this replica is a follower. It returns nil if the
// replica leads or is nil.
func (rep *Replica) FollowerConsumers() []string {
	if rep == nil || rep.Leadership().Leads {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(rep.Stream.Messages.Consumers()), store.OfAnotherStream)
}

// CompareWithFollowers makes the followers compare their totals (catchup.Totals) with those of this replica, to detect a replica
// that has diverged. It does nothing unless this replica leads.
func (rep *Replica) CompareWithFollowers() {
	if rep.Leadership().Leads && rep.opt.CanCompare() {
		rep.Stream.RunBetweenTurns(false, rep.machine.CompareTotals)
	}
}

// closeFailed records that the replica has failed, so that FailedAt reports it, and closes the group on this server.
func (rep *Replica) closeFailed(err error) {
	if rep.err == nil {
		rep.err = err
		rep.failedAt.Store(new(time.Now()))
		s := rep.Stream
		s.Env.Log.Errorf("JetStream stream '%s > %s': local replica failed, reopening it: %v", s.Env.Account.Name(), s.Name, err)
		rep.opt.Groups.Host().Close(rep.opt.Group)
	}
}

// FailedAt returns when the replica failed, nil if it has not. A failed replica has to be reopened.
func (rep *Replica) FailedAt() *time.Time { return rep.failedAt.Load() }

// queueOnStream queues f for the stream's goroutine, and reports whether the queue had space. f runs between two rounds
// of message handling. Set quick if f is short: the groups' goroutine may then run f itself instead of waking the
// stream. If f returns an error or the queue is full, the replica is marked as failed and closed.
func (rep *Replica) queueOnStream(quick bool, f func() error) bool {
	ok := rep.Stream.RunBetweenTurns(quick, func() {
		if err := f(); err != nil {
			rep.opt.Groups.Enqueue(func() { rep.closeFailed(err) })
		}
	})
	if quick {
		rep.opt.Groups.ScheduleWake(rep.Stream)
	}
	if !ok && rep.err == nil {
		rep.opt.Groups.Enqueue(func() { rep.closeFailed(errStreamQueueFull) })
	}
	return ok
}

var errStreamQueueFull = errors.New("the stream does not keep up with its group")

// Applied implements raft.StateMachine.
func (rep *Replica) Applied() uint64 { return rep.machine.Applied() }

// maxInlineEntryBytes is the size of the largest entry that may be applied on the groups' goroutine instead of the
// stream's goroutine.
const maxInlineEntryBytes = 16 << 10

// Apply implements raft.StateMachine.
func (rep *Replica) Apply(index uint64, text []byte) error {
	rep.addUnsavedBytes(len(text))
	if !rep.queueOnStream(len(text) <= maxInlineEntryBytes, func() error { return rep.recordDifference(rep.machine.Apply(index, text)) }) {
		// Fail immediately. Otherwise the next entry might be queued although this one was dropped.
		return errStreamQueueFull
	}
	// Start serving direct gets as soon as the replica is current. Waiting for the next call of Maintain could be too
	// late: the leader may be lost by then, and a replica without a leader does not count as current.
	rep.serveDirectIfCurrent()
	return rep.err
}

// Replay implements raft.Replayer.
func (rep *Replica) Replay(_ uint64, text []byte) error {
	rep.queueOnStream(false, func() error { return rep.machine.RecoverMsgIDs(text) })
	return rep.err
}

// Committed implements raft.StateMachine.
func (rep *Replica) Committed(index uint64) error {
	rep.queueOnStream(true, func() error { return rep.machine.Committed(index) })
	return rep.err
}

// ReadIndexConfirmed implements raft.ReadIndexer.
func (rep *Replica) ReadIndexConfirmed(request uint64) {
	rep.queueOnStream(true, func() error {
		rep.machine.ReadIndexConfirmed(request)
		return nil
	})
}

// AcksBeforeSync implements raft.UnsyncedAcker. If sync_interval is set, acknowledgements do not wait for a sync.
func (rep *Replica) AcksBeforeSync() bool { return rep.Stream.SyncLevel() != file.SyncAlways }

// ServesReads implements raft.FollowerReader. Followers serve direct gets if the stream's configuration allows them.
func (rep *Replica) ServesReads() bool { return rep.Stream.Config().AllowDirect }

// Lead implements raft.StateMachine. A new stream is served only once a second replica has joined, so that no message
// is acknowledged while only one server has it.
func (rep *Replica) Lead(term uint64) {
	rep.term = term
	select {
	case rep.elected <- struct{}{}:
	default:
	}
	rep.servingDeferred.Store(true)
	rep.servesDirect.Store(true)
	rep.serveIfReady()
}

// Maintain does a replica's periodic work: it starts serving as soon as that is allowed, logs damaged messages, and
// arranges for the replica to be replaced if it differs from the majority. It must always be called from the same
// goroutine.
func (rep *Replica) Maintain() {
	rep.ServeIfReady()
	rep.logFetchedMessages()
	rep.resolveDifference()
	rep.serveDirectIfCurrent()
	rep.resendPullsIfDue()
	rep.askIfRemoved()
}

// NeverHadMessages reports whether the replica has never stored a message.
func (rep *Replica) NeverHadMessages() bool {
	c := rep.Stream.Config()
	return rep.Stream.Messages.State().LastSeq < max(c.FirstSeq, 1)
}

// HasGroup reports whether the replica has bootstrapped or joined its group.
func (rep *Replica) HasGroup() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group != nil })
	return yes
}

// IsPlaceholder reports whether the replica has not joined its group yet or is still catching up. The contents of such
// a replica say nothing about the stream.
func (rep *Replica) IsPlaceholder() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group == nil || !rep.group.IsVoter() })
	return yes
}

// Follow implements raft.StateMachine.
func (rep *Replica) Follow(leader string) {
	if rep.term != 0 {
		rep.servesDirect.Store(false)
		// Let a former leader serve direct gets right away, without the usual check that it is current. That check
		// needs a leader, and there may be none.
		rep.opt.Groups.Enqueue(func() { rep.beginServingDirect(true) })
	}
	rep.term = 0
	rep.servingDeferred.Store(false)
	rep.queueOnStream(false, func() error {
		if rep.streamTerm != 0 {
			rep.keepSubscriptions()
			defer rep.gate.signalDecided()
		}
		rep.streamTerm = 0
		rep.hasFollowed.Store(true)
		rep.leadership.Store(&Leadership{Leader: leader, Since: time.Now().UTC()})
		return rep.machine.Follow()
	})
}

// End implements raft.StateMachine.
func (rep *Replica) End(err error) {
	rep.Follow("")
	rep.group = nil
	if errors.Is(err, raft.ErrRemoved) {
		if errors.Is(err, raft.ErrDroppedByRescue) {
			rep.droppedByRescue.Store(true)
			s := rep.Stream
			s.Env.Log.Errorf("JetStream stream '%s > %s': it was rescued while this server was away, and has continued without the local replica, which is quarantined", s.Env.Account.Name(), s.Name)
		}
		rep.removed.Store(true)
		rep.opt.OnRemoved()
		return
	}
	if errors.Is(err, raft.ErrClosed) {
		return
	}
	rep.closeFailed(err)
}
