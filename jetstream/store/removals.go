package store

import "iter"

// Removal describes a message that a store has removed.
type Removal struct {
	Seq uint64
	// Subject is empty if the message is damaged and its subject is unknown.
	Subject []byte
	// Purged is set if a purge or a rollup has removed the message.
	Purged bool
}

// A RemovalList lists at most this many messages, whose subjects have at most this many bytes in total.
const (
	maxListedRemovals     = 8192
	maxListedSubjectBytes = 1 << 20
)

// RemovalList collects the messages that a store removes, so that the stream can update its consumers without a search
// among their pending messages. The stream's goroutine owns the list; see Stream.SetRemovalList. A store may call its
// methods on a nil list. The zero value is empty and disabled.
type RemovalList struct {
	// Enabled makes the list collect removals. A stream without consumers has no use for them.
	Enabled bool

	entries  []removalEntry
	subjects []byte // the subjects of the entries, concatenated
	unlisted Removal
	purging  bool
}

type removalEntry struct {
	seq        uint64
	subjectEnd uint32 // offset in RemovalList.subjects
	purged     bool
}

// IsEnabled reports whether the list collects removals.
func (l *RemovalList) IsEnabled() bool { return l != nil && l.Enabled }

// SetPurging sets Removal.Purged for the removals that follow.
func (l *RemovalList) SetPurging(on bool) {
	if l != nil {
		l.purging = on
	}
}

// Add records the removal of one message. It copies subject.
func (l *RemovalList) Add(seq uint64, subject []byte) {
	switch {
	case !l.IsEnabled():
	case len(l.entries) == maxListedRemovals || len(l.subjects) > maxListedSubjectBytes:
		l.AddUnlisted(seq)
	default:
		l.subjects = append(l.subjects, subject...)
		l.entries = append(l.entries, removalEntry{seq, uint32(len(l.subjects)), l.purging})
	}
}

// AddUnlisted records that any message up to lastSeq may have been removed.
func (l *RemovalList) AddUnlisted(lastSeq uint64) {
	if l.IsEnabled() {
		l.unlisted = Removal{Seq: max(l.unlisted.Seq, lastSeq), Purged: l.unlisted.Purged || l.purging}
	}
}

// Unlisted returns the highest sequence that may have been removed without being listed, or 0, and whether a purge or a
// rollup has caused any such removal.
func (l *RemovalList) Unlisted() (lastSeq uint64, purged bool) {
	return l.unlisted.Seq, l.unlisted.Purged
}

// All returns the listed removals in the order in which they happened.
func (l *RemovalList) All() iter.Seq[Removal] {
	return func(yield func(Removal) bool) {
		start := uint32(0)
		for _, e := range l.entries {
			if !yield(Removal{e.seq, l.subjects[start:e.subjectEnd], e.purged}) {
				return
			}
			start = e.subjectEnd
		}
	}
}

// Clear empties the list. It keeps the memory of a short list for reuse.
func (l *RemovalList) Clear() {
	const maxKeptEntries, maxKeptBytes = 512, 16 << 10
	if cap(l.entries) > maxKeptEntries || cap(l.subjects) > maxKeptBytes {
		l.entries, l.subjects = nil, nil
	}
	l.entries, l.subjects, l.unlisted = l.entries[:0], l.subjects[:0], Removal{}
}

// A stream that removes messages in steps describes that work in the state of an internal consumer, whose name begins
// with RemovalStatePrefix. LimitsRemovalState is the name while the stream enforces lowered limits.
const (
	RemovalStatePrefix = "$removal "
	LimitsRemovalState = RemovalStatePrefix + "limits >"
)
