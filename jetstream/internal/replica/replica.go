// Package replica connects a stream on this server, which has its own goroutine, to its Raft group
// (jetstream/internal/raft).
package replica

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Groups gives access to the goroutine that runs this server's groups (jetstream/internal/cluster).
type Groups interface {
	// Call runs a function on that goroutine and waits for it; Enqueue does not wait.
	Call(f func()) error
	Enqueue(f func())
	// Host returns the groups. Only that goroutine may use them.
	Host() *raft.Host
	// Notify wakes a stream at the end of the groups' turn. Only that goroutine may call it.
	Notify(l raft.Listener)
}

// Options configure a Replica. All but Confirm, HasSpace and IsFull are required.
type Options struct {
	Server string // the name of this server
	Group  string // the name of the stream's group
	Groups Groups
	// Ask sends a request to the replica on another server.
	Ask func(server string, q *catchup.Request, a *catchup.Response) error
	// CanCompare reports whether the other servers support comparing replicas.
	CanCompare func() bool
	// Confirm records in the meta group that a new stream has formed, and reports whether it has. It may wait.
	// It is nil if the stream is known to have formed.
	Confirm func() bool
	// Led is called when this server begins to lead the stream, on the stream's goroutine.
	Led func()
	// Ended is called when this server does not belong to the group any more. It must not wait for
	// anything.
	Ended func()
	// HasSpace reports whether this server's disk has space for size bytes of messages, and IsFull whether
	// another server's disk is known to be full.
	HasSpace func(size int) bool
	IsFull   func(server string) bool
}

// Replica connects a stream on this server to its Raft group. The methods of raft.StateMachine are called on
// the groups' goroutine. That goroutine never waits for the stream's, because the stream waits for it when
// proposing a turn's changes. Any goroutine may call the other methods.
type Replica struct {
	Stream *stream.Stream

	opt     Options
	elected chan struct{} // signaled once this replica has been elected
	machine *stream.StateMachine
	state   atomic.Pointer[Leadership]
	held    atomic.Bool // it leads, and the stream does not know yet
	ended   atomic.Bool
	// leftOut is set along with ended if the group was rescued without this replica.
	leftOut atomic.Bool
	// failed is when the replica failed, nil if it has not.
	failed atomic.Pointer[time.Time]
	// servesDirect is set while the replica answers direct gets, or leads.
	servesDirect atomic.Bool
	// unsaved counts the bytes of entries and snapshots since the replica was last saved. It starts at 1.
	unsaved atomic.Int64
	// registry is nil until the replica is added to one.
	registry atomic.Pointer[Registry]
	// saved is the index up to which the replica is on disk.
	saved atomic.Uint64
	// fetched counts the reads that other replicas have answered since the last log line about them.
	fetched atomic.Int64

	told  atomic.Pointer[[]string]  // see Wanted
	alone atomic.Pointer[time.Time] // see AloneFor

	// differs is how the replica differed from its leader's when they were compared last, nil if it did not;
	// wrong is set if it must be replaced.
	differs atomic.Pointer[difference]
	wrong   atomic.Bool

	// Owned by the goroutine of the groups.
	group    *raft.Group              // nil until there is one
	term     uint64                   // in which this replica leads, 0 if it follows
	wanted   []string                 // servers that should have a replica
	err      error                    // why the replica has failed
	results  map[string]*streamResult // by requestKey
	stall    stall
	survived bool // ContinueAlone was the first rescue of the group
	left     bool // see Leave

	confirming bool // Options.Confirm is running

	lead uint64 // the term that the stream knows of; owned by its goroutine

	pulls pulls
	gate  gate
	// follows is set once the stream has heard of a leader, so it has a goroutine.
	follows atomic.Bool
	// forwarding is a semaphore, held during a leadership transfer from or to this replica.
	forwarding   chan struct{}
	givers       atomic.Int32 // calls of giveLead that have not ended
	transferring atomic.Bool  // one of them is for PrepareTransferTo

	lost time.Time // when ShouldReportLeaderless last returned true; owned by its caller
}

// The group finds the optional interfaces by type assertion, so a renamed method would go unnoticed without
// these.
var (
	_ raft.StateMachine  = (*Replica)(nil)
	_ raft.Recaller      = (*Replica)(nil)
	_ raft.Transferrer   = (*Replica)(nil)
	_ raft.ReadIndexer   = (*Replica)(nil)
	_ raft.Reader        = (*Replica)(nil)
	_ raft.UnsyncedAcker = (*Replica)(nil)
	_ raft.Limiter       = (*Replica)(nil)
)

