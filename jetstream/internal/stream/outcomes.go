package stream

// A leader knows what has become of messages: why they were removed, and how consumers have dealt with them. It encodes
// these outcomes as a whole, for the next leader. A replicated stream puts them into its log, before it transfers the
// leadership and now and then in case it fails. Each replica keeps the latest in a file. Only find and explain depend
// on them, so outcomes that are missing or old only make an answer less exact. [I-91]
//
//	version 1 | stream id | generation | last sequence | removals | refusals | (consumer's name, its outcomes)...

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	outcomesVersion = 1
	// ownPartName is no consumer's name. It marks the part with the stream's tracedUpTo, backlogs and departures.
	ownPartName = "."

	// The first maxSavedConsumers consumers by name share maxConsumerOutcomeBytes.
	maxSavedConsumers       = 4096
	maxConsumerOutcomeBytes = 512 << 10

	// A leader proposes its outcomes this long after a change. A routine one is a removal that nobody has asked for, of
	// a message that no consumer needed.
	unusualOutcomeDelay = 100 * time.Millisecond
	routineOutcomeDelay = 30 * time.Second
	// After that it pauses, for at least minOutcomesPause, so as not to exceed outcomeBytesPerSecond on average.
	// It may be ahead of that rate by outcomesBurst.
	minOutcomesPause      = time.Second
	outcomeBytesPerSecond = 1 << 10
	outcomesBurst         = 4 * time.Minute
)

// encodedOutcomes is immutable.
type encodedOutcomes struct {
	text       []byte
	streamID   string
	generation uint64 // higher for later outcomes
	lastSeq    uint64
	body       []byte // the part of text from the removals on

	seqsWithReason func() map[uint64]bool // decodes the body once, for a series of erasures
}

// parseOutcomesHead returns nil if text does not begin like encoded outcomes.
func parseOutcomesHead(text []byte) *encodedOutcomes {
	v := store.Varints{Rest: text}
	version := v.Byte()
	o := &encodedOutcomes{text: text, streamID: v.Text(), generation: v.Uint(), lastSeq: v.Uint()}
	if v.Bad || version != outcomesVersion {
		return nil
	}
	o.body, o.seqsWithReason = v.Rest, sync.OnceValue(o.listSeqsWithReason)
	return o
}

// outcomesBody is the decoded body of outcomes.
type outcomesBody struct {
	history    removalHistory
	refusals   []diagnosis.PublishRefusal
	byConsumer map[string][]byte
}

func (o *encodedOutcomes) parseBody() (b outcomesBody, ok bool) {
	v := event.NewReader(o.body)
	b.history = parseRemovalHistory(v)
	transferRefusals(v, &b.refusals)
	b.byConsumer = make(map[string][]byte)
	for len(v.Rest) > 0 && !v.Bad {
		name := v.Text()
		b.byConsumer[name] = v.Bytes(v.Count(1))
	}
	return b, !v.Bad
}

func (o *encodedOutcomes) listSeqsWithReason() map[uint64]bool {
	seqs := make(map[uint64]bool)
	body, _ := o.parseBody()
	delete(body.byConsumer, ownPartName)
	for _, text := range body.byConsumer {
		for _, e := range event.ParseEndings(text) {
			if e.Reason != "" {
				seqs[e.Seq] = true
			}
		}
	}
	return seqs
}

// keptOutcomes holds the latest committed outcomes of a replica. Any goroutine may use it.
type keptOutcomes struct {
	latest   atomic.Pointer[encodedOutcomes]
	mustSync atomic.Bool // after an erasure, a power loss must not bring back an earlier file
	writeMu  sync.Mutex
	written  *encodedOutcomes // what the file has; guarded by writeMu
}

// outcomesSchedule decides when a replicated stream's leader proposes its outcomes.
type outcomesSchedule struct {
	timer       clock.Timer
	delay       time.Duration // the shortest that a change since the last proposal has asked for; 0 if there was none
	pausedUntil int64         // on the timeline Real
	paidAt      int64         // when the rate will have caught up with the proposals so far; on the timeline Real
	isDue       bool
}

// noteOutcome makes a replicated stream propose its outcomes after a delay. Hot path.
func (s *Stream) noteOutcome(delay time.Duration) {
	if s.groupEvents != nil {
		s.scheduleOutcomes(delay)
	}
}

