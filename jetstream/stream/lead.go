package stream

import (
	"errors"
	"math"

	"github.com/midge-nats/midge/internal/sublist"
	"github.com/midge-nats/midge/jetstream/clock"
	"github.com/midge-nats/midge/jetstream/consumer"
	"github.com/midge-nats/midge/jetstream/dedupe"
	"github.com/midge-nats/midge/jetstream/entry"
	"github.com/midge-nats/midge/jetstream/origin"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/protocol"
)

// leading is what only the leader of a stream has, beside the subscriptions to the stream's
// subjects. All of it comes out of what is stored, so it can be thrown away between any two
// turns and made anew.
type leading struct {
	recs      []store.Record // accepted publishes that are not appended yet
	owners    []owner        // of recs
	appended  int            // how many of recs have been appended
	uncounted int64          // bytes of messages that used does not have yet
	last      uint64         // the last sequence, those in recs included
	lastTime  int64          // of the last message, Unix nanoseconds
	must      bool           // the turn must be committed before it ends
	pause     entry.Pause    // of all turns
	lazy      clock.Timer    // commit of what nobody waits for
	flush     clock.Timer    // of an async stream
	expiry    clock.Timer    // max_age and TTLs

	notes      []entry.Note // of this turn
	effects    []effect     // what to tell when the turn is agreed on
	waiting    []outcome    // of turns that are not yet
	spare      []turnMemory // of turns that are
	lastAgreed uint64       // the last sequence that is

	// An answer that changes nothing is right only if this copy still leads. The next entry proves that,
	// or else a question to the other copies.
	hasRead   bool   // this turn has such an answer
	question  uint64 // the last one since the last entry, 0 for none
	confirmed uint64 // the last one that was answered

	consumers map[string]*consumer.Consumer
	byFilter  *sublist.Sublist[*consumer.Consumer] // who is interested in a subject
	runnable  []*consumer.Consumer                 // may deliver more
	resting   []*consumer.Consumer                 // memory for the next runnable
	feeds     int                                  // of the consumers, those that feed copies

	origins    []*origin.Origin
	batches    map[string]*atomicBatch
	batchBytes int // of what is staged in them
	fast       map[string]*fastBatch
	staged     *staging             // while a batch is checked
	schedules  map[string]*schedule // by subject
	replanned  bool                 // they have changed since the last commit
}

// ErrNotLeader is the error of a turn that was not agreed on, because another server leads.
var ErrNotLeader = errors.New("the stream has another leader")

// isLeading reports whether the stream may change by itself, and not only as another copy does.
func (s *Stream) isLeading() bool { return s.consumers != nil }

// lead begins what only leaders have, with what is in the store. RecoverConsumers, Serve,
// Resume and CopyOrigins do the rest.
func (s *Stream) lead() {
	s.leading = leading{consumers: make(map[string]*consumer.Consumer), byFilter: sublist.New[*consumer.Consumer]()}
	s.lazy.Fire = func(int64) { s.must = true }
	s.flush.Fire = func(int64) { s.flushNow() }
	s.expiry.Fire = func(int64) { s.expire() }
	state := s.Messages.State()
	s.changed = false
	s.last, s.lastAgreed = state.LastSeq, state.LastSeq
	s.index, s.agreed = state.Applied, state.Applied
	s.agreedIndex.Store(state.Applied)
	if !state.LastTime.IsZero() {
		s.lastTime = state.LastTime.UnixNano()
	}
}

// stopLeading ends all that only leaders have, and then has the store take back what was not
// agreed on. Whoever waits for that is left without an answer, and tries again.
func (s *Stream) stopLeading(takeBack func() error) error {
	s.unsubscribe()
	s.waiting = append(s.waiting, outcome{turnMemory: turnMemory{effects: s.effects}}) // of a turn that could not be proposed
	defer s.agreedIndex.Store(math.MaxUint64)                                          // a copy has nothing else
	for _, o := range s.waiting {
		for i := range o.effects {
			e := &o.effects[i]
			e.kind, e.outcome.Error = effectNothing, ErrNotLeader.Error()
			s.finishEffect(e, ErrNotLeader)
		}
	}
	s.waiting, s.effects = nil, nil // what follows leaves at once
	for _, c := range s.consumers {
		c.EndPulls("409 Leadership Change", false)
		c.Close()
	}
	for _, o := range s.origins {
		o.Leave()
	}
	s.closeBatches()
	err := takeBack()
	s.changed, s.index = false, s.agreed
	s.rewindIDs()
	s.clock.StopAll()
	s.shown.Store(0)
	s.leading = leading{}
	if s.agreedConfig != s.Config() {
		err = errors.Join(err, s.configure(s.agreedConfig))
	}
	return err
}

// redo does on a copy what a turn of its leader has changed.
func (s *Stream) redo(index uint64, text []byte) error {
	notes, changes, err := entry.Parse(text)
	if err == nil {
		err = s.writeNotes(notes) // first: they come again if the store does not get so far
	}
	if err != nil {
		return err
	}
	var came []dedupe.Row
	if len(changes) > 0 {
		err = s.Messages.(*file.Store).Redo(index, changes, func(m *store.Record) { came = append(came, idOf(m)) })
	}
	if err != nil {
		return err
	}
	for _, n := range notes {
		if n.Kind == entry.Config {
			if err := s.configure(n.Config); err != nil {
				return err
			}
		}
	}
	s.dedupe.RememberAll(append(came, idsIn(notes)...))
	return entry.Compare(index, notes, s.Messages)
}

// idsIn returns the ids of messages that nobody wanted.
func idsIn(notes []entry.Note) (list []dedupe.Row) {
	for _, n := range notes {
		if n.Kind == entry.ID {
			list = append(list, n.ID)
		}
	}
	return list
}

// idOf returns a message's id.
func idOf(m *store.Record) dedupe.Row {
	return dedupe.Row{ID: string(protocol.HeaderValue(m.Header, "Nats-Msg-Id")), Seq: m.Seq, At: m.Time}
}
