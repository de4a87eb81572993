package consumer

import (
	"math"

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
		if ones := c.findLastSeqPerSubject(store.NewFilter(cfg.Filters()...), last); len(ones) > 0 {
			return ones[0]
		}
		// No message matches, so delivery begins with the first matching message that is stored later.
		return max(last, first)
	}
	return first
}

// lastMatchingSeq returns the sequence of the last message that matches f, or firstSeq if no message matches.
func (c *Consumer) lastMatchingSeq(f *store.Filter, firstSeq, lastSeq uint64) uint64 {
	if len(f.Subjects()) == 0 {
		return max(lastSeq, firstSeq)
	}
	found := firstSeq
	for _, subj := range f.Subjects() {
		if c.env.Messages.LastFor(subj, 0, &c.record) == nil {
			found = max(found, c.record.Seq)
		}
	}
	return found
}

// findLastSeqPerSubject returns the sequence of the last message of each subject that matches f, ignoring messages after
// upTo.
func (c *Consumer) findLastSeqPerSubject(f *store.Filter, upTo uint64) []uint64 {
	if upTo == 0 {
		return nil
	}
	seqs, _ := c.env.Messages.LastSeqs(f, upTo, math.MaxInt)
	return seqs
}
