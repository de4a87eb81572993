package consumer

import "slices"

// CouldOnlyFilterOut reports whether the consumer has never delivered the message at seq, and only its filter can have kept it from
// waiting for the message. [I-21]
func (c *Consumer) CouldOnlyFilterOut(seq uint64) bool {
	o := &c.outcomes
	isUndelivered := seq > c.state.State().Delivered.Stream || o.passed.has(seq)
	return isUndelivered && seq >= c.startSeq && seq > max(o.skippedUpTo, c.lastPerSubjectEnd) && !slices.Contains(c.Filters(), ">")
}
