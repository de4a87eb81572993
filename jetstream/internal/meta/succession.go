package meta

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// Deletions are lost with the meta group's files, so a stream that was deleted while its server was away
// is found on disk again, and may be assigned before the stream that took its name or subjects. Two such
// streams cannot have existed together, so the older one is the deleted one. [JC-98]

// YieldsTo reports whether a stream that was created at some time is the successor of s: it is newer, and
// already existed when s was found on a disk.
func (s *Stream) YieldsTo(created time.Time) bool {
	return s.Created.Before(created) && created.Before(s.Found)
}

// Conflicts returns the streams of an account that have the name of c, or a subject in common with it.
func (d *Directory) Conflicts(account string, c *api.StreamConfig) (list []*Listing) {
	d.Each(account, func(name string, l *Listing) bool {
		if name == c.Name || l.Settings.Overlap(c) {
			list = append(list, l)
		}
		return true
	})
	return list
}

// Predecessors returns the streams that conflict with one that was found on a disk, and whether all of them
// yield to it. A replicated stream yields only its name.
func (d *Directory) Predecessors(account string, c *api.StreamConfig, created time.Time) (list []*Listing, ok bool) {
	list = d.Conflicts(account, c)
	for _, l := range list {
		if !l.YieldsTo(created) || l.Group != "" && l.Settings.Name != c.Name {
			return nil, false
		}
	}
	return list, true
}

// HasSuccessor reports whether a newer stream has the name of a stream or, if it was found on a disk, one
// of its subjects.
func (d *Directory) HasSuccessor(account string, c *api.StreamConfig, created time.Time) bool {
	for _, l := range d.Conflicts(account, c) {
		if l.Created.After(created) && (l.Settings.Name == c.Name || !l.Found.IsZero()) {
			return true
		}
	}
	return false
}

// Withdraw takes a stream out of the list for its successor, without deleting it: the tombstone has the
// successor's ID. Only the leader may call it.
func (l *List) Withdraw(k Key, successor string) error {
	return l.Put(k, &Stream{ID: successor, Deleted: time.Now().UTC()})
}
