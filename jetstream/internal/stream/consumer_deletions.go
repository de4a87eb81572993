package stream

// This file remembers when and why a stream's last consumers were deleted. [I-10]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
)

// maxDeletions is the length of each list of a deletionLog.
const maxDeletions = 16

// Deletion describes the end of a consumer.
type Deletion struct {
	At                time.Time
	InactiveThreshold time.Duration // that has passed; 0 if a request has deleted the consumer

	name string
}

// deletionLog has the latest deletions, oldest first. The lists are separate so that the frequent kinds do not push out the rare.
type deletionLog struct {
	ephemeral, requested, inactive []Deletion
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
	d, list := Deletion{At: time.Now(), name: c.Name()}, &s.deletionLog.requested
	if c.HasExpired() {
		d.InactiveThreshold, list = cfg.InactiveThreshold, &s.deletionLog.inactive
	}
	if cfg.Durable == "" {
		list = &s.deletionLog.ephemeral
	}
	// An earlier consumer of the name must not stand in for this one when that is forgotten.
	for _, l := range s.deletionLog.lists() {
		*l = slices.DeleteFunc(*l, func(old Deletion) bool { return old.name == d.name })
	}
	if len(*list) == maxDeletions {
		*list = slices.Delete(*list, 0, 1)
	}
	*list = append(*list, d)
}

func (l *deletionLog) lists() [3]*[]Deletion {
	return [3]*[]Deletion{&l.ephemeral, &l.requested, &l.inactive}
}

// FindDeletion returns the last deletion of the named consumer in this term, or the zero value if none is remembered. Call it on
// the stream's goroutine.
func (s *Stream) FindDeletion(name string) Deletion {
	if s.deletionLog != nil {
		for _, l := range s.deletionLog.lists() {
			if i := slices.IndexFunc(*l, func(d Deletion) bool { return d.name == name }); i >= 0 {
				return (*l)[i]
			}
		}
	}
	return Deletion{}
}
