package meta

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// If the meta group's files are lost, its tombstones are lost with them. A deleted stream can then reappear, from the
// disk of a server that was offline during the deletion. Meanwhile a newer stream may have taken over its name or
// subjects, and the two may be assigned again in either order. Two conflicting streams cannot have existed at the same
// time, so the older one must be the deleted one. [JC-98]

// IsSupersededBy reports whether rec's stream must be replaced by another stream with the same name or subjects.
// otherCreated is the other stream's creation time. The result is true if that time is after rec.Created and before
// rec.FoundOnDiskAt.
func (rec *Record) IsSupersededBy(otherCreated time.Time) bool {
	return rec.Created.Before(otherCreated) && otherCreated.Before(rec.FoundOnDiskAt)
}

// FindConflicts returns the streams of an account that have the same name as the configuration c, or a subject in
// common with c.
func (as *Assignments) FindConflicts(account string, c *api.StreamConfig) (list []*Assignment) {
	as.ReadConfigs(account, func(x *ConfigIndex) {
		names := []string{c.Name}
		for _, subj := range c.Subjects {
			names = slices.AppendSeq(names, x.subjects.Overlapping(subj))
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if a := as.accounts[account][name]; a.IsLive() {
				list = append(list, a)
			}
		}
	})
	return list
}

// FindSuperseded returns the assigned streams that must give way to a stream found on a server's disk. The arguments
// describe the found stream. Every conflicting stream must be superseded by it; if one is not, FindSuperseded returns
// nil and false. A replicated stream gives way only to a stream of the same name, never because of overlapping
// subjects.
func (as *Assignments) FindSuperseded(account string, c *api.StreamConfig, created time.Time) (list []*Assignment, ok bool) {
	list = as.FindConflicts(account, c)
	for _, a := range list {
		if !a.IsSupersededBy(created) || (a.Group != "" && a.StreamConfig.Name != c.Name) {
			return nil, false
		}
	}
	return list, true
}

// IsSuperseded reports whether a newer assigned stream has replaced the stream with the given configuration and
// creation time. A newer stream with the same name always replaces it. A newer stream with an overlapping subject
// replaces it only if the newer stream was found on a disk (see Record.FoundOnDiskAt).
func (as *Assignments) IsSuperseded(account string, c *api.StreamConfig, created time.Time) bool {
	for _, a := range as.FindConflicts(account, c) {
		if a.Created.After(created) && (a.StreamConfig.Name == c.Name || !a.FoundOnDiskAt.IsZero()) {
			return true
		}
	}
	return false
}

// UnassignSuperseded unassigns an old stream that the stream with the ID successorID has replaced. The tombstone gets
// successorID instead of the old stream's ID. Servers delete a stream's data only if its own ID is recorded as deleted,
// so they keep the old stream's data. Only the leader may call UnassignSuperseded.
func (sm *StateMachine) UnassignSuperseded(k Key, successorID string) error {
	return sm.Put(k, &Record{ID: successorID, Deleted: time.Now().UTC()})
}
