package store

import "slices"

// Removal describes a message that a store has removed.
type Removal struct {
	Seq uint64
	// Subject is empty if the message is damaged and its subject is unknown.
	Subject []byte
	// Purged is set if a purge has removed the message. A rollup is no purge, even if it is carried out as one.
	Purged bool
}

// RemovedMessage is a Removal with the details that RemovalList.KeepsDetails adds.
type RemovedMessage struct {
	Removal
	Cause RemovalCause
	// Header is the message's header block if a limit or a rollup has removed it, and the store had the block at hand.
	Header []byte
	// IsRead is false if the store has not looked for the header block, or the list had no room for it.
	IsRead bool
}

// RemovedSpan is a set of removed messages that are not listed one by one. Each of its sequences had a message.
type RemovedSpan struct {
	SeqSpan
	Cause RemovalCause
}

// MaxListedRemovals is how many messages a RemovalList lists, and how many spans it holds.
const MaxListedRemovals = 8192

const (
	// maxListedBytes limits the total size of the listed subjects, and that of the headers.
	maxListedBytes = 1 << 20
	// maxAddedRanges bounds the time that a store spends on describing a large purge of scattered messages.
	maxAddedRanges = 8 * MaxListedRemovals
	// maxListedWhenDropping is the number of messages up to which WantsEach is true.
	maxListedWhenDropping = 1024
	// maxVisitsWhenDropping limits that number times the number of consumers, because each message may concern each
	// consumer.
	maxVisitsWhenDropping = 128 * maxListedWhenDropping
)

// RemovalList collects the messages that a store removes, so that the stream can update its consumers without a search
// among their pending messages. The stream's goroutine owns the list; see Stream.SetRemovalList. A store may call its
// methods on a nil list. The zero value is empty and disabled.
type RemovalList struct {
	// Enabled makes the list collect removals. A stream without consumers has no use for them.
	Enabled bool
	// NumConsumers is how many consumers the stream tells about each listed removal, at most.
	NumConsumers int

	// KeepsDetails makes the list keep the causes and headers, and the spans of the messages that it does not list.
	// Spans are kept even if Enabled is false. [I-22]
	KeepsDetails bool

	entries   []removalEntry
	subjects  []byte // the subjects of the entries, concatenated
	headers   []byte // likewise
	spans     []RemovedSpan
	numRanges int // calls of AddRange
	unlisted  Removal
	purging   bool
	cause     RemovalCause
}

type removalEntry struct {
	seq                   uint64
	subjectEnd, headerEnd uint32 // offsets in RemovalList.subjects and RemovalList.headers
	purged, isRead        bool
	cause                 RemovalCause
}

// IsEnabled reports whether the list collects removals.
func (l *RemovalList) IsEnabled() bool { return l != nil && l.Enabled }

// SetPurging sets Removal.Purged for the removals that follow, unless their cause is CauseRollup.
func (l *RemovalList) SetPurging(on bool) {
	if l != nil {
		l.purging = on
	}
}

func (l *RemovalList) isPurge() bool { return l.purging && l.cause != CauseRollup }

// IsKeepingDetails reports whether the list keeps causes, headers and spans. l may be nil.
func (l *RemovalList) IsKeepingDetails() bool { return l != nil && l.KeepsDetails }

// SetCause sets the cause of the removals that follow. Append, SetLimits and TrimSubjects call it themselves, so the
// stream must call it again before each Remove or Purge.
func (l *RemovalList) SetCause(c RemovalCause) {
	if l.IsKeepingDetails() {
		l.cause = c
	}
}

// Add records the removal of one message. It copies subject.
func (l *RemovalList) Add(seq uint64, subject []byte) { l.add(seq, subject, nil, false) }

// AddWithHeader is like Add, for a message whose header block is at hand.
func (l *RemovalList) AddWithHeader(seq uint64, subject, header []byte) {
	l.add(seq, subject, header, true)
}

