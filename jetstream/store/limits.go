package store

import "time"

// Limits are what a stream enforces by itself while it appends. Zero or
// negative is unlimited. They can be changed while the stream is open and are
// enforced at once. [J-25]
type Limits struct {
	MaxMsgs           int64
	MaxBytes          int64
	MaxMsgsPerSubject int64
	// MaxAge is only used by Expired: the engine supplies the time, so that every replica removes the same
	// messages.
	MaxAge time.Duration
	// DiscardNew refuses messages instead of removing old ones.
	DiscardNew bool
	// DiscardNewPerSubject refuses instead of replacing at MaxMsgsPerSubject.
	DiscardNewPerSubject bool
}

// Totals are the numbers that limits are compared with.
type Totals struct {
	Messages uint64
	Bytes    uint64
}

// Arrival describes a new message to Limits.Refuse.
type Arrival struct {
	Size   uint64 // accounted bytes
	Rollup Rollup

	// What its subject holds: the number of messages, the size of the oldest, and a lower bound on the size
	// of each of the others.
	OnSubject, Oldest, Least uint64
}

// Refuse returns why a message must be refused by the rules of discard new, nil if it fits. The messages
// that it replaces count as free space. [J-25: A 8.6]
func (l *Limits) Refuse(have Totals, a *Arrival) error {
	if !l.DiscardNew {
		return nil
	}
	atSubject := l.MaxMsgsPerSubject > 0 && a.OnSubject >= uint64(l.MaxMsgsPerSubject)
	if atSubject && l.DiscardNewPerSubject && a.Rollup == RollupNone {
		return ErrMaxMsgsPerSubject
	}
	var out Totals
	switch {
	case a.Rollup == RollupAll:
		out = have
	case a.Rollup == RollupSubject && a.OnSubject > 0:
		out = Totals{a.OnSubject, a.Oldest + (a.OnSubject-1)*a.Least}
	case atSubject:
		out = Totals{1, a.Oldest}
	}
	if l.MaxMsgs > 0 && out.Messages == 0 && have.Messages >= uint64(l.MaxMsgs) {
		return ErrMaxMsgs
	}
	if l.MaxBytes > 0 && a.Size > out.Bytes && have.Bytes-out.Bytes+a.Size > uint64(l.MaxBytes) {
		return ErrMaxBytes
	}
	return nil
}

// Exceeded reports whether the oldest message must be removed. With discard new it never is: a stream whose
// limits were lowered keeps its messages, and accepts no new ones until there is space. [J-12]
func (l *Limits) Exceeded(have Totals) bool {
	if l.DiscardNew {
		return false
	}
	return l.MaxMsgs > 0 && have.Messages > uint64(l.MaxMsgs) || l.MaxBytes > 0 && have.Bytes > uint64(l.MaxBytes)
}
