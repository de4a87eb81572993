package stream

// This file remembers when and why a stream's last consumers were deleted. [I-10]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/search"
)

// maxDeletions is the length of each list of deletions.
const maxDeletions = 16

type deletion struct {
	diagnosis.Deletion
	name string
}

// deletionLog has the latest deletions, oldest first. The lists are separate so that the frequent kinds do not push out
// the rare.
type deletionLog struct {
	ephemeral, requested, inactive []deletion
}

// recordDeletion remembers that c is deleted.
func (s *Stream) recordDeletion(c *consumer.Consumer) {
	cfg := c.Config()
	if cfg.Direct {
		return
	}
	if s.deletionLog == nil {
		s.deletionLog = new(deletionLog)
	}
	now, list := clock.UnixTime(s.clock.Now()), &s.deletionLog.requested
	d := deletion{diagnosis.Deletion{At: now, By: s.remover.requester, Count: 1, First: now}, c.Name()}
	d.AckFloor.Stream, d.AckFloor.Consumer = c.State().AckFloor.Stream, c.State().AckFloor.Consumer
	if previous := s.findDeletion(d.name, disclosure.Operator()); now.Sub(previous.At) < diagnosis.RareMemory {
		d.Count, d.First = previous.Count+1, previous.First
	}
	if c.HasExpired() {
		d.InactiveThreshold, list = cfg.InactiveThreshold, &s.deletionLog.inactive
	}
	if cfg.Durable == "" {
		list = &s.deletionLog.ephemeral
	}
	// An earlier consumer of the name must not stand in for this one when that is forgotten.
	for _, l := range s.deletionLog.lists() {
		*l = slices.DeleteFunc(*l, func(old deletion) bool { return old.name == d.name })
	}
	*list = recent.Append(*list, d, maxDeletions)
}

func (l *deletionLog) lists() [3]*[]deletion {
	return [3]*[]deletion{&l.ephemeral, &l.requested, &l.inactive}
}

// shiftTimes keeps the ages of the deletions right after a step of the clock. l may be nil.
func (l *deletionLog) shiftTimes(step time.Duration) {
	if l == nil {
		return
	}
	for _, list := range l.lists() {
		for i := range *list {
			d := &(*list)[i]
			clock.Shift(&d.At, step)
			clock.Shift(&d.First, step)
		}
	}
}

// DescribeDeletion says when and why the named consumer was last deleted, or returns "" if that is not remembered. Call
// it on the stream's goroutine.
func (s *Stream) DescribeDeletion(name string, asker disclosure.Asker) string {
	if d := s.findDeletion(name, asker); !d.At.IsZero() {
		return diagnosis.DescribeDeletion(&d, clock.UnixTime(s.clock.Now()))
	}
	return ""
}

// ListDeletions returns the latest deletions of durable consumers, by name. One may exist again. Call it on another
// goroutine than the stream's.
func (s *Stream) ListDeletions() map[string]diagnosis.Deletion {
	byName := make(map[string]diagnosis.Deletion)
	// The error can be ignored: the stream is gone.
	_ = s.Inspect(func() {
		if l := s.deletionLog; l != nil {
			for _, d := range slices.Concat(l.requested, l.inactive) {
				byName[d.name] = d.Deletion
			}
		}
	})
	return byName
}

// findDeletion returns the last deletion of the named consumer in this term, or the zero value if none is remembered.
func (s *Stream) findDeletion(name string, asker disclosure.Asker) diagnosis.Deletion {
	if s.deletionLog != nil {
		for _, l := range s.deletionLog.lists() {
			if i := slices.IndexFunc(*l, func(d deletion) bool { return d.name == name }); i >= 0 {
				d := (*l)[i].Deletion
				d.By = search.ShowRequester(d.By, asker)
				return d
			}
		}
	}
	return diagnosis.Deletion{}
}
