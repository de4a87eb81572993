package stream

import (
	"errors"
	"math"

	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// leading is the state that only a stream's leader has, apart from its subscriptions. It is all
// derived from the store, so it can be discarded and rebuilt between any two turns.
type leading struct {
	recs       []store.Record // accepted publishes that are not appended yet
	owners     []owner        // of recs
	appended   int            // how many of recs have been appended
	uncounted  int64          // accepted bytes not yet included in used
	restored   uint64         // bytes that a restore has stored since its last commit
	last       uint64         // the last sequence, those in recs included
	lastTime   int64          // of the last message, Unix nanoseconds
	mustCommit bool           // the turn must be committed before it ends
	pause      pause          // holds back all turns
	lazy       clock.Timer    // commits changes that no reply waits for
	flush      clock.Timer    // of an async stream
	expiry     clock.Timer    // max_age and TTLs
	replan     clock.Timer    // loads the schedules again if some could not be read

	notes         []note       // of this turn
	effects       []effect     // to send when the turn is committed
	waiting       []outcome    // turns that are not committed yet
	spare         []turnMemory // memory of finished turns, for reuse
	lastCommitted uint64       // the last sequence that is committed

	// A response to a read is correct only if this replica is still the leader. Committing the next
	// entry proves that, and so does a read index request.
	hasRead   bool   // this turn has such a response
	readIndex uint64 // the last read index request since the last entry, 0 for none
	confirmed uint64 // the last request that the group has confirmed

	consumers     map[string]*consumer.Consumer
	offline       map[string]string                    // file names of consumers that cannot be opened, and why
	byFilter      *sublist.Sublist[*consumer.Consumer] // consumers by filter subject
	runnable      []*consumer.Consumer                 // may deliver more
	spareRunnable []*consumer.Consumer                 // memory for the next runnable
	numSourcing   int                                  // number of consumers that feed mirrors or sources
	deleted       consumer.Names                       // of consumers whose state the disk may still have

	sources    []*source.Source
	batches    map[string]*atomicBatch
	batchBytes int // of what is staged in them
	fast       map[string]*fastBatch
	staged     *staging             // while a batch is checked
	schedules  map[string]*schedule // by subject
	replanned  bool                 // schedules have changed since the last commit
}

// ErrNotLeader is the error of a turn that was not committed, because another server leads.
var ErrNotLeader = api.ErrLeaderLost

// isLeading reports whether this replica leads the stream. An unreplicated stream always does.
func (s *Stream) isLeading() bool { return s.consumers != nil }

// LeadThen is RunThen for an fn that needs the leader's state. On a follower it calls neither function and
// returns ErrNotLeader: the leader may change while the call waits in the inbox.
func (s *Stream) LeadThen(fn, then func()) error {
	led := false
	err := s.RunThen(func() {
		if led = s.isLeading(); led {
			fn()
		}
	}, func() {
		if led {
			then()
		}
	})
	if err == nil && !led {
		return ErrNotLeader
	}
	return err
}

// lead initializes the leader's state from the store. RecoverConsumers, Serve, Resume and
// StartSources complete it.
func (s *Stream) lead() {
	s.leading = leading{consumers: make(map[string]*consumer.Consumer), offline: make(map[string]string), byFilter: sublist.New[*consumer.Consumer]()}
	s.lazy.Fire = func(int64) { s.mustCommit = true }
	s.flush.Fire = func(int64) { s.flushNow() }
	s.expiry.Fire = func(int64) { s.expire() }
	s.replan.Fire = func(int64) { s.appendAccepted(); s.replanned = true; s.rewindSchedules() }
	state := s.Messages.State()
	s.changed = false
	s.last, s.lastCommitted = state.LastSeq, state.LastSeq
	s.index, s.committed = state.Applied, state.Applied
	s.committedIndex.Store(state.Applied)
	if !state.LastTime.IsZero() {
		s.lastTime = state.LastTime.UnixNano()
	}
}

// stopLeading discards the leader's state and calls rollback to undo the uncommitted changes.
// Clients waiting for those changes get no reply, and retry.
func (s *Stream) stopLeading(rollback func() error) error {
	s.unsubscribe()
	s.waiting = append(s.waiting, outcome{turnMemory: turnMemory{effects: s.effects}}) // of a turn that could not be proposed
	defer s.committedIndex.Store(math.MaxUint64)                                       // a follower has only committed entries
	for _, o := range s.waiting {
		for i := range o.effects {
			e := &o.effects[i]
			e.kind, e.outcome.Error = effectNothing, ErrNotLeader.Error()
			s.finishEffect(e, ErrNotLeader)
		}
	}
	s.waiting, s.effects = nil, nil // from here on, messages are sent at once
	for _, c := range s.consumers {
		c.EndPulls(api.LeadershipChange, false)
		c.Close()
	}
	for _, src := range s.sources {
		src.Leave()
	}
	s.closeBatches()
	err := rollback()
	s.changed, s.index = false, s.committed
	s.rewindIDs(s.Messages.State().LastSeq)
	s.clock.StopAll()
	s.numVisible.Store(0)
	s.unopened.Store(nil)
	s.leading = leading{}
	if s.committedConfig != s.Config() {
		err = errors.Join(err, s.configure(s.committedConfig))
	}
	return err
}

// unlessBroken runs do unless the replica has failed, and marks the replica as failed if do returns an
// error. The group learns of the failure only later. Until then nothing may build on the store, which
// lacks an entry or has rolled back turns.
func (s *Stream) unlessBroken(do func() error) error {
	if s.broken == nil {
		s.broken = do()
	}
	s.mustCommit = s.mustCommit || s.broken != nil && s.isLeading() // so no turn ends, and none begins
	return s.broken
}

// applyEntry applies one of the leader's log entries to a follower, and returns its notes.
func (s *Stream) applyEntry(index uint64, text []byte) ([]note, error) {
	notes, changes, err := ParseEntry(text)
	if err == nil {
		err = s.writeNotes(notes) // first: the entry is replayed if the store does not get it
	}
	var ids []idRow
	if err == nil && len(changes) > 0 {
		err = s.FileStore().Apply(index, changes, func(m *store.Record) { ids = appendID(ids, m) })
	}
	for _, n := range notes {
		if err == nil && n.Kind == noteConfig {
			err = s.configure(n.Config)
		}
	}
	if err != nil {
		return nil, err
	}
	s.dedupe.addAll(append(ids, idsInNotes(notes)...))
	s.noteErasures(index, changes)
	return notes, nil
}

// appendID appends a message's id. Of consecutive messages without an id, only the last one matters.
func appendID(rows []idRow, m *store.Record) []idRow {
	if n := len(rows); n > 0 && rows[n-1].ID == "" {
		rows = rows[:n-1]
	}
	return append(rows, idRow{ID: string(protocol.HeaderValue(m.Header, "Nats-Msg-Id")), Seq: m.Seq, At: m.Time})
}
