package consumer

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// lastSeqsPerSubject lists the sequence of the last message of each subject. A last_per_subject consumer delivers these
// messages before any later message.
type lastSeqsPerSubject struct {
	seqs       []uint64 // sorted
	removed    []bool   // element i is set if the message at seqs[i] was removed from the stream; empty until one is
	numRemoved int      // number of elements of removed that are set

	// reader matches all subjects. Reading through a filter lets the store read ahead.
	reader *store.Filter
}

func (l *lastSeqsPerSubject) isRemoved(at int) bool { return at < len(l.removed) && l.removed[at] }

// dropFirst removes the first entry from the list.
func (l *lastSeqsPerSubject) dropFirst() {
	if l.isRemoved(0) {
		l.numRemoved--
	}
	l.seqs, l.removed = l.seqs[1:], l.removed[min(len(l.removed), 1):]
}

// countFrom drops the sequences below firstSeq, and returns how many messages remain to be delivered.
func (l *lastSeqsPerSubject) countFrom(firstSeq uint64) uint64 {
	l.dropBefore(firstSeq)
	return uint64(len(l.seqs) - l.numRemoved)
}

// first returns the next sequence to deliver, or 0 if there is none.
func (l *lastSeqsPerSubject) first() uint64 {
	for l.isRemoved(0) {
		l.dropFirst()
	}
	if len(l.seqs) == 0 {
		return 0
	}
	return l.seqs[0]
}

// search returns the index at which seq is, or would be.
func (l *lastSeqsPerSubject) search(seq uint64) int {
	at, _ := slices.BinarySearch(l.seqs, seq)
	return at
}

// has reports whether the message at seq remains to be delivered.
func (l *lastSeqsPerSubject) has(seq uint64) bool {
	at := l.search(seq)
	return at < len(l.seqs) && l.seqs[at] == seq && !l.isRemoved(at)
}

// countBefore returns how many messages remain to be delivered before seq.
func (l *lastSeqsPerSubject) countBefore(seq uint64) (n uint64) {
	for at := range l.search(seq) {
		if !l.isRemoved(at) {
			n++
		}
	}
	return n
}

// dropBefore removes all sequences below the given one from the list.
func (l *lastSeqsPerSubject) dropBefore(next uint64) {
	for len(l.seqs) > 0 && l.seqs[0] < next {
		l.dropFirst()
	}
	if len(l.seqs) == 0 {
		*l = lastSeqsPerSubject{} // frees the list, which may have been long
	}
}

// loadListedMessage loads a message of c.lastPerSubjectSeqs into c.record. It returns the errors of store.Stream.Load.
func (c *Consumer) loadListedMessage(seq uint64) error {
	l := &c.lastPerSubjectSeqs
	if l.reader == nil {
		l.reader = store.NewFilter()
	}
	if found, err := c.env.Messages.Next(l.reader, seq, &c.record); found <= seq {
		return err
	}
	return store.ErrDeleted
}

// remove marks the sequences in [first, last] as removed, and reports whether any of them was in the list. Deleting the
// entries instead would be slow: the list may be long, and new publishes may remove its messages one by one.
func (l *lastSeqsPerSubject) remove(first, last uint64) (some bool) {
	for at := l.search(first); at < len(l.seqs) && l.seqs[at] <= last; at++ {
		if len(l.removed) == 0 {
			l.removed = make([]bool, len(l.seqs))
		}
		if !l.removed[at] {
			l.removed[at] = true
			l.numRemoved++
			some = true
		}
	}
	return some
}

// loadLastPerSubjectSeqs finds the last messages per subject that are still to be delivered.
func (c *Consumer) loadLastPerSubjectSeqs() {
	c.lastPerSubjectSeqs = lastSeqsPerSubject{}
	if c.cfg.DeliverPolicy == api.DeliverLastPerSubject && c.nextSeq <= c.lastPerSubjectEnd {
		c.lastPerSubjectSeqs.seqs = c.findLastSeqPerSubject(c.filter, c.lastPerSubjectEnd)
		c.lastPerSubjectSeqs.dropBefore(c.nextSeq)
	}
}

// skipDeletedMessages makes a last_per_subject consumer skip the messages that have been deleted from the stream.
func (c *Consumer) skipDeletedMessages() {
	if len(c.lastPerSubjectSeqs.seqs) == 0 {
		return
	}
	for r := range c.env.Messages.Deleted() {
		c.lastPerSubjectSeqs.remove(r.First, r.Last)
	}
}
