package meta

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// If the meta group's files are lost, its tombstones are lost with them. A stream that was deleted while its server
// was offline is then found on that server's disk again. It may even be assigned before the newer stream that has
// taken over its name or subjects. Two conflicting streams cannot have existed at the same time, so the older of the
// two must be the one that was deleted. [JC-98]

// IsSupersededBy reports whether rec's stream must give way to another stream with the same name or subjects. It must
// if otherCreated, the other stream's creation time, lies between the creation of rec's stream and the time at which
// rec's stream was found on a disk.
func (rec *Record) IsSupersededBy(otherCreated time.Time) bool {
	return rec.Created.Before(otherCreated) && otherCreated.Before(rec.FoundOnDiskAt)
}

// Conflicts returns the streams of an account that have the same name as the configuration c, or a subject in common
// with c.
func (as *Assignments) Conflicts(account string, c *api.StreamConfig) (list []*Assignment) {
	as.Each(account, func(name string, a *Assignment) bool {
		if name == c.Name || a.StreamConfig.Overlap(c) {
			list = append(list, a)
		}
		return true
	})
	return list
}

// FindSuperseded is called for a stream that a server has found on its disk, with that stream's configuration and
// creation time. It returns the assigned streams that conflict with the found stream and must give way to it. If any
// conflicting stream need not give way, it returns nil and false. A replicated stream gives way only to a stream of the
// same name, never because of overlapping subjects.
func (as *Assignments) FindSuperseded(account string, c *api.StreamConfig, created time.Time) (list []*Assignment, ok bool) {
	list = as.Conflicts(account, c)
	for _, a := range list {
		if !a.IsSupersededBy(created) || a.Group != "" && a.StreamConfig.Name != c.Name {
			return nil, false
		}
	}
	return list, true
}

// IsSuperseded reports whether a newer assigned stream has taken the place of the stream with the given configuration
// and creation time. A newer stream with the same name always counts. One with an overlapping subject counts only if it
// was assigned because a server found it on its disk.
func (as *Assignments) IsSuperseded(account string, c *api.StreamConfig, created time.Time) bool {
	for _, a := range as.Conflicts(account, c) {
		if a.Created.After(created) && (a.StreamConfig.Name == c.Name || !a.FoundOnDiskAt.IsZero()) {
			return true
		}
	}
	return false
}

// Withdraw unassigns a stream in favour of a newer stream, which has the ID successorID. The tombstone carries
// successorID rather than the withdrawn stream's own ID, so that stream does not count as deleted and its data is kept.
// Only the leader may call Withdraw.
func (sm *StateMachine) Withdraw(k Key, successorID string) error {
	return sm.Put(k, &Record{ID: successorID, Deleted: time.Now().UTC()})
}
