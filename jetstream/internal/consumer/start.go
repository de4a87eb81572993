package consumer

import (
	"math"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// findStartSeq returns the first sequence that a consumer with configuration cfg delivers. For the deliver policy
// last_per_subject, it also stores the stream's last sequence in *lastPerSubjectEnd. Up to that sequence, the consumer
// delivers only the last message of each subject. [J-34] [jetstream-consumers.md 6]
func (c *Consumer) findStartSeq(cfg *api.ConsumerConfig, lastPerSubjectEnd *uint64) uint64 {
	st := c.env.Messages.State()
	first, last := max(st.FirstSeq, 1), st.LastSeq
	switch cfg.DeliverPolicy {
	case api.DeliverLast:
		return c.lastMatchingSeq(store.NewFilter(cfg.Filters()...), first, last)
	case api.DeliverNew:
		return last + 1
	case api.DeliverByStartSequence:
		return max(cfg.OptStartSeq, first)
	case api.DeliverByStartTime:
		return c.env.Messages.SeqByTime(store.Nanos(*cfg.OptStartTime))
	case api.DeliverLastPerSubject:
		*lastPerSubjectEnd = last
		return lastPerSubjectStart(c.findLastSeqPerSubject(store.NewFilter(cfg.Filters()...), last), first, last)
	}
	return first
}

// findInitialPosition sets the start of a new consumer, whose configuration has been installed.
func (c *Consumer) findInitialPosition(p Preparation) {
	if p.Filter != nil && slices.Equal(p.Filter.Subjects(), c.filter.Subjects()) {
		c.filter = p.Filter
	}
	if c.cfg.DeliverPolicy != api.DeliverLastPerSubject {
		c.startSeq = c.findStartSeq(c.cfg, &c.lastPerSubjectEnd)
		return
	}
	st := c.env.Messages.State()
	// If each subject has one message, as in a bucket without history, every message is a last one and no list is
	// needed.
	if st.Messages == uint64(st.Subjects) && st.Lost.Count == 0 {
		defer c.record.Release()
		if seq, err := c.env.Messages.Next(c.filter, st.FirstSeq, &c.record); err == nil {
			c.startSeq = seq
			return
		}
	}
	c.lastPerSubjectEnd = st.LastSeq
	if p.LastSeq > 0 {
		c.lastPerSubjectEnd = min(p.LastSeq, st.LastSeq) // a rollback may have lowered the last sequence
	}
	c.lastPerSubjectSeqs = lastSeqsPerSubject{seqs: c.findLastSeqPerSubject(c.filter, c.lastPerSubjectEnd)}
	c.startSeq = lastPerSubjectStart(c.lastPerSubjectSeqs.seqs, st.FirstSeq, c.lastPerSubjectEnd)
}

// lastPerSubjectStart returns the first sequence of a last_per_subject consumer. seqs lists the last message of each
// subject, up to lastSeq.
func lastPerSubjectStart(seqs []uint64, firstSeq, lastSeq uint64) uint64 {
	if len(seqs) > 0 {
		return seqs[0]
	}
	// No message matches, so delivery begins with the first matching message that is stored later.
	return max(lastSeq, firstSeq, 1)
}

// lastMatchingSeq returns the sequence of the last message that matches f, or firstSeq if no message matches.
func (c *Consumer) lastMatchingSeq(f *store.Filter, firstSeq, lastSeq uint64) uint64 {
	if len(f.Subjects()) == 0 {
		return max(lastSeq, firstSeq)
	}
	defer c.record.Release()
	found := firstSeq
	for _, subj := range f.Subjects() {
		if c.env.Messages.LastFor(subj, 0, &c.record) == nil {
			found = max(found, c.record.Seq)
		}
	}
	return found
}

// findLastSeqPerSubject returns the sequence of the last message of each subject that matches f, ignoring messages
// after upTo.
func (c *Consumer) findLastSeqPerSubject(f *store.Filter, upTo uint64) []uint64 {
	if upTo == 0 {
		return nil
	}
	seqs, _ := c.env.Messages.LastSeqs(f, upTo, math.MaxInt)
	return seqs
}
