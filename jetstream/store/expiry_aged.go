package store

import (
	"time"
)

// AgedMessage holds the fields of a message that determine when it expires.
type AgedMessage struct {
	Seq  uint64
	Time int64 // when the message was stored, in Unix nanoseconds
	TTL  time.Duration
}

// Aged finds the messages that have reached maxAge by now. It appends their sequences to seqs, and stops when len(seqs)
// reaches limit. The second result is when to check again: the time at which the next message reaches maxAge, or the
// soonest argument if that is earlier. For both, 0 means never.
//
// The read callback must return the first message at or after a sequence. The search begins at *from, and Aged advances
// *from past any leading messages that never expire.
func Aged(now int64, maxAge time.Duration, from *uint64, read func(seq uint64) (AgedMessage, bool), limit int, seqs []uint64, soonest int64) (aged []uint64, next int64) {
	if maxAge <= 0 {
		return seqs, soonest
	}
	front := true
	for m, ok := read(*from); ok; m, ok = read(m.Seq + 1) {
		if m.TTL == TTLNever {
			if front {
				*from = m.Seq + 1
			}
			continue
		}
		front = false
		if m.TTL > 0 && Later(m.Time, m.TTL) <= now {
			continue // the message's own TTL has expired, so ExpiryHeap.Due has already returned it
		}
		if ends := Later(m.Time, maxAge); ends > now || len(seqs) >= limit {
			if ends = max(ends, 1); soonest == 0 || ends < soonest {
				soonest = ends
			}
			break
		}
		seqs = append(seqs, m.Seq)
	}
	return seqs, soonest
}
