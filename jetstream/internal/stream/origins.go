package stream

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
)

// CopyOrigins starts and stops mirroring and sourcing to match the configuration.
func (s *Stream) CopyOrigins() {
	c := s.Config()
	if c.Mirror == nil && len(c.Sources) == 0 && s.originCount.Load() == 0 {
		return
	}
	s.logFailure(s.Call(s.syncOrigins))
}

// syncOrigins keeps the origins that stay, ends others and begins new ones.
func (s *Stream) syncOrigins() {
	c := s.Config()
	old := s.origins
	s.origins = nil
	keep := func(src *api.StreamSource, mirror bool) {
		for i, o := range old {
			if o != nil && o.IsMirror() == mirror && reflect.DeepEqual(o.Source(), src) {
				s.origins, old[i] = append(s.origins, o), nil
				return
			}
		}
		o, err := source.New(s, &s.originEnv, src, mirror, s.lastTime)
		if err != nil {
			s.Env.Log.Errorf("JetStream stream '%s > %s' cannot copy from %q: %v", s.Env.Account.Name(), s.Name, src.Name, err)
			return
		}
		s.origins = append(s.origins, o)
		o.Begin()
	}
	if c.Mirror != nil {
		keep(c.Mirror, true)
	}
	for _, src := range c.Sources {
		keep(src, false)
	}
	for _, o := range old {
		if o != nil {
			o.Stop() // after the new ones have begun, so interest never lapses
		}
	}
	s.originCount.Store(int64(len(s.origins)))
}

// ForgetOrigins records the origins that next drops, before it takes effect, so that their
// consumers are deleted even if the server is killed in between.
func (s *Stream) ForgetOrigins(next *api.StreamConfig) error {
	if s.originCount.Load() == 0 {
		return nil
	}
	return s.Inspect(func() {
		for _, o := range s.origins {
			stays := func(src *api.StreamSource) bool { return reflect.DeepEqual(o.Source(), src) }
			if !stays(next.Mirror) && !slices.ContainsFunc(next.Sources, stays) {
				o.Remember()
			}
		}
	})
}

// StopOrigins permanently stops all mirroring and sourcing.
func (s *Stream) StopOrigins() {
	if s.originCount.Load() == 0 {
		return
	}
	s.logFailure(s.Call(func() {
		for _, o := range s.origins {
			o.Stop()
		}
		s.origins = nil
	}))
}

// DescribeOrigins fills in the progress of the mirror or the sources.
func (s *Stream) DescribeOrigins(info *api.StreamInfo) {
	if s.originCount.Load() == 0 {
		return
	}
	s.logFailure(s.Inspect(func() {
		for _, o := range s.origins {
			if o.IsMirror() {
				info.Mirror = o.Info()
			} else {
				info.Sources = append(info.Sources, o.Info())
			}
		}
	}))
}

func (s *Stream) isDuplicate(id []byte) bool {
	_, dup := s.findDuplicate(id)
	return dup
}

// admitsCopy applies the TTL and rollup headers of a mirrored or sourced message, where this stream
// allows them, and reports whether there is room for it. [J-28] [J-97]
func (s *Stream) admitsCopy(p *publication) bool {
	c := s.Config()
	p.headers.Parse(p.header)
	if p.headers.TTL != nil && c.AllowMsgTTL {
		p.ttl, _ = headers.ParseTTL(p.headers.TTL)
	}
	checkRollup(p, c) // where rollups are not allowed, it is an ordinary message
	if s.failed.Load() != nil || c.Sealed || tooLarge(p, c) {
		return false
	}
	return s.checkRoom(p) == nil
}

// appendCopy appends the mirrored or sourced message queued last, and reports whether the store
// accepted it.
func (s *Stream) appendCopy() bool {
	s.appendAccepted()
	return s.recs[len(s.recs)-1].Err == nil
}

// copyWaiting stores mirrored and sourced messages that were waiting for room.
func (s *Stream) copyWaiting() {
	for _, o := range s.origins {
		o.StoreWaiting()
	}
}

// StoreMirrored implements origin.Stream: it stores a message under the origin's
// sequence and time. [J-92]
func (s *Stream) StoreMirrored(m store.Record) bool {
	p := publication{subject: m.Subject, header: m.Header, payload: m.Payload, copied: true}
	if !s.admitsCopy(&p) {
		return false
	}
	s.must = true
	s.recs = append(s.recs, store.Record{
		Seq: m.Seq, Time: m.Time, TTL: p.ttl, Subject: p.subject, Header: p.header, Payload: p.payload, Rollup: p.rollup,
	})
	s.owners = append(s.owners, owner{})
	if !s.appendCopy() {
		return false
	}
	s.TraceMessage(events.Mirror, &s.recs[len(s.recs)-1], "", 0)
	return true
}

// StoreSourced implements origin.Stream: it stores a message as this stream's own. [J-93]
func (s *Stream) StoreSourced(from source.Copied, subj, header, payload []byte) bool {
	p := publication{subject: bytes.Clone(s.transformSubject(subj)), header: header, payload: payload, copied: true}
	if !s.admitsCopy(&p) {
		return false
	}
	accepted := true
	switch {
	case p.headers.MsgID != nil && s.dedupe.Window > 0 && s.isDuplicate(p.headers.MsgID):
		accepted = false
	case s.Config().AllowMsgCounter:
		if accepted = s.countSource(from, &p); accepted {
			s.accept(&p)
		}
	case s.nobodyWants(p.subject):
		s.skip(&p)
		accepted = false
	default:
		s.accept(&p)
	}
	if accepted {
		if !s.appendCopy() {
			return false
		}
		s.TraceMessage(events.Source, &s.recs[len(s.recs)-1], "", 0)
	}
	return true
}

// Skip implements origin.Stream.
func (s *Stream) Skip(seq uint64) {
	s.must = true
	s.skipTo(seq + 1)
	s.last = seq
}

// RemoveState implements origin.Stream.
func (s *Stream) RemoveState(name string) { s.forgetState(name) }

// RequireCommit implements origin.Stream.
func (s *Stream) RequireCommit() { s.must = true }

// AfterTurn implements origin.Stream.
func (s *Stream) AfterTurn(fn func(err error)) { s.effects = append(s.effects, effect{fn: fn}) }

// ReceiveFrom implements origin.Stream.
func (s *Stream) ReceiveFrom(o *source.Origin, attempt string, answer bool, shown []byte, m *core.Msg) bool {
	return s.inbox.push(item{
		kind: itemOrigin, origin: o, attempt: attempt, answer: answer, subject: shown, reply: m.Reply, header: m.Header(), payload: m.Payload(),
	})
}

// AnswerFor implements origin.Stream.
func (s *Stream) AnswerFor(name string) ([]*core.Subscription, error) {
	return s.Env.Host.AnswerDirect(s, name)
}
