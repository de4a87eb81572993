package meta

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
)

// Applied returns the index of the last Raft log entry that has been applied to the store.
func (sm *StateMachine) Applied() uint64 { return sm.store.State().Applied }

// Apply applies a committed entry that another server proposed.
func (sm *StateMachine) Apply(index uint64, entry []byte) error {
	if sm.fatalErr != nil {
		return sm.fatalErr
	}
	list, err := sm.applyRecords(func(seen func(*store.Record)) error { return sm.store.Apply(index, entry, seen) })
	sm.reportChanges(list)
	return err
}

// applyRecords calls writeToStore, which must add records to the store and pass each of them to onRecord. applyRecords
// updates sm.records from those records, and returns the changes that they contain.
func (sm *StateMachine) applyRecords(writeToStore func(onRecord func(*store.Record)) error) (list []recordChange, err error) {
	var bad error
	err = writeToStore(func(r *store.Record) {
		c, err := parseChange(r)
		if err != nil {
			bad = err
			return
		}
		sm.records[c.key] = c.record
		list = append(list, c)
	})
	err = errors.Join(err, bad)
	if err == nil && sm.store.State().Messages != uint64(len(sm.records)) {
		// The store and sm.records differ in size, because the leader has removed old tombstones. Reload the records.
		err = sm.loadAll()
	}
	return list, err
}

func (sm *StateMachine) reportChanges(list []recordChange) {
	for _, c := range list {
		sm.onCommitted(c.key, c.record)
	}
}

// Committed is called when the leader's own proposals are committed up to an index.
func (sm *StateMachine) Committed(index uint64) error {
	if sm.fatalErr != nil {
		return sm.fatalErr
	}
	if err := sm.store.WriteCommitted(index); err != nil {
		return err
	}
	for len(sm.uncommitted) > 0 && sm.uncommitted[0].index <= index {
		sm.reportChanges(sm.uncommitted[0].changes)
		sm.uncommitted = sm.uncommitted[1:]
	}
	return nil
}

// Lead is called when this server becomes the meta leader.
func (sm *StateMachine) Lead(uint64) {
	sm.leads = true
	// Only the leader enforces the limit of one record per stream. Setting the limit removes nothing now, because the
	// store already has only one message per stream.
	sm.fatalErr = errors.Join(sm.fatalErr, sm.store.SetLimits(store.Limits{MaxMsgsPerSubject: 1}))
}

// Follow is called when this server is a follower. On a former leader, it rolls back the uncommitted changes. A failed
// rollback is reported when the next entry is applied, and stops the meta group on this server.
func (sm *StateMachine) Follow(string) {
	if !sm.leads {
		return
	}
	hadChanges := len(sm.staged) > 0 || len(sm.uncommitted) > 0
	sm.leads = false
	sm.staged = nil
	sm.uncommitted = nil
	sm.fatalErr = errors.Join(sm.fatalErr, sm.store.SetLimits(store.Limits{}), sm.store.Rollback())
	// Reloading holds up all Raft groups of this server, so skip it if the rollback has changed nothing. A deletion
	// that failed may have removed old tombstones without staging a change.
	if hadChanges || sm.store.State().Messages != uint64(len(sm.records)) {
		sm.fatalErr = errors.Join(sm.fatalErr, sm.loadAll())
	}
}

// Snapshot returns one part of a snapshot of the state. A replica needs a snapshot if its missing entries have been
// compacted out of the log.
func (sm *StateMachine) Snapshot(index uint64, request []byte) ([]byte, error) {
	return sm.sender.Snapshot(sm.store, index, request)
}

// InstallSnapshot installs one part of a snapshot. The part comes from another replica's Snapshot method.
func (sm *StateMachine) InstallSnapshot(index uint64, part []byte, first bool) (request []byte, err error) {
	list, err := sm.applyRecords(func(seen func(*store.Record)) error {
		request, err = sm.receiver.InstallSnapshot(sm.store, index, part, first, seen)
		return err
	})
	sm.reportChanges(list)
	return request, err
}

// Sync syncs the store to disk and returns the applied index that is now durable. The group's log may be compacted up
// to that index.
func (sm *StateMachine) Sync() (applied uint64, err error) {
	applied = sm.Applied()
	return applied, sm.store.Sync()
}

// Maintain frees the disk space of records that later changes have replaced. Any goroutine may call it.
func (sm *StateMachine) Maintain() error {
	_, err := sm.store.Maintain(0)
	return err
}

// Close closes the store.
func (sm *StateMachine) Close() error { return sm.store.Close() }
