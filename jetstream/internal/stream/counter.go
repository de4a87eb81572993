package stream

import (
	"math/big"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

const counterSourcesHeader = "Nats-Counter-Sources"

// applyCounterIncrement adds the value of a message's Nats-Incr header to the counter on its subject, and makes the new
// total the message's payload.
func (s *Stream) applyCounterIncrement(p *incomingMessage) *publishRefusal {
	if p.headers.Increment == nil {
		return &publishRefusal{err: api.ErrMessageIncrMissing}
	}
	value, ok := headers.ParseCounter(string(p.headers.Increment))
	if !ok {
		return &publishRefusal{err: api.ErrMessageIncrInvalid}
	}
	now, sources, err := s.readCounter(string(p.subject))
	if err != nil {
		return &publishRefusal{err: err}
	}
	if sources != "" {
		p.header = protocol.AppendWithHeader(nil, p.header, counterSourcesHeader, sources)
	} else if protocol.HeaderValue(p.header, counterSourcesHeader) != nil {
		p.header = protocol.AppendWithoutHeader(nil, p.header, counterSourcesHeader)
	}
	return s.setCounter(p, value.Add(value, now))
}

// readCounter returns the current value of a subject's counter and the Nats-Counter-Sources header of its last
// message. Each new message of the counter must copy that header. [ADR-49]
func (s *Stream) readCounter(subj string) (value *big.Int, sources string, err *api.Error) {
	s.appendAcceptedMessages()
	s.settleLastMessage(subj)
	switch missing := s.Messages.LastFor(subj, 0, &s.scratch); {
	// The last message exists but cannot be read. Treating the counter as 0 would acknowledge a wrong value.
	case store.ReadFailure(missing) != nil:
		return nil, "", api.ErrStreamStoreFailed.With(store.ReadFailure(missing))
	case missing != nil:
		value = new(big.Int)
	default:
		sources = string(protocol.HeaderValue(s.scratch.Header, counterSourcesHeader))
	}
	if s.batchStaging != nil {
		if v := s.batchStaging.counters[subj]; v != nil {
			return v, sources, nil
		}
	}
	if value != nil {
		return value, "", nil
	}
	v, ok := headers.ParseCounterPayload(s.scratch.Payload)
	if !ok {
		return nil, "", api.ErrMessageCounterBroken
	}
	return v, sources, nil
}

// setCounter makes v the payload of the message.
func (s *Stream) setCounter(p *incomingMessage, v *big.Int) *publishRefusal {
	p.counterValue = v.String()
	p.payload = []byte(`{"val":"` + p.counterValue + `"}`)
	if limit := s.Env.MaxPayload; limit > 0 && int64(len(p.header)+len(p.payload)) > limit {
		return &publishRefusal{err: api.ErrStreamMessageExceedsMaximum}
	}
	if s.batchStaging != nil {
		s.batchStaging.counters[string(p.subject)] = v
	}
	return nil
}

// addSourcedCounter applies a sourced message to a counter stream, and reports whether the message is to be stored. The
// message carries the total of the origin's counter, so only the difference from the origin's previous total is
// added; adding the whole value would count increments twice. [jetstream-api.md 8.9]
func (s *Stream) addSourcedCounter(of source.MessageOrigin, p *incomingMessage) bool {
	value, ok := headers.ParseCounterPayload(p.payload)
	if !ok {
		return false
	}
	total, text, err := s.readCounter(string(p.subject))
	if err != nil {
		return false
	}
	next, grown := headers.UpdateCounterSourcesHeader(text, of.Source, string(of.Subject), value)
	if grown == nil {
		return false
	}
	p.header = protocol.AppendWithHeader(nil, p.header, counterSourcesHeader, next)
	p.header = protocol.AppendWithHeader(nil, p.header, "Nats-Incr", grown.String())
	return s.setCounter(p, grown.Add(grown, total)) == nil
}
