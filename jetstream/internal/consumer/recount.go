package consumer

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// A large purge leaves all consumers that were behind it at the stream's first message, and without a pending count.
// Counting visits each subject that a wildcard matches. So a consumer starts from the count of another that shares a
// filter with it, and visits only the subjects in which the two differ. Each keeps its count up to date from then on,
// so the result stays usable while messages arrive. [I-11]

// listRecountKeys returns the keys of Env.lastRecounted for a consumer's filters. Literal filters are cheap to count,
// and have none.
func listRecountKeys(filters []string) (keys []string) {
	for _, f := range filters {
		if subject.HasWildcard(f) && len(keys) < maxComparedFilters {
			keys = append(keys, f)
		}
	}
	return keys
}

// recountAfterRemovals returns the number of matching messages from c.nextSeq on.
func (c *Consumer) recountAfterRemovals() uint64 {
	for _, key := range c.recountKeys {
		if n, ok := c.deriveCountFrom(c.env.lastRecounted[key]); ok {
			return n
		}
	}
	if c.env.lastRecounted == nil {
		c.env.lastRecounted = make(map[string]*Consumer)
	}
	for _, key := range c.recountKeys {
		c.env.lastRecounted[key] = c
	}
	return c.env.Messages.NumPending(c.filter, c.nextSeq)
}

// deriveCountFrom computes the pending count of c from that of o, which may be nil. It fails if their positions differ,
// or if counting from scratch is as cheap.
func (c *Consumer) deriveCountFrom(o *Consumer) (n uint64, ok bool) {
	if o == nil || !o.pending.known || o.nextSeq <= o.lastPerSubjectEnd {
		return 0, false
	}
	st := c.env.Messages.State()
	switch {
	case st.Lost.Count > 0: // a cached count may include messages that were found to be damaged later
		return 0, false
	case max(o.nextSeq, st.FirstSeq) != max(c.nextSeq, st.FirstSeq):
		return 0, false
	case slices.Equal(c.Filters(), o.Filters()):
		return o.pending.n, true
	case c.nextSeq > st.FirstSeq:
		return 0, false
	}
	difference, ok := c.env.Messages.CountDifference(c.filter, o.filter)
	return uint64(max(0, int64(o.pending.n)+difference)), ok
}

// withdrawCount stops other consumers from using the count of c, which is closing or may change its filters.
func (c *Consumer) withdrawCount() {
	for _, key := range c.recountKeys {
		if c.env.lastRecounted[key] == c {
			delete(c.env.lastRecounted, key)
		}
	}
}
