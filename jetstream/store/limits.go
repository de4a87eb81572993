package store

import "time"

// Limits are the limits that a store enforces itself when messages are appended. A zero or negative value means
// unlimited. Limits can be changed while the stream is open, and take effect immediately. [J-25]
type Limits struct {
	MaxMsgs           int64
	MaxBytes          int64
	MaxMsgsPerSubject int64
	// MaxAge is the stream's max_age. The store never removes a message for its age. Instead the leader asks
	// Stream.Expired which messages are too old and removes them, so that every replica removes the same ones.
	MaxAge time.Duration
	// DiscardNew makes a full stream refuse new messages instead of removing old ones.
	DiscardNew bool
	// DiscardNewPerSubject refuses a new message when its subject has reached MaxMsgsPerSubject, instead of removing
	// the subject's oldest message.
	DiscardNewPerSubject bool
	// DeferSubjectTrim makes SetLimits remove nothing for MaxMsgsPerSubject. It is for a caller that does so in steps,
	// while DiscardNewPerSubject already refuses new messages.
	DeferSubjectTrim bool
}

// Totals are a stream's message and byte counts, which are compared with its Limits.
type Totals struct {
	Messages uint64
	Bytes    uint64
}

// Arrival describes a new message that Limits.Refuse checks against the limits.
type Arrival struct {
	Size   uint64 // bytes that the message counts toward MaxBytes
	Rollup Rollup

	OnSubject uint64 // number of messages already stored on the new message's subject
	Oldest    uint64 // size of the oldest message on that subject, in bytes
	Least     uint64 // no message on that subject has fewer bytes than this
}

// Refuse returns the error with which the "discard new" policy refuses a message, or nil if the message fits. Older
// messages that the new message would replace, through a rollup or the per-subject limit, count as free space.
// [J-25: A 8.6]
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

// Exceeded reports whether the stream is over its limits, so that the oldest message must be removed. With DiscardNew
// it always returns false: a stream whose limits were lowered keeps its messages, and accepts no new ones until there
// is space. [J-12]
func (l *Limits) Exceeded(have Totals) bool {
	if l.DiscardNew {
		return false
	}
	return (l.MaxMsgs > 0 && have.Messages > uint64(l.MaxMsgs)) || (l.MaxBytes > 0 && have.Bytes > uint64(l.MaxBytes))
}