// Leadership is who leads the stream, as this replica knows.
type Leadership struct {
	Leader string    // "" if that is not known
	Leads  bool      // this server leads, and serves the stream
	Since  time.Time // when this state began
}

// streamResult is the result of a request that the group has passed to the stream.
type streamResult struct {
	data []byte
	err  error
	done bool
}

// New makes an open stream, which has not been started, a replica of its group.
func New(s *stream.Stream, opt Options) (*Replica, error) {
	rep := &Replica{Stream: s, opt: opt, elected: make(chan struct{}, 1), forwarding: make(chan struct{}, 1), results: make(map[string]*streamResult)}
	rep.state.Store(&Leadership{Since: time.Now().UTC()})
	rep.unsaved.Store(1)
	rep.repairFromPeers()
	var err error
	rep.machine, err = s.Replicate(proposer{rep}, func(err error) { rep.opt.Groups.Enqueue(func() { rep.closeFailed(err) }) })
	rep.watchPulls()
	return rep, err
}

// Group returns the name of the group.
func (rep *Replica) Group() string { return rep.opt.Group }

// Leadership returns who leads the stream.
func (rep *Replica) Leadership() *Leadership { return rep.state.Load() }

// Bootstrap creates the group, with this replica as its only member.
func (rep *Replica) Bootstrap() error {
	return rep.runOnGroups(func() (err error) {
		rep.group, err = rep.opt.Groups.Host().Bootstrap(rep.opt.Group, rep)
		rep.passWanted()
		return err
	})
}

