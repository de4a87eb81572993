package meta

import (
	"slices"
	"time"
)

// A server that was offline must be certain before it removes data. These records show what was removed on
// purpose.

// maxRemembered bounds Record.Deletions and Record.Dissolved.
const maxRemembered = 16

// remember returns a copy of list that ends with name, without the oldest beyond maxRemembered.
func remember(list []string, name string) []string {
	return append(slices.Clone(list[max(len(list)+1-maxRemembered, 0):]), name)
}

// inherit returns a copy of rec with the deletions of the record that it replaces, which may be nil. A stream
// that has formed stays so, even if rec was derived from an earlier record.
func (rec *Record) inherit(old *Record) *Record {
	next := *rec
	if next.Deletions = nil; old == nil {
		return &next
	}
	next.Forming = rec.Forming && (old.Forming || old.ID != rec.ID)
	next.Deletions = slices.DeleteFunc(slices.Clone(old.Deletions), func(id string) bool { return id == rec.ID })
	if !old.Deleted.IsZero() && old.ID != rec.ID {
		next.Deletions = remember(next.Deletions, old.ID)
	}
	return &next
}

// NoteDissolved records that the stream's group has ended, and that its last member has all that was
// ever acknowledged.
func (rec *Record) NoteDissolved() { rec.Dissolved = remember(rec.Dissolved, rec.Group) }

// Drops reports whether a server's replica in a group of this stream is obsolete: the group was dissolved, and
// the stream continued on another server.
func (rec *Record) Drops(group, server string) bool {
	kept := rec.BootstrapServer == server || rec.Group == "" && slices.Contains(rec.Members, server)
	return !kept && group != rec.Group && slices.Contains(rec.Dissolved, group)
}

// purgeName is the name of the tombstone that records an account's purge. Stream names have no slash.
const purgeName = "account/purged"

// IsPurge reports whether the record is the tombstone of an account's purge. Deleted is then the time of the
// purge.
func (rec *Record) IsPurge() bool { return rec.ID == purgeName }

// NotePurged records that an account was purged. Only the leader may call it.
func (sm *StateMachine) NotePurged(account string) error {
	return sm.Put(Key{account, purgeName}, &Record{ID: purgeName, Deleted: time.Now().UTC()})
}
