package store

import (
	"time"
)

// AgedMessage is what decides when a message expires.
type AgedMessage struct {
	Seq  uint64
	Time int64 // of storing, Unix nanoseconds
	TTL  time.Duration
}

// Aged appends to seqs the messages that have reached maxAge at now, until seqs has limit
// of them. It returns when the next one does, or soonest if that is earlier; 0 means never.
// read returns the first message at or after a sequence. Aged begins at from, and moves that
// past messages at the front that never expire.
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
			continue // ExpiryHeap.Due has returned it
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
