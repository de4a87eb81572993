// Package member joins a stream that has a goroutine of its own to the group of its copies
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

// Options are what a member needs. All but HasSpace and IsFull are required.
type Options struct {
	Server string // the name of this server
	Group  string // the name of the stream's group
	Groups Groups
	// Ask asks the copy on another server for a message.
	Ask func(server string, q *catchup.Question, a *catchup.Answer) error
	// CanCompare reports whether the other servers support comparing copies.
	CanCompare func() bool
	// Led is called when this server begins to lead the stream, on the stream's goroutine.
	Led func()
	// Ended is called when this server does not belong to the group any more. It must not wait for
	// anything.
	Ended func()
	// HasSpace reports whether this server's disk takes messages of some bytes, and IsFull whether another
	// server's is known to be full.
	HasSpace func(size int) bool
	IsFull   func(server string) bool
}

// Member is a copy of a stream as a machine of its group. The methods of quorum.Machine are called
// on the groups' goroutine. It never waits for the stream's goroutine, because the stream waits for
// it when proposing a turn's changes. Any goroutine may call the other methods.
type Member struct {
	Stream *stream.Stream

	opt     Options
	elected chan struct{} // has an element once this copy has been elected
	copy    *stream.Copy
	state   atomic.Pointer[Leadership]
	held    atomic.Bool // it leads, and the stream does not know yet
	ended   atomic.Bool
	// leftOut is set along with ended if the others have gone on without this copy.
	leftOut atomic.Bool
	// failed is when the copy failed, nil if it has not.
	failed atomic.Pointer[time.Time]
	// answering is set while the copy answers direct gets, or leads.
	answering atomic.Bool
	// unsaved counts the bytes of entries and states since the copy was last saved. It starts at 1.
	unsaved atomic.Int64
	// registry is nil until the copy is added to one.
	registry atomic.Pointer[Registry]
	// saved is the index up to which the copy is on disk.
	saved atomic.Uint64
	// fetched counts the reads that other copies have answered since the last log line about them.
	fetched atomic.Int64

	told  atomic.Pointer[[]string]  // see Wanted
	alone atomic.Pointer[time.Time] // see AloneFor

	// differs is how the copy differed from its leader's when they were compared last, nil if it did not;
	// wrong is set if it must be replaced.
	differs atomic.Pointer[difference]
	wrong   atomic.Bool

	// Owned by the goroutine of the groups.
	group    *raft.Group        // nil until there is one
	term     uint64             // in which this copy leads, 0 if it follows
	wanted   []string           // servers that shall have a copy
	err      error              // why it cannot go on
	answers  map[string]*answer // by question
	stall    stall
	survived bool // GoOnAlone was the first rescue of the group
	left     bool // see Leave

	lead uint64 // the term that the stream knows of; owned by its goroutine

	pulls pulls
	gate  gate
	// follows is set once the stream has heard of a leader, so it has a goroutine.
	follows atomic.Bool
	// relaying has an element while this copy hands over, or takes over.
	relaying  chan struct{}
	givers    atomic.Int32 // calls of giveLead that have not ended
	resigning atomic.Bool  // one of them is for Resign

	lost time.Time // when ShouldReportLost last returned true; owned by its caller
}

// Leadership is who leads the stream, as this copy knows.
type Leadership struct {
	Leader string    // "" if that is not known
	Leads  bool      // this server leads, and serves the stream
	Since  time.Time // when this state began
}

// answer is the result of a request that the group has passed to the stream.
type answer struct {
	data []byte
	err  error
	done bool
}

// New makes an open stream, which has not been started, a copy of its group.
func New(s *stream.Stream, opt Options) (*Member, error) {
	m := &Member{Stream: s, opt: opt, elected: make(chan struct{}, 1), relaying: make(chan struct{}, 1), answers: make(map[string]*answer)}
	m.state.Store(&Leadership{Since: time.Now().UTC()})
	m.unsaved.Store(1)
	m.healFromOthers()
	var err error
	m.copy, err = s.Share(proposer{m}, func(err error) { m.opt.Groups.Enqueue(func() { m.closeFailed(err) }) })
	m.watchPulls()
	return m, err
}

// Group returns the name of the group.
func (m *Member) Group() string { return m.opt.Group }

// Leadership returns who leads the stream.
func (m *Member) Leadership() *Leadership { return m.state.Load() }

// Found begins the group, with this copy alone.
func (m *Member) Found() error {
	return m.runOnGroups(func() (err error) {
		m.group, err = m.opt.Groups.Host().Found(m.opt.Group, m)
		m.passWanted()
		return err
	})
}

