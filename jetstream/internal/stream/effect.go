package stream

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// ErrStreamGone reports that a stream stopped before it could run a call.
var ErrStreamGone = errors.New("stream is gone")

// effect is something that a turn sends once it is durable, and never earlier. [J-60]
type effect struct {
	reply []byte // reply subject; empty for none
	kind  effectKind

	// Of a publish.
	seq     uint64
	value   string // of a counter
	err     *api.Error
	batch   string // id of an atomic batch
	count   int    // of its messages
	trace   *trace.Recorder
	event   *trace.JetStreamEvent
	outcome trace.Outcome

	message *message        // to send
	record  *store.Record   // to republish
	fn      func(err error) // run with the result of the commit
}

// effectKind is what is sent.
type effectKind uint8

const (
	effectNothing   effectKind = iota // fn and trace only
	effectStored                      // publish acknowledgement
	effectDuplicate                   // the message was stored before
	effectRefused                     // err
	effectEmpty                       // an empty message: a confirmed acknowledgement
	effectRepublish                   // record
	effectMessage                     // message
)

// message is an outgoing message, held until the changes it depends on are committed.
type message struct{ to, reply, shown, header, payload []byte }

// outcome holds the effects of a turn until its index is committed.
type outcome struct {
	index     uint64
	readIndex uint64 // read index request that must be confirmed too, 0 for none
	last      uint64 // the stream's last sequence after the turn
	notes     []note
	turnMemory
	chunks [][]byte // of the inbox, which effects point to
}

// turnMemory is a turn's effects and the records they point to. Later turns reuse it.
type turnMemory struct {
	effects []effect
	recs    []store.Record
}

const (
	keptTurns   = 4    // turnMemory values kept for reuse
	keptEffects = 4096 // larger ones are not kept
)

// finishEffects sends the turn's effects, or queues them if the turn is not committed yet.
func (s *Stream) finishEffects() {
	if s.hasRead && s.isLeading() {
		s.readIndex = s.log.ReadIndex()
	}
	if s.hasRead = false; s.committed < s.index || s.confirmed < s.readIndex || len(s.waiting) > 0 {
		s.waiting = append(s.waiting, outcome{index: s.index, readIndex: s.readIndex, last: s.last, notes: s.notes, turnMemory: turnMemory{s.effects, s.recs}})
		next := turnMemory{}
		if n := len(s.spare); n > 0 {
			next, s.spare = s.spare[n-1], s.spare[:n-1]
		}
		s.notes, s.effects, s.recs = nil, next.effects, next.recs
		return
	}
	s.lastCommitted = s.last
	for i := range s.effects {
		s.finishEffect(&s.effects[i], nil)
	}
	clear(s.effects)
	s.effects = s.effects[:0]
}

// release finalizes the leader's turns up to a committed index: it writes their notes, sends their
// effects and releases them in the store.
func (s *Stream) release(index uint64) error {
	for i := range s.waiting {
		if o := &s.waiting[i]; o.index <= index {
			if err := s.writeNotes(o.notes); err != nil {
				return err
			}
		}
	}
	committed, last := s.committed, s.lastCommitted
	s.noteCommitted(index)
	s.publisher.EndBatch() // the journal has it, so replies need not wait for the file
	if err := s.FileStore().WriteCommitted(index); err != nil {
		s.committed, s.lastCommitted = committed, last
		return err
	}
	return nil
}

// noteCommitted records that all turns up to index are committed. It sends their effects and wakes the
// consumers.
func (s *Stream) noteCommitted(index uint64) {
	s.committed = index
	s.committedIndex.Store(index)
	s.finishWaiting()
	for _, c := range s.consumers {
		s.Wake(c)
	}
}

// finishWaiting sends the effects of the waiting turns, oldest first, as far as they are committed and
// their read index is confirmed.
func (s *Stream) finishWaiting() {
	for len(s.waiting) > 0 {
		o := &s.waiting[0]
		if o.index > s.committed || o.index == s.committed && o.readIndex > s.confirmed {
			return
		}
		for i := range o.effects {
			s.finishEffect(&o.effects[i], nil)
		}
		s.lastCommitted = o.last
		s.inbox.recycle(o.chunks)
		if len(s.spare) < keptTurns && cap(o.effects) <= keptEffects && cap(o.recs) <= keptEffects {
			clear(o.effects)
			clear(o.recs)
			s.spare = append(s.spare, turnMemory{o.effects[:0], o.recs[:0]})
		}
		s.waiting = slices.Delete(s.waiting, 0, 1)
	}
}

// finishEffect sends one effect; err is that of the commit.
func (s *Stream) finishEffect(e *effect, err error) {
	if e.fn != nil {
		e.fn(err)
	}
	if e.trace != nil {
		e.event.Complete(e.outcome)
		s.publisher.FinishTrace(e.trace)
	}
	switch {
	case e.kind == effectRepublish && s.republish != nil:
		if subj, header, payload := s.republish.apply(s.Name, e.record, e.seq); s.Env.Broker.Outgrows(e.record.Subject, subj) {
			s.countDropped(drops.SubjectTooLong, 1, e.record.Subject)
		} else if subj != nil {
			s.SendNow(subj, nil, nil, header, payload)
		}
	case e.kind == effectMessage:
		s.SendNow(e.message.to, e.message.reply, e.message.shown, e.message.header, e.message.payload)
	case len(e.reply) == 0 || e.kind == effectNothing:
	case e.kind == effectEmpty:
		if s.Config().Retention == api.LimitsRetention {
			s.SendNow(e.reply, nil, nil, nil, nil)
		} else { // a consumer's acknowledgement may have removed the message
			s.acknowledge(e.reply, nil)
		}
	default:
		ack := api.PubAck{Stream: s.quoted, Domain: s.Env.Domain, Seq: e.seq, Duplicate: e.kind == effectDuplicate, Value: e.value, Batch: e.batch, Count: e.count}
		if e.kind == effectRefused {
			ack.Error = e.err
		}
		s.ack = ack.AppendJSON(s.ack[:0])
		s.acknowledge(e.reply, s.ack)
	}
}

// commitFailed turns the turn's replies into errors. A full disk has rolled back the whole turn, so
// its messages are refused. After any other error the state on disk is unknown: the stream becomes
// read only and does not reply. [J-22: 23] [J-70]
func (s *Stream) commitFailed(err error) {
	full := errors.Is(err, store.ErrFull)
	if !full {
		s.fail(err)
	}
	last := min(s.Messages.State().LastSeq, s.lastCommitted) // a store that cannot read its files yet still shows the turn
	for i := range s.effects {
		e := &s.effects[i]
		undone := e.kind == effectStored || e.kind == effectDuplicate && (!full || e.seq > last)
		switch {
		case undone && full:
			s.Env.Host.NoteRefused(err)
			e.kind, e.err = effectRefused, api.ErrInsufficientResources
			e.outcome.Error = traceError(e.err)
		case undone || e.kind == effectEmpty:
			e.kind, e.outcome.Error = effectNothing, err.Error()
		case e.kind == effectRepublish || e.kind == effectMessage:
			e.kind = effectNothing
		}
		s.finishEffect(e, err)
	}
	clear(s.effects)
	s.effects = s.effects[:0]
	s.rewind(last)
	for _, src := range s.sources {
		src.Rewind()
	}
}

// fail makes the stream read only, once.
func (s *Stream) fail(err error) {
	if s.failed.CompareAndSwap(nil, &err) {
		s.Env.Log.Errorf("JetStream stream '%s > %s' is read only: %v", s.Env.Account.Name(), s.Name, err)
	}
}
