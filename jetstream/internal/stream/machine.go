package stream

import (
	"cmp"
	"encoding/binary"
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

// StateMachine is one copy of a stream as a machine of its group (jetstream/internal/raft). Its methods are
// called on the stream's goroutine.
type StateMachine struct {
	stream *Stream

	current bool // it may answer direct gets while it follows

	// Used while sending the state to another copy.
	source catchup.Sender
	first  []byte // the first part of what the store has
	notes  []note // the state that is not in the store

	saving   sync.Mutex // held by Save
	compared uint64     // the entry at which the others last compared themselves with this copy

	// Used while receiving the state.
	target catchup.Receiver
	begun  bool // the store's part of the state has begun
}

// Replicate makes an open stream a copy in its group, which agrees on the leader's changes. The stream
// follows until Lead is called. fail is called if the copy leads and cannot store its changes:
// another copy must then lead.
func (s *Stream) Replicate(group Proposer, fail func(error)) (*StateMachine, error) {
	err := s.stopLeading(s.commitChanges)
	s.log, s.events, s.giveUp = groupLog{Messages: s.FileStore(), Proposer: group}, queue.New[func()](maxEvents), fail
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
// clients. It reports whether there was room. If later is set, the caller calls Work or Notify soon.
func (s *Stream) RunBetweenTurns(later bool, do func()) bool {
	if later {
		return s.events.PushQuietly(do)
	}
	defer s.inbox.signal()
	return s.events.Push(do)
}

// Notify wakes the stream's goroutine.
func (s *Stream) Notify() { s.inbox.signal() }

// Applied returns the index of the last entry that is in the copy.
func (sm *StateMachine) Applied() uint64 { return sm.stream.Messages.State().Applied }

// Mark is the position of a copy. Once it is saved, the group's log may be cut up to there.
type Mark struct {
	Index uint64
	ids   savedIDs
}

// Mark returns the agreed position of the copy. A leader may have applied more than that.
func (sm *StateMachine) Mark() Mark {
	s := sm.stream
	m := Mark{Index: sm.Applied(), ids: savedIDs{Seq: s.Messages.State().LastSeq}}
	if s.isLeading() {
		m.Index, m.ids.Seq = s.committed, s.lastCommitted
	}
	s.dedupe.Expire(s.clock.Read())
	for _, r := range s.dedupe.Rows() {
		if r.Seq > 0 && r.Seq <= m.ids.Seq {
			m.ids.IDs = append(m.ids.IDs, r)
		}
	}
	m.ids.Last = s.dedupe.FindID(m.ids.Seq)
	return m
}

// Save puts the copy on disk as of a mark. Any goroutine may call it.
func (sm *StateMachine) Save(m *Mark) error {
	sm.saving.Lock()
	defer sm.saving.Unlock()
	if err := sm.stream.Messages.Sync(); err != nil || m.Index == 0 { // a state that is being installed may lack ids
		return err
	}
	if err := sm.stream.writeIDs(&m.ids); !errors.Is(err, store.ErrTooLarge) {
		return err
	}
	return nil // after a restart the ids are read from the messages
}

// Apply applies an entry of another leader.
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

// Recall restores the message ids from an entry that the copy has already applied: the saved ids
// may be older, and the messages themselves may be gone.
func (sm *StateMachine) Recall(text []byte) error {
	notes, changes, err := ParseEntry(text)
	var came []idRow
	if err == nil && len(changes) > 0 {
		err = format.EachMessage(changes, func(m *store.Record) { came = appendID(came, m) })
	}
	sm.stream.dedupe.RememberAll(append(came, idsInEntry(notes)...))
	sm.stream.noteErasures(sm.Applied(), changes) // the log still has the message
	return err
}

// Committed is called when the leader's own work is agreed on up to an index. The next turn
// proposes what there was no room for.
func (sm *StateMachine) Committed(index uint64) error {
	return sm.stream.unlessBroken(func() error { return sm.stream.release(index) })
}

// Compare asks the others to compare their copies with this one, if it leads and has changed since.
func (sm *StateMachine) Compare() {
	if s := sm.stream; s.isLeading() && s.Messages.State().LastSeq > 0 && sm.Applied() > sm.compared {
		sm.compared = sm.Applied() + 1
		s.must, s.notes = true, append(s.notes, note{Kind: noteTotals})
	}
}

// Lead makes this copy the leader: the stream serves, and its consumers deliver. It takes over
// before, which are subscriptions to its subjects.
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

// BeginTransfer calls next, which transfers the leadership, once the others know of everything that was
// delivered. Nothing is delivered after that, unless this copy goes on leading.
func (sm *StateMachine) BeginTransfer(next func() error) {
	s := sm.stream
	if s.must = s.must || s.isLeading(); s.must {
		s.commitTurn()
	}
	if s.must { // too much is under way: again when some of it is agreed on
		s.events.Push(func() { sm.BeginTransfer(next) })
	} else if next() == nil && s.isLeading() {
		s.changed, s.must = true, true // so the next turn waits
	}
}

// WatchPulls sets the consumers' Env.PullsChanged. Call it before the stream starts.
func (sm *StateMachine) WatchPulls(changed func()) { sm.stream.consumerEnv.PullsChanged = changed }

// EachLongPull is that of all consumers.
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

// ReadIndexConfirmed is called when the group has confirmed this leader for a question (entry.Log).
func (sm *StateMachine) ReadIndexConfirmed(question uint64) {
	if s := sm.stream; s.isLeading() {
		s.confirmed = question
		s.finishWaiting()
	}
}

// AwaitCommitted returns when all that can be read from the stream now is agreed on. It does not wait
// if the stream is not replicated, or if nothing is under way.
func (s *Stream) AwaitCommitted() error {
	if s.events == nil || s.Messages.State().Applied <= s.committedIndex.Load() {
		return nil
	}
	return s.RunThen(func() {}, nil)
}

// Follow rolls back what was not agreed on, and makes this copy a follower.
func (sm *StateMachine) Follow() error {
	if !sm.stream.isLeading() {
		return nil
	}
	err := sm.stream.stopLeading(sm.stream.FileStore().Rollback)
	sm.stream.broken = cmp.Or(sm.stream.broken, err)
	return err
}

// A part of the state of a stream is
//
//	'n' | where the next notes begin, 0 for no more | an entry with notes only
//	's' | a part of the store's state, from jetstream/internal/catchup
//
// and a request for one is the same letter, then where the notes begin or jetstream/internal/catchup's question.
const (
	partNotes = 'n'
	partStore = 's'
)

// Snapshot returns a part of the state for a copy that lacks what the group's log has forgotten.
func (sm *StateMachine) Snapshot(index uint64, ask []byte) (part []byte, err error) {
	s, messages := sm.stream, sm.stream.FileStore()
	defer func() { s.must = s.pause.Note(err, s.inbox.signal) || s.must }() // also what nobody waits for
	switch {
	case ask == nil:
		if sm.first, err = sm.source.Snapshot(messages, index, nil); err == nil {
			sm.notes, err = s.allNotes()
		}
		if err != nil {
			return nil, err
		}
		return sm.packNotes(0)
	case ask[0] == partNotes:
		from, n := binary.Uvarint(ask[1:])
		if n <= 0 || from > uint64(len(sm.notes)) {
			return nil, errMalformedEntry
		}
		return sm.packNotes(int(from))
	case len(ask) == 1:
		return append([]byte{partStore}, sm.first...), nil
	}
	part, err = sm.source.Snapshot(messages, index, ask[1:])
	return append([]byte{partStore}, part...), err
}

// packNotes returns a part with notes.
func (sm *StateMachine) packNotes(from int) ([]byte, error) {
	text, next, err := packNotes(sm.notes, from)
	return append(binary.AppendUvarint([]byte{partNotes}, uint64(next)), text...), err
}

// allNotes returns everything that belongs to the stream beside what its store has.
func (s *Stream) allNotes() ([]note, error) {
	notes := []note{{Kind: noteConfig, Config: s.committedConfig}}
	err := layout.EachConsumer(s.Env.FS, s.Dir, func(n layout.ConsumerNote) {
		notes = append(notes, note{Kind: noteConsumer, Consumer: n})
	})
	if err != nil {
		return nil, err
	}
	for _, r := range s.dedupe.Rows() {
		notes = append(notes, note{Kind: noteID, ID: r})
	}
	return append(notes, note{Kind: noteID, ID: idRow{ID: s.dedupe.Last}}), nil
}

// InstallSnapshot takes a part of another copy's state, and returns what to ask for next, nil if this
// copy is as of that index.
func (sm *StateMachine) InstallSnapshot(index uint64, part []byte, first bool) (ask []byte, err error) {
	s := sm.stream
	if first {
		s.unsubscribe()
		sm.target, sm.begun, sm.current = catchup.Receiver{}, false, false
		s.dedupe = msgIDs{Window: s.dedupe.Window}
		if err = s.FileStore().BeginImage(); err == nil {
			s.snapshots.Add(1) // its position is 0 by now, and nothing is removed yet
			err = layout.ClearConsumers(s.Env.FS, s.Dir)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(part) == 0 {
		return nil, errMalformedEntry
	}
	if part[0] == partNotes {
		return sm.installNotes(part[1:])
	}
	ask, err = sm.target.InstallSnapshot(s.FileStore(), index, part[1:], !sm.begun, func(*store.Record) {})
	sm.begun = true
	s.countUsage()
	if err != nil || ask != nil {
		return append([]byte{partStore}, ask...), err
	}
	if err := s.scheduleSweep(); err != nil {
		return nil, err
	}
	return nil, sm.Save(new(sm.Mark())) // with the ids, whose messages may be gone
}

// installNotes installs a part with notes.
func (sm *StateMachine) installNotes(part []byte) (ask []byte, err error) {
	s := sm.stream
	next, n := binary.Uvarint(part)
	if n <= 0 {
		return nil, errMalformedEntry
	}
	notes, _, err := ParseEntry(part[n:])
	if err == nil {
		err = s.writeNotes(notes)
	}
	if err != nil {
		return nil, err
	}
	for _, n := range notes {
		switch {
		case n.Kind == noteConfig:
			if err := s.configure(n.Config); err != nil {
				return nil, err
			}
		case n.Kind == noteID && n.ID.Seq == 0:
			s.dedupe.Last = n.ID.ID
		case n.Kind == noteID:
			s.dedupe.Remember(n.ID.ID, n.ID.Seq, n.ID.At)
		}
	}
	if next > 0 {
		return binary.AppendUvarint([]byte{partNotes}, next), nil
	}
	return []byte{partStore}, nil
}