// Restart reopens the group if this server belongs to it, and reports whether it does. Otherwise
// the other members have to add this server.
func (m *Member) Restart() (found bool, err error) {
	err = m.runOnGroups(func() (err error) {
		h := m.opt.Groups.Host()
		m.group = h.Group(m.opt.Group) // whose leader may have taken this copy in meanwhile
		if found = m.group != nil || slices.Contains(h.Saved(), m.opt.Group); found && m.group == nil {
			m.group, err = h.Restart(m.opt.Group, m)
		}
		m.passWanted()
		return err
	})
	return found, err
}

// runOnGroups runs f on the goroutine of the groups and returns its error.
func (m *Member) runOnGroups(f func() error) error {
	var err error
	ended := m.opt.Groups.Call(func() { err = f() })
	return cmp.Or(ended, err)
}

// FindGroup looks up the member's group, which has just added it. It must be called on the groups'
// goroutine.
func (m *Member) FindGroup() {
	if m.group == nil {
		m.group = m.opt.Groups.Host().Group(m.opt.Group)
		m.ended.Store(m.ended.Load() && m.group == nil) // it may have been removed before
		m.passWanted()
	}
}

// Want sets which servers shall have a copy.
func (m *Member) Want(servers []string) {
	m.told.Store(&servers)
	m.opt.Groups.Enqueue(func() {
		m.wanted = servers
		m.passWanted()
	})
}

// Wanted returns the servers of the last call of Want.
func (m *Member) Wanted() []string {
	if servers := m.told.Load(); servers != nil {
		return *servers
	}
	return nil
}

// AloneFor returns for how long its callers have found no other members. others is the result of Copies.
func (m *Member) AloneFor(others []raft.Copy) time.Duration {
	since := m.alone.Load()
	switch {
	case len(others) > 0:
		m.alone.Store(nil)
	case since == nil:
		m.alone.Store(new(time.Now()))
	default:
		return time.Since(*since)
	}
	return 0
}

func (m *Member) passWanted() {
	if m.group != nil && len(m.wanted) > 0 {
		m.group.Want(m.wanted)
	}
}

// Ended reports whether this server does not belong to the group any more.
func (m *Member) Ended() bool { return m.ended.Load() }

// LeftOut reports whether the group has ended here because the others have gone on without this
// copy. The copy may differ from theirs: it must be kept, but not used.
func (m *Member) LeftOut() bool { return m.leftOut.Load() }

// RejoinEmpty abandons this server's former member, so that the group can add a new, empty copy.
func (m *Member) RejoinEmpty() error {
	return m.runOnGroups(func() error { return m.opt.Groups.Host().AbandonMember(m.opt.Group) })
}

// AwaitLeader waits up to patience for this server to lead and serve the stream, and reports
// whether it does.
func (m *Member) AwaitLeader(patience time.Duration) bool {
	deadline := time.Now().Add(patience)
	for !m.Leadership().Leads && time.Now().Before(deadline) {
		m.ServeHeld()
		<-time.After(raft.TickInterval / 20)
	}
	return m.Leadership().Leads
}

// AwaitFounded is AwaitLeader for a group that Found has begun: it returns when the group is on
// disk, and does not wait for other servers.
func (m *Member) AwaitFounded(patience time.Duration) bool {
	select {
	case <-m.elected:
		return true
	case <-time.After(patience):
		return false
	}
}

// Copies returns the other members of the group.
func (m *Member) Copies() (list []raft.Copy) {
	_ = m.runOnGroups(func() error {
		if m.group != nil {
			list = m.group.Copies()
		}
		return nil
	})
	return list
}

// Leave rolls back what was not agreed on, and closes the group on this server. If forget is set,
// the group is gone everywhere and is removed from the journal.
func (m *Member) Leave(forget bool) error {
	return m.runOnGroups(func() error {
		m.opt.Ended, m.left = func() {}, true
		if h := m.opt.Groups.Host(); forget {
			h.Forget(m.opt.Group)
		} else {
			h.Close(m.opt.Group)
		}
		return nil
	})
}

// HasLeft reports whether Leave has run. It is for the goroutine of the groups.
func (m *Member) HasLeft() bool { return m.left }

// NumFollowing returns how many consumers the copy has while another server leads, 0 for a nil Member.
func (m *Member) NumFollowing() int { return len(m.ListFollowing()) }

// ListFollowing returns the names of those consumers.
func (m *Member) ListFollowing() []string {
	if m == nil || m.Leadership().Leads {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.Stream.Messages.Consumers()), store.OfAnotherStream)
}

