package stream

// A stream that removes acknowledged messages soon has no trace of a retry, while the history keeps the refusal before
// it. So the history gets the retry too. [I-26]

import (
	"hash/maphash"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxRefusedIDs is how many refused messages a leader knows again. The verdict on the retry of another is unknown.
const maxRefusedIDs = 1024

var refusedIDSeed = maphash.MakeSeed()

// awaitRetry follows the record of a refused publish.
func (s *Stream) awaitRetry(header []byte) {
	id := headers.MsgID(header)
	if len(id) == 0 || s.Config().Retention == api.LimitsRetention || s.isForMQTT() {
		return
	}
	if s.refusedIDs == nil || len(s.refusedIDs) == maxRefusedIDs {
		s.refusedIDs = make(map[uint64]bool)
	}
	s.refusedIDs[maphash.Bytes(refusedIDSeed, id)] = true
}

// recordIfRetry follows the storing of a message with an id. Hot path.
func (s *Stream) recordIfRetry(m *store.Record, id []byte) {
	if len(s.refusedIDs) == 0 {
		return
	}
	key := maphash.Bytes(refusedIDSeed, id)
	if !s.refusedIDs[key] {
		return
	}
	delete(s.refusedIDs, key)
	x := s.describeDrop(&event.Drop{Subject: m.Subject, Header: m.Header, Seq: m.Seq})
	x.Time = time.Now().UTC()
	s.AfterTurn(func(failed error) { // until the commit, another message may get the sequence
		isErased := s.Env.Broker.History().IsForgotten(&drops.Item{Account: s.Env.Account.Name(), Entry: drops.Entry{Record: x}})
		if failed == nil && !isErased {
			s.Env.Account.KeepSummary(drops.Retried, x) // the rate of the refusals limits these
		}
	})
}
