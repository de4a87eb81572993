package stream

import (
	"reflect"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/source"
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
		src, err := source.New(s, &s.sourceEnv, cfg, mirror, s.ingester.lastTime)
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
		if src == nil {
			continue
		}
		if slices.ContainsFunc(s.sources, src.SharesConsumerWith) {
			src.StopKeepingOriginConsumer()
		} else {
			// Stop the old sources only after the new ones have started. Otherwise an origin with interest retention
			// could briefly have no consumer and drop messages.
			src.Stop()
		}
	}
	s.sourceCount.Store(int64(len(s.sources)))
}

// ScheduleRemovedSourceCleanup finds the sources that are missing from the new configuration, and schedules the
// deletion of their consumers on the origin streams. It is called before the new configuration takes effect. This way
// the consumers are deleted even if the server is killed during the update.
func (s *Stream) ScheduleRemovedSourceCleanup(next *api.StreamConfig) error {
	if s.sourceCount.Load() == 0 {
		return nil
	}
	return s.Inspect(func() {
		for _, src := range s.sources {
			if !src.ContinuesAs(next.Mirror) && !slices.ContainsFunc(next.Sources, src.ContinuesAs) {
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

// blockedSourceWarningInterval is the shortest time between two warnings of warnOfBlockedSource. It is long because a
// stream with discard: new may be meant to hold its origin back.
const blockedSourceWarningInterval = 10 * time.Minute

// warnOfBlockedSource logs why a mirror or source makes no progress. Stream info shows only that its lag grows. [J-93]
func (s *Stream) warnOfBlockedSource(why string) {
	if now := s.clock.Real.Now(); now >= s.nextBlockedWarning {
		s.nextBlockedWarning = now + int64(blockedSourceWarningInterval)
		s.Env.Log.Warnf("JetStream stream '%s > %s' cannot store the next message from its origin: %s; that message and later ones wait",
			s.Env.Account.Name(), s.Name, why)
	}
}

// storeQueuedSourceMessages stores mirrored and sourced messages that were waiting for space.
func (s *Stream) storeQueuedSourceMessages() {
	for _, src := range s.sources {
		src.StoreQueuedMessages()
	}
}

// StoreCopy implements source.Stream. [J-92] [J-93]
func (s *Stream) StoreCopy(from source.MessageOrigin, subj, header, payload []byte) event.Event {
	p := incomingMessage{origin: fromSource, copyOf: from, subject: subj, header: header, payload: payload}
	if from.Source.IsMirror() {
		p.origin = fromMirror
	}
	p.headers.Parse(header)
	confineSourced(&p, s.Config())
	switch why := s.ingester.admitNow(&p); {
	case why == nil && p.isSkipped():
		return event.Event{Kind: event.Discarded, Seq: from.Seq, Detail: drops.StreamNoInterest.String()}
	case why == nil:
		s.ensureMeter().CountCopied(from.Source.Config().Name)
		s.Observe(nil, event.Event{Kind: event.Copied, Seq: s.lastSeq, Message: s.ingester.lastRecord()})
		return event.Event{Kind: event.Copied, Seq: from.Seq}
	case why.err == nil, why.isFinal:
		s.reportRefusal(&p, why)
		return event.Event{Kind: event.Discarded, Seq: from.Seq, Detail: events.DropReason(why.err).String()}
	default:
		m := event.Drop{Subject: p.subject, Header: p.header, Payload: p.payload, Refusal: why.err}
		var x drops.Record
		s.describeRefusal(&x, &m)
		s.sourceBlockage, s.sourceErrorKind = x.Detail, x.ErrorKind
		s.sourceRefusal = why.err
		if !s.Config().Sealed && s.readOnlyErr.Load() == nil { // the first is meant, and the second was logged
			s.warnOfBlockedSource(why.err.Description)
		}
		return event.Event{}
	}
}

// AdvanceLastSeq implements source.Stream. It advances the last sequence of an empty stream to seq.
func (s *Stream) AdvanceLastSeq(seq uint64) {
	s.mustCommit = true
	s.skipTo(seq + 1)
	s.lastSeq = seq
}

// RemoveSourceCursor implements source.Stream. It removes the named consumer state, in which a source keeps its
// position.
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

// ServeDirectGetsForOrigin implements source.Stream. It makes this stream serve the direct gets for the named origin
// stream.
func (s *Stream) ServeDirectGetsForOrigin(name, id string) ([]*core.Subscription, error) {
	return s.Env.Host.SubscribeDirectGetsForOrigin(s, name, id)
}

// WatchDirectGetsOf implements source.Stream.
func (s *Stream) WatchDirectGetsOf(name string, changed func()) (stop func()) {
	return s.Env.Interest.Watch(s.Env.Account.Name(), DirectGetSubject(name)+".>", func() { s.Enqueue(changed) })
}

// PassesNothingOn implements source.Stream.
func (s *Stream) PassesNothingOn() bool {
	c := s.Config()
	return len(s.consumers)+len(s.offlineReasons) == 0 && c.Retention == api.LimitsRetention && c.RePublish == nil
}