// Compare asks the other copies to compare themselves with this one, if it leads.
func (m *Member) Compare() {
	if m.Leadership().Leads && m.opt.CanCompare() {
		m.Stream.RunBetweenTurns(false, m.copy.Compare)
	}
}

// closeFailed closes the group on this server, because the copy cannot go on: Failed says so.
func (m *Member) closeFailed(err error) {
	if m.err == nil {
		m.err = err
		m.failed.Store(new(time.Now()))
		s := m.Stream
		s.Env.Log.Errorf("JetStream stream '%s > %s': the copy on this server cannot go on, and is opened anew: %v", s.Env.Account.Name(), s.Name, err)
		m.opt.Groups.Host().Close(m.opt.Group)
	}
}

// Failed returns when the copy failed, nil if it has not. A failed copy has to be reopened.
func (m *Member) Failed() *time.Time { return m.failed.Load() }

// runInTurn runs f between the stream's turns. If quick is set, f may run on the goroutine that
// runs the groups. It reports whether the stream had room for f.
func (m *Member) runInTurn(quick bool, f func() error) bool {
	ok := m.Stream.RunBetweenTurns(quick, func() {
		if err := f(); err != nil {
			m.opt.Groups.Enqueue(func() { m.closeFailed(err) })
		}
	})
	if quick {
		m.opt.Groups.Notify(m.Stream)
	}
	if !ok && m.err == nil {
		m.opt.Groups.Enqueue(func() { m.closeFailed(errOverrun) })
	}
	return ok
}

var errOverrun = errors.New("the stream does not keep up with its group")

// Applied implements quorum.Machine.
func (m *Member) Applied() uint64 { return m.copy.Applied() }

// quickBytes is the size up to which an entry counts as quick to apply.
const quickBytes = 16 << 10

// Redo implements quorum.Machine.
func (m *Member) Redo(index uint64, text []byte) error {
	m.noteUnsaved(len(text))
	if !m.runInTurn(len(text) <= quickBytes, func() error { return m.noteDifference(m.copy.Redo(index, text)) }) {
		return errOverrun // at once, or the next entry might find room
	}
	m.answerDirect() // the leader may be gone before Maintain runs
	return m.err
}

// Recall implements quorum.Recaller.
func (m *Member) Recall(_ uint64, text []byte) error {
	m.runInTurn(false, func() error { return m.copy.Recall(text) })
	return m.err
}

// Release implements quorum.Machine.
func (m *Member) Release(index uint64) error {
	m.runInTurn(true, func() error { return m.copy.Release(index) })
	return m.err
}

// Confirm implements quorum.Confirmer.
func (m *Member) Confirm(question uint64) {
	m.runInTurn(true, func() error {
		m.copy.Confirm(question)
		return nil
	})
}

// MayForget implements quorum.Forgiver: with a sync_interval acknowledgements do not wait for the disk.
func (m *Member) MayForget() bool { return m.Stream.SyncLevel() != file.SyncAlways }

// IsRead implements quorum.Reader: copies answer direct gets, where those are allowed.
func (m *Member) IsRead() bool { return m.Stream.Config().AllowDirect }

// Lead implements quorum.Machine. A stream that is being made serves when a majority of its
// copies is there: nothing is acknowledged that only one server has.
func (m *Member) Lead(term uint64) {
	m.term = term
	select {
	case m.elected <- struct{}{}:
	default:
	}
	m.held.Store(true)
	m.answering.Store(true)
	m.serveHeld()
}

// HasAll reports whether this copy has everything that was agreed on, at least up to the sequence
// last. It returns false for a nil Member.
func (m *Member) HasAll(last uint64) bool {
	return m != nil && m.answering.Load() && m.Stream.Messages.State().LastSeq >= last
}

// Maintain does a copy's periodic work: it starts serving as soon as it may, logs damage, and has
// the copy replaced if it differs from the others. One goroutine calls it.
func (m *Member) Maintain() {
	m.ServeHeld()
	m.reportFetched()
	m.settleDifference()
	m.answerDirect()
	m.remindOfPulls()
	m.askIfRemoved()
}

// answerDirect lets a copy that is current start answering direct gets.
func (m *Member) answerDirect() {
	if !m.answering.Load() {
		m.opt.Groups.Enqueue(func() { m.beginAnswering(false) })
	}
}

// beginAnswering lets a follower answer direct gets if it is current or has just been the leader.
// It runs on the groups' goroutine. [JC-46]
func (m *Member) beginAnswering(led bool) {
	if m.group == nil || m.term != 0 || !led && !m.group.Current() {
		return
	}
	m.answering.Store(true)
	m.runInTurn(false, m.copy.AnswerDirect)
}