// scheduleOutcomes is noteOutcome for a change that a stream without replicas does not keep until it stops either.
func (s *Stream) scheduleOutcomes(delay time.Duration) {
	x := &s.outcomesSchedule
	if (x.delay != 0 && x.delay <= delay) || !s.IsLeader() {
		return
	}
	x.delay = delay
	s.clock.Real.SetTimerIfEarlier(&x.timer, max(s.clock.Real.Now()+int64(delay), x.pausedUntil))
}

// saveDueOutcomes ends the delay of scheduleOutcomes.
func (s *Stream) saveDueOutcomes() {
	if s.groupEvents != nil {
		s.proposeOutcomes()
		return
	}
	x := &s.outcomesSchedule
	x.delay = 0
	x.pausedUntil = s.clock.Real.Now() + int64(minOutcomesPause)
	s.mustCommit = true
	s.AfterTurn(func(failed error) {
		if failed == nil {
			s.saveOutcomes()
		}
	})
}

// proposeOutcomes makes the next commit include the outcomes.
func (s *Stream) proposeOutcomes() { s.outcomesSchedule.isDue, s.mustCommit = true, true }

// stageOutcomes adds the outcomes to the entry that is about to be proposed, if they are due. They are then committed
// together with the last changes that they describe.
func (s *Stream) stageOutcomes() {
	x, h := &s.outcomesSchedule, &s.remover.history
	if h.hasUnusualNews {
		s.noteOutcome(unusualOutcomeDelay)
	} else if h.hasNews {
		s.noteOutcome(routineOutcomeDelay)
	}
	h.hasNews, h.hasUnusualNews = false, false
	if !x.isDue {
		return
	}
	x.isDue, x.delay = false, 0
	s.clock.StopTimer(&x.timer)
	o := s.encodeOutcomes()
	if o == nil {
		return
	}
	now := s.clock.Real.Now()
	x.paidAt = max(x.paidAt, now) + int64(time.Duration(len(o.text))*time.Second/outcomeBytesPerSecond)
	x.pausedUntil = max(now+int64(minOutcomesPause), x.paidAt-int64(outcomesBurst))
	isOutcomes := func(n metadataChange) bool { return n.Kind == metadataOutcomes && !hasEnds(n.Outcomes) } // from a proposal that was refused
	s.metadataChanges = append(slices.DeleteFunc(s.metadataChanges, isOutcomes), metadataChange{Kind: metadataOutcomes, Outcomes: o.text})
}

// encodeOutcomes returns a leader's outcomes, or nil if it has never had any.
func (s *Stream) encodeOutcomes() *encodedOutcomes {
	generation := uint64(1)
	if old := s.outcomes.latest.Load(); old != nil {
		generation = old.generation + 1
	}
	b := store.AppendText([]byte{outcomesVersion}, s.ID)
	b = binary.AppendUvarint(binary.AppendUvarint(b, generation), s.Messages.State().LastSeq)
	w, refusals := event.Codec{Output: s.remover.history.appendTo(b)}, s.selectNotedRefusals(s.refusals)
	transferRefusals(&w, &refusals)
	b = w.Output
	isEmpty := s.remover.history.isEmpty() && len(refusals) == 0 && len(s.backlogs)+len(s.departures) == 0
	if len(s.consumers) > 0 && s.tracedUpTo < s.lastSeq { // the next leader would suspect trace ids in their backlog
		isEmpty = false
	}
	var own event.Codec
	own.Fields(&s.tracedUpTo)
	transferBacklogs(&own, &s.backlogs)
	transferDepartures(&own, &s.departures)
	b = store.AppendText(store.AppendText(b, ownPartName), own.Output)

	consumers, room := s.visibleConsumers[:min(len(s.visibleConsumers), maxSavedConsumers)], maxConsumerOutcomeBytes
	var part []byte
	for i, c := range consumers {
		part = c.AppendOutcomes(part[:0], room/(len(consumers)-i)-len(c.Name()))
		if len(part) > 0 {
			b = store.AppendText(store.AppendText(b, c.Name()), part)
			room -= len(c.Name()) + len(part)
			isEmpty = false
		}
	}
	if isEmpty && generation == 1 {
		return nil
	}
	return parseOutcomesHead(b)
}

// keepOutcomes takes the outcomes from a committed log entry or from the file. Those of an entry that is replayed after
// a restart may be older than the file's.
func (s *Stream) keepOutcomes(text []byte, isReplayed bool) {
	if hasEnds(text) {
		s.keepEnds(text, isReplayed)
		return
	}
	o, old := parseOutcomesHead(text), s.outcomes.latest.Load()
	if o == nil || o.streamID != s.ID || (isReplayed && old != nil && old.generation >= o.generation) {
		return
	}
	s.outcomes.latest.Store(o)
}

