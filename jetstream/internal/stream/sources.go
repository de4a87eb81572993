package stream

import (
	"bytes"
	"reflect"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
)

// StartSources starts and stops mirroring and sourcing to match the configuration.
func (s *Stream) StartSources() {
	c := s.Config()
	if c.Mirror == nil && len(c.Sources) == 0 && s.sourceCount.Load() == 0 {
		return
	}
	s.logFailure(s.Call(s.reconcileSources))
}

// reconcileSources keeps the sources that are still configured, starts new ones and stops the others.
func (s *Stream) reconcileSources() {
	c := s.Config()
	old := s.sources
	s.sources = nil
	keep := func(cfg *api.StreamSource, mirror bool) {
		for i, src := range old {
			if src != nil && src.IsMirror() == mirror && reflect.DeepEqual(src.Config(), cfg) {
				s.sources, old[i] = append(s.sources, src), nil
				return
			}
		}
		src, err := source.New(s, &s.sourceEnv, cfg, mirror, s.lastTime)
		if err != nil {
			s.Env.Log.Errorf("JetStream stream '%s > %s' cannot source from %q: %v", s.Env.Account.Name(), s.Name, cfg.Name, err)
			return
		}
		s.sources = append(s.sources, src)
		src.RequestConsumer()
	}
	if c.Mirror != nil {
		keep(c.Mirror, true)
	}
	for _, cfg := range c.Sources {
		keep(cfg, false)
	}
	for _, src := range old {
		if src != nil {
			// Stop the old sources only after the new ones have started. Otherwise an origin with interest retention
			// could briefly have no consumer and drop messages.
			src.Stop()
		}
	}
	s.sourceCount.Store(int64(len(s.sources)))
}

// ScheduleRemovedSourceCleanup finds the sources that are missing from the new configuration, and schedules the deletion of
// their consumers on the origin streams. It is called before the new configuration takes effect. This way the consumers
// are deleted even if the server is killed during the update.
func (s *Stream) ScheduleRemovedSourceCleanup(next *api.StreamConfig) error {
	if s.sourceCount.Load() == 0 {
		return nil
	}
	return s.Inspect(func() {
		for _, src := range s.sources {
			stays := func(cfg *api.StreamSource) bool { return reflect.DeepEqual(src.Config(), cfg) }
			if !stays(next.Mirror) && !slices.ContainsFunc(next.Sources, stays) {
				src.ScheduleConsumerDeletion()
			}
		}
	})
}

// StopSources permanently stops all mirroring and sourcing.
func (s *Stream) StopSources() {
	if s.sourceCount.Load() == 0 {
		return
	}
	s.logFailure(s.Call(func() {
		for _, src := range s.sources {
			src.Stop()
		}
		s.sources = nil
	}))
}

// DescribeSources fills in the progress of the mirror or the sources.
func (s *Stream) DescribeSources(info *api.StreamInfo) {
	if s.sourceCount.Load() == 0 {
		return
	}
	s.logFailure(s.Inspect(func() {
		for _, src := range s.sources {
			if src.IsMirror() {
				info.Mirror = src.Info()
			} else {
				info.Sources = append(info.Sources, src.Info())
			}
		}
	}))
}

func (s *Stream) isDuplicate(id []byte) bool {
	_, dup := s.findDuplicate(id)
	return dup
}

// prepareToStoreSourced reports whether a mirrored or sourced message can be stored at the moment. It also applies the
// message's TTL and rollup headers, if this stream allows them. [J-28] [J-97]
func (s *Stream) prepareToStoreSourced(p *incomingMessage) bool {
	c := s.Config()
	p.headers.Parse(p.header)
	if p.headers.TTL != nil && c.AllowMsgTTL {
		p.ttl, _ = headers.ParseTTL(p.headers.TTL)
	}
	// The result is ignored: if the stream does not allow rollups, the message is stored as an ordinary message.
	checkRollup(p, c)
	m := droppedMessage{subject: p.subject, header: p.header, payload: p.payload, refusal: api.ErrInsufficientResources}
	if c.Sealed {
		m.refusal = api.ErrStreamSealed
	}
	if s.readOnlyErr.Load() != nil || c.Sealed {
		s.sourceBlockage, s.sourceRefusal = s.describeRefusal(&m), m.refusal
		return false
	}
	why := api.ErrStreamMessageExceedsMaximum
	if !exceedsMaxMsgSize(p, c) {
		why = s.checkSpace(p)
	}
	if m.refusal = why; why != nil {
		s.sourceBlockage, s.sourceRefusal = s.describeRefusal(&m), m.refusal
		s.warnOfBlockedSource(why.Description)
	}
	return why == nil
}

// blockedSourceWarningInterval is the shortest time between two warnings of warnOfBlockedSource. It is long because a stream
// with discard: new may be meant to hold its origin back.
const blockedSourceWarningInterval = 10 * time.Minute