// IsHeld reports whether this replica leads its group, and waits for a second one before it serves.
func (m *Member) IsHeld() bool { return m.held.Load() }

// ServeHeld starts serving the stream if that was held back and no longer needs to be.
func (m *Member) ServeHeld() {
	if m.held.Load() {
		m.opt.Groups.Enqueue(m.serveHeld)
	}
}

func (m *Member) serveHeld() {
	if !m.held.Load() || m.group == nil || m.isIncomplete() {
		return
	}
	m.held.Store(false)
	term := m.term
	m.runInTurn(false, func() error {
		m.lead = term
		defer m.gate.noteSettled()
		if err := m.copy.Lead(m.takeSubscriptions()...); err != nil {
			return err
		}
		if m.opt.CanCompare() {
			m.copy.Compare()
		}
		m.endFormerPulls(term)
		m.opt.Led()
		m.state.Store(&Leadership{Leader: m.opt.Server, Leads: true, Since: time.Now().UTC()})
		return nil
	})
}

// isIncomplete reports whether a stream that never had a message has no second copy yet. One that was
// rescued need not have one.
func (m *Member) isIncomplete() bool {
	voters, founder := 0, false
	for _, x := range m.group.Members() {
		if x.Role&raft.Voter != 0 {
			voters++
			founder = x.ID == raft.FounderID
		}
	}
	c := m.Stream.Config()
	return voters == 1 && founder && c.Replicas > 1 && m.Stream.Messages.State().LastSeq < max(c.FirstSeq, 1)
}

// Follow implements quorum.Machine.
func (m *Member) Follow(leader string) {
	if m.term != 0 {
		m.answering.Store(false)
		m.opt.Groups.Enqueue(func() { m.beginAnswering(true) }) // nobody may be left to say that it is current
	}
	m.term = 0
	m.held.Store(false)
	m.runInTurn(false, func() error {
		if m.lead != 0 {
			m.keepSubscriptions()
			defer m.gate.noteSettled()
		}
		m.lead = 0
		m.follows.Store(true)
		m.state.Store(&Leadership{Leader: leader, Since: time.Now().UTC()})
		return m.copy.Follow()
	})
}

// End implements quorum.Machine.
func (m *Member) End(err error) {
	m.Follow("")
	m.group = nil
	if errors.Is(err, raft.ErrRemoved) {
		if errors.Is(err, raft.ErrLeftOut) {
			m.leftOut.Store(true)
			s := m.Stream
			s.Env.Log.Errorf("JetStream stream '%s > %s': it was rescued while this server was away, and has gone on without the copy here, which is put aside", s.Env.Account.Name(), s.Name)
		}
		m.ended.Store(true)
		m.opt.Ended()
		return
	}
	if errors.Is(err, raft.ErrClosed) {
		return
	}
	m.closeFailed(err)
}

// State implements quorum.Machine.
func (m *Member) State(index uint64, ask []byte) ([]byte, error) {
	if ask != nil && len(ask) == 0 && m.answers[requestKey("state", index, nil)] == nil {
		return nil, errGone // another copy has got it, and the stream has gone on
	}
	return m.askStream("state", index, ask, func() ([]byte, error) { return m.copy.State(index, ask) })
}

var errGone = errors.New("the state of the stream as of that change is not there any more")

// Install implements quorum.Machine.
func (m *Member) Install(index uint64, part []byte, first bool) ([]byte, error) {
	m.answering.Store(false)
	m.noteUnsaved(len(part))
	return m.askStream("install", index, part, func() ([]byte, error) { return m.installPart(index, part, first) })
}

var requestSeed = maphash.MakeSeed()

// requestKey returns the key of a request in Member.answers. about may be a whole part of a state, so
// the key has only its hash.
func requestKey(what string, index uint64, about []byte) string {
	return fmt.Sprintf("%s %d %x", what, index, maphash.Bytes(requestSeed, about))
}

// askStream runs find on the stream's goroutine and returns quorum.ErrLater. The result is returned
// when the group repeats the call.
func (m *Member) askStream(what string, index uint64, about []byte, find func() ([]byte, error)) ([]byte, error) {
	key := requestKey(what, index, about)
	if a := m.answers[key]; a != nil {
		if !a.done {
			return nil, raft.ErrLater
		}
		delete(m.answers, key)
		return a.data, a.err
	}
	a := new(answer)
	m.answers[key] = a
	m.runInTurn(false, func() error {
		data, err := find()
		m.opt.Groups.Enqueue(func() {
			a.data, a.err, a.done = data, err, true
			if m.group != nil {
				m.group.Retry()
			}
		})
		return nil
	})
	return nil, raft.ErrLater
}
