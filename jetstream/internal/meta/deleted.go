package meta

import (
	"slices"
	"time"
)

// A server that was away has to be sure before it removes data. These records tell it what was removed
// on purpose.

// maxRemembered bounds Stream.Deletions and Stream.Dissolved.
const maxRemembered = 16

// remember returns a copy of list that ends with name, without the oldest beyond maxRemembered.
func remember(list []string, name string) []string {
	return append(slices.Clone(list[max(len(list)+1-maxRemembered, 0):]), name)
}

// inherit returns s with the deletions of the entry that it replaces, which may be nil.
func (s *Stream) inherit(old *Stream) *Stream {
	next := *s
	if next.Deletions = nil; old == nil {
		return &next
	}
	next.Deletions = slices.DeleteFunc(slices.Clone(old.Deletions), func(id string) bool { return id == s.ID })
	if !old.Deleted.IsZero() && old.ID != s.ID {
		next.Deletions = remember(next.Deletions, old.ID)
	}
	return &next
}

// NoteDissolved records that the stream's group has ended, and that its last member has all that was
// ever acknowledged.
func (s *Stream) NoteDissolved() { s.Dissolved = remember(s.Dissolved, s.Group) }

// Drops reports whether a server's replica in a group of this stream is obsolete: the group was
// dissolved, and the stream went on from another server.
func (s *Stream) Drops(group, server string) bool {
	kept := s.Holder == server || s.Group == "" && slices.Contains(s.Members, server)
	return !kept && group != s.Group && slices.Contains(s.Dissolved, group)
}

// purgeName is that of the tombstone which records an account's purge. Stream names have no slash.
const purgeName = "account/purged"

// IsPurge reports whether the entry is no stream, but says that its account was purged when it was deleted.
func (s *Stream) IsPurge() bool { return s.ID == purgeName }

// NotePurged records that an account was purged. Only the leader may call it.
func (l *List) NotePurged(account string) error {
	return l.Put(Key{account, purgeName}, &Stream{ID: purgeName, Deleted: time.Now().UTC()})
}
