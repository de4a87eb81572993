package meta

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
)

// A server that was offline may remove a stream's data only if it is certain that the data is obsolete. The records
// in this file show which streams and Raft groups were removed deliberately.

// maxRecordHistory is how many deleted streams, and how many dissolved groups, a Record lists at most.
const maxRecordHistory = 16

// appendDroppingOldest returns a copy of list with name appended. It drops the oldest elements, so that at most
// maxRecordHistory remain.
func appendDroppingOldest(list []string, name string) []string {
	return recent.Append(slices.Clone(list), name, maxRecordHistory)
}

// inheritDeletionHistory returns a copy of rec whose DeletedIDs and DeletedBy are carried over from old. The old
// argument is the record that rec replaces, and may be nil.
//
// If old describes the same stream and its Forming flag is cleared, the flag is cleared in the copy too. This is needed
// because rec may be based on an outdated record.
func (rec *Record) inheritDeletionHistory(old *Record) *Record {
	next := *rec
	next.DeletedIDs = nil
	if old == nil {
		return &next
	}
	if rec.Deleted.IsZero() {
		next.DeletedBy = old.DeletedBy
	}
	next.Forming = rec.Forming && (old.Forming || old.ID != rec.ID)
	next.DeletedIDs = slices.DeleteFunc(slices.Clone(old.DeletedIDs), func(id string) bool { return id == rec.ID })
	if !old.Deleted.IsZero() && old.ID != rec.ID {
		next.DeletedIDs = appendDroppingOldest(next.DeletedIDs, old.ID)
	}
	return &next
}

// MarkRaftGroupDissolved records that the stream's Raft group has been dissolved, and that its last member has every
// message that was ever acknowledged.
func (rec *Record) MarkRaftGroupDissolved() {
	rec.DissolvedGroups = appendDroppingOldest(rec.DissolvedGroups, rec.Group)
}

// IsReplicaObsolete reports whether the named server's replica in the given Raft group is obsolete. It is obsolete if
// that group was dissolved and the stream continued on another server.
func (rec *Record) IsReplicaObsolete(group, server string) bool {
	kept := rec.BootstrapServer == server || (rec.Group == "" && slices.Contains(rec.Members, server))
	return !kept && group != rec.Group && slices.Contains(rec.DissolvedGroups, group)
}

// purgeName is the stream name under which the tombstone for an account's purge is stored. It cannot collide with a
// real stream, because stream names contain no slash.
const purgeName = "account/purged"

// IsAccountPurge reports whether the record is the tombstone of an account's purge. In such a record, the field Deleted
// holds the time of the purge, and Created the latest creation time of the account's streams until then, if it is
// known.
func (rec *Record) IsAccountPurge() bool { return rec.ID == purgeName }

// purgedUpTo returns the latest creation time that a stream from before an account's purge can have.
func (rec *Record) purgedUpTo() time.Time {
	if rec.Created.After(rec.Deleted) {
		return rec.Created
	}
	return rec.Deleted
}

// RecordAccountPurge records that an account was purged. Only the leader may call it.
func (sm *StateMachine) RecordAccountPurge(account string) error {
	purge := &Record{ID: purgeName, Deleted: time.Now().UTC()}
	for k, rec := range sm.records {
		if k.Account == account && rec.Created.After(purge.Created) {
			purge.Created = rec.Created
		}
	}
	return sm.Put(Key{account, purgeName}, purge)
}