// recallOutcomes gives a new leader the removals of the earlier ones, and prepares the rest for RecoverConsumers.
func (s *Stream) recallOutcomes() {
	s.consumerEnv.SavedOutcomes = nil
	o := s.outcomes.latest.Load()
	if o == nil || o.lastSeq > s.Messages.State().LastSeq { // the store has lost its end, and will use those sequences again
		return
	}
	if b, ok := o.parseBody(); ok {
		s.remover.history, s.consumerEnv.SavedOutcomes = b.history, b.byConsumer
		s.refusals = s.selectNotedRefusals(b.refusals)
		s.recallOwnPart(b.byConsumer[ownPartName], o.lastSeq)
	}
}

// recallOwnPart takes the part of outcomes that were saved when the stream ended at lastSeq.
func (s *Stream) recallOwnPart(text []byte, lastSeq uint64) {
	var tracedUpTo uint64
	var backlogs []backlog
	c := event.NewReader(text)
	c.Fields(&tracedUpTo)
	var departures []departure
	transferBacklogs(c, &backlogs)
	if len(c.Rest) > 0 { // 0.7.0 ends here
		transferDepartures(c, &departures)
	}
	if c.Bad {
		return
	}
	s.backlogs, s.departures = backlogs, departures
	if lastSeq == s.lastSeq {
		s.tracedUpTo = tracedUpTo
	}
}

// loadOutcomes reads the file, if there is one that can be read.
func (s *Stream) loadOutcomes() {
	if s.Dir == "" {
		return
	}
	env := s.Env
	meta, err := metafile.Read(env.FS, s.Dir, layout.OutcomesFile)
	if err != nil {
		return
	}
	text, err := format.Unseal(env.Cipher, [][]byte{env.Key, env.PreviousKey}, meta.Data)
	if err != nil { // it may be from before the store had a key, and must not stay readable
		s.logFailure(metafile.Remove(env.FS, s.Dir, layout.OutcomesFile))
		return
	}
	s.keepOutcomes(text, false)
	if len(env.PreviousKey) == 0 { // otherwise the file may need the new key
		s.outcomes.written = s.outcomes.latest.Load()
	}
}

// saveOutcomes writes the file, with a leader's current outcomes if all that they describe is committed.
func (s *Stream) saveOutcomes() {
	hasRecoveredConsumers := s.IsLeader() && s.consumerEnv.SavedOutcomes == nil
	if s.Dir != "" && hasRecoveredConsumers && s.broken == nil && !s.hasUncommittedChanges() {
		if o := s.encodeOutcomes(); o != nil && !o.hasBodyOf(s.outcomes.latest.Load()) {
			s.outcomes.latest.Store(o)
		}
	}
	s.writeOutcomes()
}

// mentions reports whether the outcomes may quote a text. o may be nil.
func (o *encodedOutcomes) mentions(text string) bool {
	return o != nil && text != "" && bytes.Contains(o.body, []byte(text))
}

// hasReasonFor reports whether the outcomes say why a client has terminated the message at seq. o may be nil.
func (o *encodedOutcomes) hasReasonFor(seq uint64) bool { return o != nil && o.seqsWithReason()[seq] }

func (o *encodedOutcomes) isIn(n metadataChange) bool { return bytes.Equal(o.text, n.Outcomes) }

func (o *encodedOutcomes) hasBodyOf(other *encodedOutcomes) bool {
	return other != nil && o.lastSeq == other.lastSeq && slices.Equal(o.body, other.body)
}

// writeOutcomes writes the latest committed outcomes to the file, unless it has them. Any goroutine may call it.
func (s *Stream) writeOutcomes() {
	k, env := &s.outcomes, s.Env
	k.writeMu.Lock()
	defer k.writeMu.Unlock()
	mustSync := k.mustSync.Swap(false)
	o := k.latest.Load()
	if o == nil || (o == k.written && !mustSync) || s.readOnlyErr.Load() != nil {
		return
	}
	text, err := format.Seal(env.Cipher, env.Key, o.text)
	if err == nil {
		err = metafile.WriteAlone(env.FS, s.Dir, layout.OutcomesFile, text, mustSync) // an earlier one may quote an erased message
	}
	if err != nil {
		env.Log.Warnf("JetStream stream '%s > %s': save the outcomes of messages: %v", env.Account.Name(), s.Name, err)
		k.mustSync.CompareAndSwap(false, mustSync)
		return
	}
	k.written = o
}
