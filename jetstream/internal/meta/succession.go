package meta

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// Deletions are lost with the meta group's files, so a stream that was deleted while its server was offline is
// found on disk again, and may be assigned before the stream that took its name or subjects. Two such streams
// cannot have existed together, so the older one is the deleted one. [JC-98]

// YieldsTo reports whether a stream created at the given time is the successor of rec: it is newer, and
// already existed when rec was found on a disk.
func (rec *Record) YieldsTo(created time.Time) bool {
	return rec.Created.Before(created) && created.Before(rec.Found)
}

// Conflicts returns the streams of an account that have the name of c, or a subject in common with it.
func (as *Assignments) Conflicts(account string, c *api.StreamConfig) (list []*Assignment) {
	as.Each(account, func(name string, a *Assignment) bool {
		if name == c.Name || a.StreamConfig.Overlap(c) {
			list = append(list, a)
		}
		return true
	})
	return list
}

// Predecessors returns the streams that conflict with one that was found on a disk, and whether all of them
// yield to it. A replicated stream yields only its name.
func (as *Assignments) Predecessors(account string, c *api.StreamConfig, created time.Time) (list []*Assignment, ok bool) {
	list = as.Conflicts(account, c)
	for _, a := range list {
		if !a.YieldsTo(created) || a.Group != "" && a.StreamConfig.Name != c.Name {
			return nil, false
		}
	}
	return list, true
}

// HasSuccessor reports whether a newer stream has the name of a stream or, if it was found on a disk, one
// of its subjects.
func (as *Assignments) HasSuccessor(account string, c *api.StreamConfig, created time.Time) bool {
	for _, a := range as.Conflicts(account, c) {
		if a.Created.After(created) && (a.StreamConfig.Name == c.Name || !a.Found.IsZero()) {
			return true
		}
	}
	return false
}

// Withdraw unassigns a stream in favour of its successor, without deleting it: the tombstone has the
// successor's ID. Only the leader may call it.
func (sm *StateMachine) Withdraw(k Key, successor string) error {
	return sm.Put(k, &Record{ID: successor, Deleted: time.Now().UTC()})
}
