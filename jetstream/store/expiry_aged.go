package store

import (
	"time"
)

// MessageExpiryInfo holds the fields of a message that determine when it expires.
type MessageExpiryInfo struct {
	Seq  uint64
	Time int64 // when the message was stored, in Unix nanoseconds
	TTL  time.Duration
}

// AppendExpiredByMaxAge appends to seqs the sequences of the messages that have reached maxAge by now. It stops when
// len(seqs) reaches limit.
//
// It also returns the time of the next expiry, or 0 if there is none. The soonest argument is the next expiry that the
// caller already knows of, or 0; AppendExpiredByMaxAge returns it unless a message reaches maxAge earlier. If soonest
// is not after now, nothing is appended: the search would have to pass over any number of messages with an expired TTL.
//
// The read callback must return the first message at or after a sequence. The search begins at *from, and
// AppendExpiredByMaxAge advances *from past any leading messages that never expire.
func AppendExpiredByMaxAge(
	now int64, maxAge time.Duration, from *uint64, read func(seq uint64) (MessageExpiryInfo, bool), limit int, seqs []uint64, soonest int64,
) (aged []uint64, next int64) {
	if maxAge <= 0 || (soonest != 0 && soonest <= now) {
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
			continue // the message's own TTL has expired, so ExpiryHeap.AppendExpired has already returned it
		}
		if ends := Later(m.Time, maxAge); ends > now || len(seqs) >= limit {
			ends = max(ends, 1)
			if soonest == 0 || ends < soonest {
				soonest = ends
			}
			break
		}
		seqs = append(seqs, m.Seq)
	}
	return seqs, soonest
}