// Restart reopens the group if this server belongs to it, and reports whether it does. Otherwise
// the other members have to add this server.
func (rep *Replica) Restart() (found bool, err error) {
	err = rep.runOnGroups(func() (err error) {
		h := rep.opt.Groups.Host()
		rep.group = h.Group(rep.opt.Group) // its leader may have added this replica meanwhile
		if found = rep.group != nil || slices.Contains(h.Saved(), rep.opt.Group); found && rep.group == nil {
			rep.group, err = h.Restart(rep.opt.Group, rep)
		}
		rep.passWanted()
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

// findGroup looks up the replica's group, which has just added it. It must be called on the groups' goroutine.
func (rep *Replica) findGroup() {
	if rep.group == nil {
		rep.group = rep.opt.Groups.Host().Group(rep.opt.Group)
		rep.ended.Store(rep.ended.Load() && rep.group == nil) // it may have been removed before
		rep.passWanted()
	}
}

// Want sets which servers should have a replica.
func (rep *Replica) Want(servers []string) {
	rep.told.Store(&servers)
	rep.opt.Groups.Enqueue(func() {
		rep.wanted = servers
		rep.passWanted()
	})
}

// Wanted returns the servers of the last call of Want.
func (rep *Replica) Wanted() []string {
	if servers := rep.told.Load(); servers != nil {
		return *servers
	}
	return nil
}

// AloneFor returns for how long its callers have found no other members. others is the result of Progress.
func (rep *Replica) AloneFor(others []raft.Progress) time.Duration {
	since := rep.alone.Load()
	switch {
	case len(others) > 0:
		rep.alone.Store(nil)
	case since == nil:
		rep.alone.Store(new(time.Now()))
	default:
		return time.Since(*since)
	}
	return 0
}

func (rep *Replica) passWanted() {
	if rep.group != nil && len(rep.wanted) > 0 {
		rep.group.Want(rep.wanted)
	}
}

// Ended reports whether this server does not belong to the group any more.
func (rep *Replica) Ended() bool { return rep.ended.Load() }

// LeftOut reports whether the group has ended here because it was rescued without this replica. The replica
// may differ from the others: it must be kept, but not used.
func (rep *Replica) LeftOut() bool { return rep.leftOut.Load() }

// RejoinEmpty abandons this server's former member, so that the group can add a new, empty replica.
func (rep *Replica) RejoinEmpty() error {
	return rep.runOnGroups(func() error { return rep.opt.Groups.Host().AbandonMember(rep.opt.Group) })
}

// AwaitLeader waits up to timeout for this server to lead and serve the stream, and reports whether it does.
func (rep *Replica) AwaitLeader(timeout time.Duration) bool {
	deadline := time.Now().Add(timeout)
	for !rep.Leadership().Leads && time.Now().Before(deadline) {
		rep.ServeHeld()
		<-time.After(raft.TickInterval / 20)
	}
	return rep.Leadership().Leads
}

// AwaitBootstrapped is AwaitLeader for a group that Bootstrap has created: it returns when the group is on
// disk, and does not wait for other servers.
func (rep *Replica) AwaitBootstrapped(timeout time.Duration) bool {
	select {
	case <-rep.elected:
		return true
	case <-time.After(timeout):
		return false
	}
}

// Progress returns the other members of the group.
func (rep *Replica) Progress() (list []raft.Progress) {
	_ = rep.runOnGroups(func() error {
		if rep.group != nil {
			list = rep.group.Progress()
		}
		return nil
	})
	return list
}

// Leave rolls back what was not committed, and closes the group on this server. If forget is set, the group is
// gone everywhere and is removed from the journal.
func (rep *Replica) Leave(forget bool) error {
	return rep.runOnGroups(func() error {
		rep.opt.Ended, rep.left = func() {}, true
		if h := rep.opt.Groups.Host(); forget {
			h.Forget(rep.opt.Group)
		} else {
			h.Close(rep.opt.Group)
		}
		return nil
	})
}

// NumFollowerConsumers returns how many consumers the replica has while another server leads, 0 for a nil Replica.
func (rep *Replica) NumFollowerConsumers() int { return len(rep.FollowerConsumers()) }

// FollowerConsumers returns the names of those consumers.
func (rep *Replica) FollowerConsumers() []string {
	if rep == nil || rep.Leadership().Leads {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(rep.Stream.Messages.Consumers()), store.OfAnotherStream)
}

// Compare asks the other replicas to compare themselves with this one, if it leads.
func (rep *Replica) Compare() {
	if rep.Leadership().Leads && rep.opt.CanCompare() {
		rep.Stream.RunBetweenTurns(false, rep.machine.CompareTotals)
	}
}

// closeFailed closes the group on this server after a failure of the replica, which Failed then reports.
func (rep *Replica) closeFailed(err error) {
	if rep.err == nil {
		rep.err = err
		rep.failed.Store(new(time.Now()))
		s := rep.Stream
		s.Env.Log.Errorf("JetStream stream '%s > %s': local replica failed, reopening it: %v", s.Env.Account.Name(), s.Name, err)
		rep.opt.Groups.Host().Close(rep.opt.Group)
	}
}

// Failed returns when the replica failed, nil if it has not. A failed replica has to be reopened.
func (rep *Replica) Failed() *time.Time { return rep.failed.Load() }

// runInTurn runs f between the stream's turns. If quick is set, f may run on the goroutine that runs the
// groups. It reports whether f fitted into the stream's queue.
func (rep *Replica) runInTurn(quick bool, f func() error) bool {
	ok := rep.Stream.RunBetweenTurns(quick, func() {
		if err := f(); err != nil {
			rep.opt.Groups.Enqueue(func() { rep.closeFailed(err) })
		}
	})
	if quick {
		rep.opt.Groups.Notify(rep.Stream)
	}
	if !ok && rep.err == nil {
		rep.opt.Groups.Enqueue(func() { rep.closeFailed(errOverrun) })
	}
	return ok
}

var errOverrun = errors.New("the stream does not keep up with its group")

// Applied implements raft.StateMachine.
func (rep *Replica) Applied() uint64 { return rep.machine.Applied() }

// quickBytes is the size up to which an entry counts as quick to apply.
const quickBytes = 16 << 10

// Apply implements raft.StateMachine.
func (rep *Replica) Apply(index uint64, text []byte) error {
	rep.noteUnsaved(len(text))
	if !rep.runInTurn(len(text) <= quickBytes, func() error { return rep.noteDifference(rep.machine.Apply(index, text)) }) {
		return errOverrun // fail at once, or the next entry might be queued after a gap
	}
	rep.serveDirect() // the leader may be gone before Maintain runs
	return rep.err
}

// Recall implements raft.Recaller.
func (rep *Replica) Recall(_ uint64, text []byte) error {
	rep.runInTurn(false, func() error { return rep.machine.Recall(text) })
	return rep.err
}

// Committed implements raft.StateMachine.
func (rep *Replica) Committed(index uint64) error {
	rep.runInTurn(true, func() error { return rep.machine.Committed(index) })
	return rep.err
}

// ReadIndexConfirmed implements raft.ReadIndexer.
func (rep *Replica) ReadIndexConfirmed(request uint64) {
	rep.runInTurn(true, func() error {
		rep.machine.ReadIndexConfirmed(request)
		return nil
	})
}

// AcksBeforeSync implements raft.UnsyncedAcker: with a sync_interval acknowledgements do not wait for the
// disk.
func (rep *Replica) AcksBeforeSync() bool { return rep.Stream.SyncLevel() != file.SyncAlways }

// ServesReads implements raft.Reader: replicas answer direct gets, where those are allowed.
func (rep *Replica) ServesReads() bool { return rep.Stream.Config().AllowDirect }

// Lead implements raft.StateMachine. A new stream is served only once a second replica has joined, so that
// nothing is acknowledged that only one server has.
func (rep *Replica) Lead(term uint64) {
	rep.term = term
	select {
	case rep.elected <- struct{}{}:
	default:
	}
	rep.held.Store(true)
	rep.servesDirect.Store(true)
	rep.serveHeld()
}

// HasAll reports whether this replica has everything that was committed, at least up to the sequence last. It
// returns false for a nil Replica.
func (rep *Replica) HasAll(last uint64) bool {
	return rep != nil && rep.servesDirect.Load() && rep.Stream.Messages.State().LastSeq >= last
}

// Maintain does a replica's periodic work: it starts serving as soon as it may, logs damage, and has the
// replica replaced if it differs from the others. One goroutine calls it.
func (rep *Replica) Maintain() {
	rep.ServeHeld()
	rep.reportFetched()
	rep.settleDifference()
	rep.serveDirect()
	rep.remindOfPulls()
	rep.askIfRemoved()
}

// serveDirect lets a replica that is current start answering direct gets.
func (rep *Replica) serveDirect() {
	if !rep.servesDirect.Load() {
		rep.opt.Groups.Enqueue(func() { rep.beginServingDirect(false) })
	}
}

// beginServingDirect lets a follower answer direct gets if it is current or has just been the leader.
// It runs on the groups' goroutine. [JC-46]
func (rep *Replica) beginServingDirect(led bool) {
	if rep.group == nil || rep.term != 0 || !led && !rep.group.Current() {
		return
	}
	rep.servesDirect.Store(true)
	rep.runInTurn(false, rep.machine.ServeDirect)
}

// IsHeld reports whether this replica leads its group, and waits for a second one before it serves.
func (rep *Replica) IsHeld() bool { return rep.held.Load() }

// ServeHeld starts serving the stream if that was held back and no longer needs to be.
func (rep *Replica) ServeHeld() {
	if rep.held.Load() {
		rep.opt.Groups.Enqueue(rep.serveHeld)
	}
}

func (rep *Replica) serveHeld() {
	if !rep.held.Load() || rep.group == nil || rep.isIncomplete() || !rep.confirm() {
		return
	}
	rep.held.Store(false)
	term := rep.term
	rep.runInTurn(false, func() error {
		rep.lead = term
		defer rep.gate.noteSettled()
		if err := rep.machine.Lead(rep.takeSubscriptions()...); err != nil {
			return err
		}
		if rep.opt.CanCompare() {
			rep.machine.CompareTotals()
		}
		rep.endFormerPulls(term)
		rep.opt.Led()
		rep.state.Store(&Leadership{Leader: rep.opt.Server, Leads: true, Since: time.Now().UTC()})
		return nil
	})
}

// isIncomplete reports whether a stream that never had a message still lacks its second replica. A rescued
// stream needs none.
func (rep *Replica) isIncomplete() bool {
	voters, bootstrapped := 0, false
	for _, x := range rep.group.Members() {
		if x.Role&raft.Voter != 0 {
			voters++
			bootstrapped = x.ID == raft.BootstrapID
		}
	}
	return voters == 1 && bootstrapped && rep.Stream.Config().Replicas > 1 && rep.IsUnused()
}

// IsUnused reports whether the replica has never had a message.
func (rep *Replica) IsUnused() bool {
	c := rep.Stream.Config()
	return rep.Stream.Messages.State().LastSeq < max(c.FirstSeq, 1)
}

// HasGroup reports whether the replica has bootstrapped or joined its group.
func (rep *Replica) HasGroup() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group != nil })
	return yes
}

