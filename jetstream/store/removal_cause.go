package store

// RemovalCause is the reason why a message is removed. [I-22]
type RemovalCause uint8

// The causes of a removal. A store chooses the first four itself. For Remove and Purge, the caller does; see
// RemovalList.SetCause.
const (
	CauseMaxMsgs RemovalCause = iota + 1
	CauseMaxBytes
	CauseMaxMsgsPerSubject
	CauseRollup
	CauseMaxAge
	CauseTTL
	CauseAck
	CausePurge
	CauseDelete
	CauseFired // the message was a schedule, and has produced its last message

	// CauseUnknown is the zero value.
	CauseUnknown RemovalCause = 0
	// NumRemovalCauses is one more than the highest cause.
	NumRemovalCauses = int(CauseFired) + 1
)

// IsLimit reports whether the cause is a limit on the number, size or age of messages.
func (c RemovalCause) IsLimit() bool {
	return c == CauseMaxMsgs || c == CauseMaxBytes || c == CauseMaxMsgsPerSubject || c == CauseMaxAge || c == CauseTTL
}

// ExceededCause returns which limit have exceeds. Call it only if Exceeded is true.
func (l *Limits) ExceededCause(have Totals) RemovalCause {
	if l.MaxMsgs > 0 && have.Messages > uint64(l.MaxMsgs) {
		return CauseMaxMsgs
	}
	return CauseMaxBytes
}
