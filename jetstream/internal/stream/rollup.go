package stream

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// This file is on the hot path of message handling.

var (
	rollupSub             = []byte("sub")
	rollupAll             = []byte("all")
	errRollupNotPermitted = errors.New("rollup not permitted")
)

// checkRollup validates the rollup header and sets p.rollup. [J-28]
func checkRollup(p *incomingMessage, c *api.StreamConfig) *publishRefusal {
	v := p.headers.Rollup
	switch {
	case v == nil:
		return nil
	case !c.AllowRollup || c.DenyPurge:
		return &publishRefusal{err: api.ErrStreamRollupFailed.With(errRollupNotPermitted), traceText: errRollupNotPermitted.Error()}
	case bytes.EqualFold(v, rollupSub):
		p.rollup = store.RollupSubject
		// A marker for an expired message is about that message's subject alone, also in a mirror.
		if subject.HasWildcard(p.subject) && subject.Valid(p.subject) && !headers.IsServerMarker(p.header) {
			p.rollup = store.RollupMatching
		}
	case bytes.EqualFold(v, rollupAll):
		p.rollup = store.RollupAll
	default:
		err := fmt.Errorf("rollup value invalid: %q", v)
		return &publishRefusal{err: api.ErrStreamRollupFailed.With(err), traceText: err.Error()}
	}
	return nil
}

// checkRollup refuses a message of an atomic batch that would roll up an earlier message of the same batch. No reader could
// ever see that message. [J-101]
func (b *batchStaging) checkRollup(p *incomingMessage) *publishRefusal {
	kind, overlaps := rollupSub, false
	switch p.rollup {
	case store.RollupAll:
		kind, overlaps = rollupAll, b.numMessages > 0
	case store.RollupSubject:
		overlaps = b.subjects[string(p.subject)]
	case store.RollupMatching:
		for earlier := range b.subjects {
			overlaps = overlaps || subject.Matches(earlier, p.subject)
		}
	}
	if !overlaps {
		return nil
	}
	return &publishRefusal{err: api.ErrStreamRollupFailed.With(fmt.Errorf("batch rollup %s invalid", kind))}
}
