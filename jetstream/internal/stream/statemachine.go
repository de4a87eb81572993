package stream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/queue"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// StateMachine is the local replica of a stream, as the state machine of its Raft group. Its methods are
// called on the stream's goroutine.
type StateMachine struct {
	stream *Stream

	current bool // it may answer direct gets while it follows

	// Used while sending a snapshot to another replica.
	source catchup.Sender
	first  []byte // the first part of the store's snapshot
	notes  []note // the state that is not in the store

	saving   sync.Mutex // held by Save
	compared uint64     // the last entry that asked followers to compare their totals

	// Used while receiving a snapshot.
	target catchup.Receiver
	begun  bool // the store's part of the snapshot has begun
}

// Replicate makes an open stream a replica in its Raft group. The stream is a follower until Lead is
// called. onFailure is called if the replica is the leader and cannot store its changes: another
// replica must then lead.
func (s *Stream) Replicate(group Proposer, onFailure func(error)) (*StateMachine, error) {
	err := s.stopLeading(s.commitChanges)
	s.log, s.events, s.stepDown = groupLog{Messages: s.FileStore(), Proposer: group}, queue.New[func()](maxEvents), onFailure
	return &StateMachine{stream: s}, err
}

// SaveGroup notes on disk that the stream belongs to a group, "" for none.
func (s *Stream) SaveGroup(group string) error {
	var err error
	gone := s.Inspect(func() {
		s.Group = group
		err = s.Save(s.committedConfig)
	})
	return errors.Join(gone, err)
}

// maxEvents bounds the events that a group has queued for its stream.
const maxEvents = 1 << 20

// RunBetweenTurns queues do to run between the turns of a replicated stream, before any work for
// clients. It reports whether there was space. If later is set, the caller calls Work or Notify soon.
func (s *Stream) RunBetweenTurns(later bool, do func()) bool {
	if later {
		return s.events.PushQuietly(do)
	}
	defer s.inbox.signal()
	return s.events.Push(do)
}

// Notify wakes the stream's goroutine.
func (s *Stream) Notify() { s.inbox.signal() }

// Applied returns the index of the last entry that the replica has applied.
func (sm *StateMachine) Applied() uint64 { return sm.stream.Messages.State().Applied }

// Mark is the position of a replica. Once it is saved, the group's log may be truncated up to it.
type Mark struct {
	Index uint64
	ids   savedIDs
}

// Mark returns the committed position of the replica. A leader may have applied more than that.
func (sm *StateMachine) Mark() Mark {
	s := sm.stream
	m := Mark{Index: sm.Applied(), ids: savedIDs{Seq: s.Messages.State().LastSeq}}
	if s.isLeading() {
		m.Index, m.ids.Seq = s.committed, s.lastCommitted
	}
	s.dedupe.expire(s.clock.Read())
	for _, r := range s.dedupe.rows() {
		if r.Seq > 0 && r.Seq <= m.ids.Seq {
			m.ids.IDs = append(m.ids.IDs, r)
		}
	}
	m.ids.Last = s.dedupe.findID(m.ids.Seq)
	return m
}

// Save makes the replica durable up to a mark. Any goroutine may call it.
func (sm *StateMachine) Save(m *Mark) error {
	sm.saving.Lock()
	defer sm.saving.Unlock()
	if err := sm.stream.Messages.Sync(); err != nil || m.Index == 0 { // a snapshot that is being installed may lack ids
		return err
	}
	if err := sm.stream.writeIDs(&m.ids); !errors.Is(err, store.ErrTooLarge) {
		return err
	}
	return nil // after a restart the ids are read from the messages
}

// Apply applies a committed entry that another replica has proposed.
func (sm *StateMachine) Apply(index uint64, text []byte) error {
	defer sm.stream.countUsage()
	var notes []note
	if err := sm.stream.unlessBroken(func() (err error) { notes, err = sm.stream.applyEntry(index, text); return err }); err != nil {
		return err
	}
	if sm.current && slices.ContainsFunc(notes, func(n note) bool { return n.Kind == noteConfig }) {
		if err := sm.ServeDirect(); err != nil {
			return err
		}
	}
	return compareTotals(index, notes, sm.stream.Messages)
}

// Recall restores the message ids from an entry that the replica has already applied: the saved ids
// may be older, and the messages themselves may be gone.
func (sm *StateMachine) Recall(text []byte) error {
	notes, changes, err := ParseEntry(text)
	var ids []idRow
	if err == nil && len(changes) > 0 {
		err = format.EachMessage(changes, func(m *store.Record) { ids = appendID(ids, m) })
	}
	sm.stream.dedupe.addAll(append(ids, idsInNotes(notes)...))
	sm.stream.noteErasures(sm.Applied(), changes) // the log still has the message
	return err
}

