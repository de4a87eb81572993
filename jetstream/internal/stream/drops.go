package stream

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
)

// countDropped counts messages of the account that the stream discards; subject is the subject of one
// of them, or nil if unknown.
func (s *Stream) countDropped(r drops.Reason, n int64, subject []byte) {
	s.Env.Account.Drop(r, n, func() drops.Example {
		x := drops.Example{Subject: string(subject), To: &drops.Party{Kind: "Stream", Name: s.Name}}
		if n > 1 {
			x.Messages = n
		}
		return x
	})
}

// countRefused counts a message that is not stored. A nil why means a duplicate.
func (s *Stream) countRefused(p *publication, why *api.Error) {
	if !p.traceOnly {
		s.countDropped(events.DropReason(why), 1, p.subject)
	}
}

// countUnwanted counts a message that no consumer of an interest stream waits for.
func (s *Stream) countUnwanted(p *publication) { s.countDropped(drops.StreamNoInterest, 1, p.subject) }

// countUnstored counts a message that the store has refused. Mirrored and sourced messages are
// retried, so they do not count.
func (s *Stream) countUnstored(r *store.Record, o *owner) {
	if o.item == nil {
		return
	}
	s.countDropped(events.StoreDropReason(r.Err), 1, r.Subject)
}

// countEvicted counts the messages that limits removed to make space for recs. One replaced by a
// newer message on its subject does not count.
func (s *Stream) countEvicted(recs []store.Record) {
	n, subject := 0, []byte(nil)
	for i := range recs {
		if r := &recs[i]; r.Evicted > 0 {
			n, subject = n+r.Evicted, r.EvictedSubject
		}
	}
	if n > 0 {
		s.countDropped(drops.StreamLimits, int64(n), subject)
	}
}

// countEnded counts a message that has expired or reached a consumer's max_deliver. event is a
// lifecycle event; all others, such as acknowledgements, are not losses.
func (s *Stream) countEnded(event string, seq uint64, consumer string) {
	switch event {
	case events.Expire:
		s.Env.Account.Drop(drops.Expired, 1, func() drops.Example { return s.example(seq, "Stream", s.Name) })
	case events.MaxDeliveries:
		s.Env.Account.Drop(drops.MaxDeliveries, 1, func() drops.Example { return s.example(seq, "Consumer", s.Name+" > "+consumer) })
	}
}

// example returns a stored message as a drop example; kind and name identify what dropped it.
func (s *Stream) example(seq uint64, kind, name string) drops.Example {
	x := drops.Example{To: &drops.Party{Kind: kind, Name: name}}
	var m store.Record
	if s.Messages.Load(seq, &m) == nil {
		x.Subject = string(m.Subject)
	}
	return x
}

// countOverflow counts a message that arrives while the stream's inbox is full.
func countOverflow(p *core.Publisher, m *core.Msg) { p.Drop(m, drops.TooManyRequests, nil) }