// IsPlaceholder reports whether the replica has yet to be added to its group or to catch up, so that its
// contents say nothing about the stream.
func (rep *Replica) IsPlaceholder() (yes bool) {
	_ = rep.opt.Groups.Call(func() { yes = rep.group == nil || !rep.group.IsVoter() })
	return yes
}

// confirm reports whether the stream is known to have formed. If not, it has that recorded once the group
// can elect another leader, which a joint configuration with the bootstrap member cannot.
func (rep *Replica) confirm() bool {
	confirm := rep.opt.Confirm
	if confirm == nil || !rep.IsUnused() {
		return true
	}
	if rep.confirming || slices.ContainsFunc(rep.group.Members(), func(m raft.Member) bool { return m.Role&raft.Outgoing != 0 }) {
		return false
	}
	rep.confirming = true
	rep.Stream.Env.Broker.Go("stream has formed", func() {
		ok := confirm()
		rep.opt.Groups.Enqueue(func() {
			if rep.confirming = false; ok {
				rep.opt.Confirm = nil
				rep.serveHeld()
			}
		})
	})
	return false
}

// Follow implements raft.StateMachine.
func (rep *Replica) Follow(leader string) {
	if rep.term != 0 {
		rep.servesDirect.Store(false)
		rep.opt.Groups.Enqueue(func() { rep.beginServingDirect(true) }) // there may be no leader to confirm it as current
	}
	rep.term = 0
	rep.held.Store(false)
	rep.runInTurn(false, func() error {
		if rep.lead != 0 {
			rep.keepSubscriptions()
			defer rep.gate.noteSettled()
		}
		rep.lead = 0
		rep.follows.Store(true)
		rep.state.Store(&Leadership{Leader: leader, Since: time.Now().UTC()})
		return rep.machine.Follow()
	})
}