func (l *RemovalList) add(seq uint64, subject, header []byte, isRead bool) {
	if !l.IsEnabled() || len(l.entries) == MaxListedRemovals || len(l.subjects) > maxListedBytes {
		l.AddUnlisted(seq)
		l.addSpan(SeqSpan{First: seq, Last: seq})
		return
	}
	isRead = isRead && (l.cause.IsLimit() || l.cause == CauseRollup) && len(l.headers)+len(header) <= maxListedBytes
	if isRead {
		l.headers = append(l.headers, header...)
	}
	l.subjects = append(l.subjects, subject...)
	l.entries = append(l.entries, removalEntry{seq, uint32(len(l.subjects)), uint32(len(l.headers)), l.isPurge(), isRead, l.cause})
}

// WantsEach reports whether a store that drops n messages at once should call Add for each, if it can do so without
// reading them. Otherwise it calls AddRange. In both cases it also calls AddUnlisted.
func (l *RemovalList) WantsEach(n uint64) bool {
	return l.IsEnabled() && n <= maxListedWhenDropping && n*uint64(l.NumConsumers) <= maxVisitsWhenDropping
}

// AddRange records that each sequence from first to last had a message, which was removed. It reports whether the list
// takes further ranges.
func (l *RemovalList) AddRange(first, last uint64) bool {
	if !l.IsKeepingDetails() || l.numRanges == maxAddedRanges {
		return false
	}
	l.numRanges++
	l.addSpan(SeqSpan{First: first, Last: last})
	return true
}

// addSpan records removals that are not listed. If there are too many spans, it forgets the older half.
func (l *RemovalList) addSpan(seqs SeqSpan) {
	if !l.IsKeepingDetails() {
		return
	}
	n := len(l.spans)
	if n > 0 && l.spans[n-1].Cause == l.cause && l.spans[n-1].Join(seqs) {
		return
	}
	if n == MaxListedRemovals {
		l.spans = slices.Delete(l.spans, 0, n/2)
	}
	l.spans = append(l.spans, RemovedSpan{seqs, l.cause})
}

// Spans returns the removed messages that are not listed, as far as they are known. The result is valid until Clear.
func (l *RemovalList) Spans() []RemovedSpan { return l.spans }

// AddUnlisted records that any message up to lastSeq may have been removed.
func (l *RemovalList) AddUnlisted(lastSeq uint64) {
	if l.IsEnabled() {
		l.unlisted = Removal{Seq: max(l.unlisted.Seq, lastSeq), Purged: l.unlisted.Purged || l.isPurge()}
	}
}

// Unlisted returns the highest sequence that may have been removed without being listed, or 0, and whether a purge or a
// rollup has caused any such removal.
func (l *RemovalList) Unlisted() (lastSeq uint64, purged bool) {
	return l.unlisted.Seq, l.unlisted.Purged
}

// Len returns the number of listed removals.
func (l *RemovalList) Len() int { return len(l.entries) }

// At returns the ith listed removal, in the order in which they happened. Its slices are valid until Clear.
func (l *RemovalList) At(i int) RemovedMessage {
	var previous removalEntry
	if i > 0 {
		previous = l.entries[i-1]
	}
	e := &l.entries[i]
	r := Removal{e.seq, l.subjects[previous.subjectEnd:e.subjectEnd], e.purged}
	return RemovedMessage{r, e.cause, l.headers[previous.headerEnd:e.headerEnd], e.isRead}
}

// Clear empties the list, and keeps its memory for reuse.
func (l *RemovalList) Clear() {
	l.entries = l.entries[:0]
	l.subjects = l.subjects[:0]
	l.headers = l.headers[:0]
	l.spans = l.spans[:0]
	l.numRanges, l.unlisted = 0, Removal{}
}

// FreeMemory frees the memory of an empty list.
func (l *RemovalList) FreeMemory() {
	if len(l.entries)+len(l.spans) == 0 {
		l.entries = nil
		l.subjects = nil
		l.headers = nil
		l.spans = nil
	}
}

// A stream that removes messages in steps describes that work in the state of an internal consumer, whose name begins
// with RemovalStatePrefix. LimitsRemovalState is the name while the stream enforces lowered limits.
const (
	RemovalStatePrefix = "$removal "
	LimitsRemovalState = RemovalStatePrefix + "limits >"
)