// Committed is called when the leader's own entries are committed up to index. The next turn proposes
// the changes that had to wait for that.
func (sm *StateMachine) Committed(index uint64) error {
	return sm.stream.unlessBroken(func() error { return sm.stream.release(index) })
}

// CompareTotals asks the followers to compare their totals with this replica's, if it is the leader and has
// changed since the last comparison.
func (sm *StateMachine) CompareTotals() {
	if s := sm.stream; s.isLeading() && s.Messages.State().LastSeq > 0 && sm.Applied() > sm.compared {
		sm.compared = sm.Applied() + 1
		s.mustCommit, s.notes = true, append(s.notes, note{Kind: noteTotals})
	}
}

// Lead makes this replica the leader: the stream serves, and its consumers deliver. It adopts the
// subscriptions in before, which are to its subjects.
func (sm *StateMachine) Lead(before ...*core.Subscription) error {
	s := sm.stream
	s.unsubscribe()
	s.lead()
	failed := errors.Join(s.adoptLimits(), s.RecoverConsumers(), s.Serve(before...)) // even if it is broken: Follow ends these subscriptions
	if err := s.unlessBroken(func() error { return failed }); err != nil {
		return fmt.Errorf("lead stream %s: %w", s.Name, err)
	}
	s.Resume()
	s.syncSources()
	return nil
}

// adoptLimits gives the store the limits of the configuration. A follower's store only repeats the
// leader's removals, and still has the limits that it was opened with.
func (s *Stream) adoptLimits() error {
	before := s.Messages.State().Messages
	err := s.Messages.SetLimits(layout.LimitsOf(s.Config()))
	if s.Messages.State().Messages != before { // the last leader did not enforce them
		s.change()
	}
	return err
}

// BeginTransfer calls next, which transfers the leadership, once all deliveries have been proposed.
// Nothing is delivered after that, unless this replica remains the leader.
func (sm *StateMachine) BeginTransfer(next func() error) {
	s := sm.stream
	if s.mustCommit = s.mustCommit || s.isLeading(); s.mustCommit {
		s.commitTurn()
	}
	if s.mustCommit { // too many entries are uncommitted: retry when some are committed
		s.events.Push(func() { sm.BeginTransfer(next) })
	} else if next() == nil && s.isLeading() {
		s.changed, s.mustCommit = true, true // so the next turn waits
	}
}

// WatchPulls sets the consumers' Env.PullsChanged. Call it before the stream starts.
func (sm *StateMachine) WatchPulls(changed func()) { sm.stream.consumerEnv.PullsChanged = changed }

// EachLongPull calls Consumer.EachLongPull on all consumers.
func (sm *StateMachine) EachLongPull(f func(reply []byte)) (newer bool) {
	for _, x := range sm.stream.consumers {
		newer = x.EachLongPull(f) || newer
	}
	return newer
}

// ServeDirect lets a follower answer direct gets, which it keeps doing when its leader is gone. From
// then on it starts and stops as allow_direct changes.
func (sm *StateMachine) ServeDirect() error {
	s := sm.stream
	if sm.current = true; !s.isLeading() && !s.Config().AllowDirect {
		s.unsubscribe()
	}
	s.subsMu.Lock()
	defer s.subsMu.Unlock()
	if s.isLeading() || s.stopping.Load() || len(s.subs) > 0 || !s.Config().AllowDirect {
		return nil
	}
	subs, err := s.Env.Host.ServeDirect(s, s.Name)
	s.subs = subs
	return err
}

// ReadIndexConfirmed is called when the group has confirmed a request from entryLog.ReadIndex.
func (sm *StateMachine) ReadIndexConfirmed(request uint64) {
	if s := sm.stream; s.isLeading() {
		s.confirmed = request
		s.finishWaiting()
	}
}

// AwaitCommitted returns when all that can be read from the stream now is committed. It does not wait
// if the stream is not replicated, or if nothing is uncommitted.
func (s *Stream) AwaitCommitted() error {
	if s.events == nil || s.Messages.State().Applied <= s.committedIndex.Load() {
		return nil
	}
	return s.RunThen(func() {}, nil)
}

// Follow rolls back the uncommitted changes, and makes this replica a follower.
func (sm *StateMachine) Follow() error {
	if !sm.stream.isLeading() {
		return nil
	}
	err := sm.stream.stopLeading(sm.stream.FileStore().Rollback)
	sm.stream.broken = cmp.Or(sm.stream.broken, err)
	return err
}