// End implements raft.StateMachine.
func (rep *Replica) End(err error) {
	rep.Follow("")
	rep.group = nil
	if errors.Is(err, raft.ErrRemoved) {
		if errors.Is(err, raft.ErrLeftOut) {
			rep.leftOut.Store(true)
			s := rep.Stream
			s.Env.Log.Errorf("JetStream stream '%s > %s': it was rescued while this server was away, and has continued without the local replica, which is quarantined", s.Env.Account.Name(), s.Name)
		}
		rep.ended.Store(true)
		rep.opt.Ended()
		return
	}
	if errors.Is(err, raft.ErrClosed) {
		return
	}
	rep.closeFailed(err)
}

// Snapshot implements raft.StateMachine.
func (rep *Replica) Snapshot(index uint64, ask []byte) ([]byte, error) {
	if ask != nil && len(ask) == 0 && rep.results[requestKey("state", index, nil)] == nil {
		return nil, errGone // another replica took the result, and the stream has changed since
	}
	return rep.askStream("state", index, ask, func() ([]byte, error) { return rep.machine.Snapshot(index, ask) })
}

var errGone = errors.New("the state of the stream as of that change is not there any more")

// InstallSnapshot implements raft.StateMachine.
func (rep *Replica) InstallSnapshot(index uint64, part []byte, first bool) ([]byte, error) {
	rep.servesDirect.Store(false)
	rep.noteUnsaved(len(part))
	return rep.askStream("install", index, part, func() ([]byte, error) { return rep.installPart(index, part, first) })
}

var requestSeed = maphash.MakeSeed()

// requestKey returns the key of a request in Replica.results. about may be a whole part of a snapshot, so the
// key has only its hash.
func requestKey(what string, index uint64, about []byte) string {
	return fmt.Sprintf("%s %d %x", what, index, maphash.Bytes(requestSeed, about))
}

// askStream runs find on the stream's goroutine and returns raft.ErrLater. The result is returned when the
// group repeats the call.
func (rep *Replica) askStream(what string, index uint64, about []byte, find func() ([]byte, error)) ([]byte, error) {
	key := requestKey(what, index, about)
	if a := rep.results[key]; a != nil {
		if !a.done {
			return nil, raft.ErrPending
		}
		delete(rep.results, key)
		return a.data, a.err
	}
	a := new(streamResult)
	rep.results[key] = a
	rep.runInTurn(false, func() error {
		data, err := find()
		rep.opt.Groups.Enqueue(func() {
			a.data, a.err, a.done = data, err, true
			if rep.group != nil {
				rep.group.Retry()
			}
		})
		return nil
	})
	return nil, raft.ErrPending
}
