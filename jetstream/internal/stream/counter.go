package stream

import (
	"errors"
	"math/big"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

const counterSourcesHeader = "Nats-Counter-Sources"

// applyCounter makes the new total of the counter on a message's subject the payload of the message. [J-99]
func (in *ingester) applyCounter(p *incomingMessage) *publishRefusal {
	if p.headers.Increment == nil {
		return &publishRefusal{err: api.ErrMessageIncrMissing, isFinal: true}
	}
	total, sources, why := in.readCounter(string(p.subject))
	if why != nil {
		return why
	}
	increment, ok := headers.ParseCounter(string(p.headers.Increment))
	if p.copyOf.Source != nil {
		increment, sources = in.findSourcedIncrement(p, sources)
		ok = increment != nil
	}
	if !ok {
		return &publishRefusal{err: api.ErrMessageIncrInvalid, isFinal: true}
	}
	if sources != "" {
		p.header = protocol.AppendWithHeader(nil, p.header, counterSourcesHeader, sources)
	} else if protocol.HeaderValue(p.header, counterSourcesHeader) != nil {
		p.header = protocol.AppendWithoutHeader(nil, p.header, counterSourcesHeader)
	}
	if p.copyOf.Source != nil {
		p.header = protocol.AppendWithHeader(nil, p.header, "Nats-Incr", increment.String())
	}
	return in.setCounter(p, increment.Add(increment, total))
}

// readCounter returns the current value of a subject's counter and the Nats-Counter-Sources header of its last
// message. Each new message of the counter must copy that header. [ADR-49]
func (in *ingester) readCounter(subj string) (value *big.Int, sources string, why *publishRefusal) {
	s := in.stream
	in.appendAccepted()
	s.remover.settleLastMessage(subj)
	last := &s.scratch
	err := s.Messages.LastFor(subj, 0, last)
	if failure := store.ReadFailure(err); failure != nil {
		// The last message exists but cannot be read. Treating the counter as 0 would acknowledge a wrong value.
		isFinal := !errors.Is(failure, store.ErrUnreadable)
		return nil, "", &publishRefusal{err: api.ErrStreamStoreFailed.With(failure), isFinal: isFinal}
	}
	hasValue := err == nil && (len(last.Payload) > 0 || !headers.IsServerMarker(last.Header))
	if hasValue {
		sources = string(protocol.HeaderValue(last.Header, counterSourcesHeader))
	}
	if in.staging != nil && in.staging.counters[subj] != nil {
		return in.staging.counters[subj], sources, nil
	}
	if !hasValue {
		return new(big.Int), "", nil
	}
	value, ok := headers.ParseCounterPayload(last.Payload)
	if !ok {
		return nil, "", &publishRefusal{err: api.ErrMessageCounterBroken, isFinal: true}
	}
	return value, sources, nil
}

// setCounter makes v the payload of the message.
func (in *ingester) setCounter(p *incomingMessage, v *big.Int) *publishRefusal {
	p.counterValue = v.String()
	p.payload = []byte(`{"val":"` + p.counterValue + `"}`)
	if limit := in.stream.Env.MaxPayload; limit > 0 && int64(len(p.header)+len(p.payload)) > limit {
		return &publishRefusal{err: api.ErrStreamMessageExceedsMaximum, isFinal: true}
	}
	if in.staging != nil {
		in.staging.counters[string(p.subject)] = v
	}
	return nil
}

// findSourcedIncrement returns by how much a sourced message changes a counter, and the next value of the counter's
// Nats-Counter-Sources header. The message carries the total of the origin's counter, so only the difference from the
// origin's previous total is added. The increment is nil if the message or the header is malformed.
// [jetstream-api.md 8.9]
func (in *ingester) findSourcedIncrement(p *incomingMessage, header string) (increment *big.Int, next string) {
	value, isValue := headers.ParseCounterPayload(p.payload)
	totals, isHeader := headers.ParseCounterSources(header)
	if !isValue || !isHeader {
		return nil, ""
	}
	src, subj := p.copyOf.Source, string(p.copyOf.Subject)
	name, plainName := src.QualifiedName(), src.Config().Name
	before := new(big.Int)
	if name != plainName && totals.Has(plainName, subj) && in.ownsPlainName(p, totals) {
		before = totals.Remove(plainName, subj)
	}
	before.Add(before, totals.Remove(name, subj))
	totals.Set(name, subj, value)
	return new(big.Int).Sub(value, before), totals.String()
}

// maxCounterLookback is how many of a counter's latest messages ownsPlainName reads.
const maxCounterLookback = 64

// ownsPlainName reports whether the total under the plain name of an external source is that source's own, as earlier
// releases recorded it. It could also be that of another stream with the same name. The Nats-Stream-Source header of
// the message that has last changed the total tells which. If that message is gone, the configuration must.
func (in *ingester) ownsPlainName(p *incomingMessage, totals headers.CounterSources) bool {
	s := in.stream
	src, subj := p.copyOf.Source, string(p.copyOf.Subject)
	hasOwnTotal := totals.Has(src.QualifiedName(), subj)
	upTo := s.lastSeq
	for n := 0; n < maxCounterLookback && upTo > 0; n++ {
		if s.Messages.LastFor(string(p.subject), upTo, &s.scratch) != nil {
			break
		}
		upTo = s.scratch.Seq - 1
		o, ok := headers.ParseOrigin(s.scratch.Header)
		if !ok || !o.IsStream(src.Config().Name) || string(o.Subject) != subj {
			continue
		}
		switch {
		case string(o.Stream) == src.Config().Name:
			return string(o.StreamID) == src.OriginID()
		case string(o.Stream) == src.QualifiedName():
			return !hasOwnTotal
		case !totals.Has(string(o.Stream), subj): // another external source keeps its total under the plain name
			return false
		}
	}
	return !hasOwnTotal && !src.HasLocalNamesakeFor(p.copyOf.Subject)
}