// warnOfBlockedSource logs why a mirror or source makes no progress. Stream info shows only that its lag grows. [J-93]
func (s *Stream) warnOfBlockedSource(why string) {
	if now := s.clock.Real.Now(); now >= s.nextBlockedWarning {
		s.nextBlockedWarning = now + int64(blockedSourceWarningInterval)
		s.Env.Log.Warnf("JetStream stream '%s > %s' cannot store the next message from its origin: %s; that message and later ones wait",
			s.Env.Account.Name(), s.Name, why)
	}
}

// appendSourcedMessage appends the mirrored or sourced message that was just queued, and reports whether the store
// accepted it.
func (s *Stream) appendSourcedMessage() bool {
	s.appendAcceptedMessages()
	r := &s.recs[len(s.recs)-1]
	if r.Err != nil {
		m := droppedMessage{subject: r.Subject, header: r.Header, payload: r.Payload, refusal: storeErrorToAPI(r.Err)}
		s.sourceBlockage, s.sourceRefusal = s.describeRefusal(&m), m.refusal
		s.warnOfBlockedSource(r.Err.Error())
	}
	return r.Err == nil
}

// storeQueuedSourceMessages stores mirrored and sourced messages that were waiting for space.
func (s *Stream) storeQueuedSourceMessages() {
	for _, src := range s.sources {
		src.StoreQueuedMessages()
	}
}

// StoreMirrored implements source.Stream: it stores a message under the origin's
// sequence and time. [J-92]
func (s *Stream) StoreMirrored(m store.Record) bool {
	p := incomingMessage{subject: m.Subject, header: m.Header, payload: m.Payload, sourced: true}
	if !s.prepareToStoreSourced(&p) {
		return false
	}
	s.mustCommit = true
	s.recs = append(s.recs, store.Record{
		Seq: m.Seq, Time: m.Time, TTL: p.ttl, Subject: p.subject, Header: p.header, Payload: p.payload, Rollup: p.rollup,
	})
	s.pendingAcks = append(s.pendingAcks, pendingAck{})
	if !s.appendSourcedMessage() {
		return false
	}
	s.TraceMessage(events.Mirror, &s.recs[len(s.recs)-1], "", 0)
	return true
}

// StoreSourced implements source.Stream: it stores a message from a source under a new sequence and timestamp of this
// stream. [J-93]
func (s *Stream) StoreSourced(from source.MessageOrigin, subj, header, payload []byte) bool {
	p := incomingMessage{subject: bytes.Clone(s.transformSubject(subj)), header: header, payload: payload, sourced: true}
	if !s.prepareToStoreSourced(&p) {
		return false
	}
	accepted := true
	switch {
	case p.headers.MsgID != nil && s.dedupe.window > 0 && s.isDuplicate(p.headers.MsgID):
		s.tallyRefusal(drops.Duplicate, nil, 1)
		accepted = false
	case s.Config().AllowMsgCounter:
		if accepted = s.addSourcedCounter(from, &p); accepted {
			s.acceptPublish(&p)
		}
	case s.lacksInterest(p.subject):
		s.skipWithoutInterest(&p)
		accepted = false
	default:
		s.acceptPublish(&p)
	}
	if accepted {
		if !s.appendSourcedMessage() {
			return false
		}
		s.TraceMessage(events.Source, &s.recs[len(s.recs)-1], "", 0)
	}
	return true
}

// AdvanceLastSeq implements source.Stream. It advances the last sequence of an empty stream to seq.
func (s *Stream) AdvanceLastSeq(seq uint64) {
	s.mustCommit = true
	s.skipTo(seq + 1)
	s.lastSeq = seq
}

// RemoveSourceCursor implements source.Stream. It removes the named consumer state, in which a source keeps its position.
func (s *Stream) RemoveSourceCursor(name string) { s.removeStoredState(name) }

// RequireCommit implements source.Stream.
func (s *Stream) RequireCommit() { s.mustCommit = true }

// AfterTurn implements source.Stream. It calls fn after the stream's next commit, with the result of that commit.
func (s *Stream) AfterTurn(fn func(err error)) {
	s.effects = append(s.effects, postCommitEffect{fn: fn})
}

// EnqueueFromOrigin implements source.Stream. It queues a message from the origin of src in the stream's inbox.
func (s *Stream) EnqueueFromOrigin(src *source.Source, attempt string, response bool, shown []byte, m *core.Msg) bool {
	return s.inbox.push(inboxItem{
		kind: itemSource, source: src, attempt: attempt, isResponse: response, subject: shown, reply: m.Reply, header: m.Header(), payload: m.Payload(),
	})
}

// ServeDirectGetsForOrigin implements source.Stream. It makes this stream serve the direct gets for the named origin stream.
func (s *Stream) ServeDirectGetsForOrigin(name string) ([]*core.Subscription, error) {
	return s.Env.Host.SubscribeDirectGets(s, name)
}
