package meta

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
)

// Applied returns the index of the last entry that is in the list.
func (l *List) Applied() uint64 { return l.store.State().Applied }

// Redo applies an entry of another leader.
func (l *List) Redo(index uint64, entry []byte) error {
	if l.failed != nil {
		return l.failed
	}
	list, err := l.applyWith(func(seen func(*store.Record)) error { return l.store.Redo(index, entry, seen) })
	l.reportChanges(list)
	return err
}

// applyWith calls do, which adds records to the store, and applies and returns the changes in them.
func (l *List) applyWith(do func(seen func(*store.Record)) error) (list []change, err error) {
	var bad error
	err = do(func(r *store.Record) {
		c, err := parseChange(r)
		if err != nil {
			bad = err
			return
		}
		l.streams[c.key] = c.stream
		list = append(list, c)
	})
	if err = errors.Join(err, bad); err == nil && l.store.State().Messages != uint64(len(l.streams)) {
		err = l.loadAll() // some were forgotten
	}
	return list, err
}

func (l *List) reportChanges(list []change) {
	for _, c := range list {
		l.agreed(c.key, c.stream)
	}
}

// Release is called when the leader's own work is agreed on up to an index.
func (l *List) Release(index uint64) error {
	if l.failed != nil {
		return l.failed
	}
	if err := l.store.Release(index); err != nil {
		return err
	}
	for len(l.ahead) > 0 && l.ahead[0].index <= index {
		l.reportChanges(l.ahead[0].changes)
		l.ahead = l.ahead[1:]
	}
	return nil
}

// Lead is called when this server leads the list from now on.
func (l *List) Lead(uint64) {
	l.leads = true
	// It removes nothing: all copies have one message for each stream.
	l.failed = errors.Join(l.failed, l.store.SetLimits(store.Limits{MaxMsgsPerSubject: 1}))
}

// Follow is called when this server does not lead, and rolls back what was not agreed on. If that
// fails, so does the next entry, which ends the group on this server.
func (l *List) Follow(string) {
	if !l.leads {
		return
	}
	l.leads, l.staged, l.ahead = false, nil, nil
	l.failed = errors.Join(l.failed, l.store.SetLimits(store.Limits{}), l.store.Rollback(), l.loadAll())
}

// State returns a part of the list for a copy that lacks what the group's log has forgotten.
func (l *List) State(index uint64, ask []byte) ([]byte, error) {
	return l.source.State(l.store, index, ask)
}

// Install takes a part that State has returned on another copy.
func (l *List) Install(index uint64, part []byte, first bool) (ask []byte, err error) {
	list, err := l.applyWith(func(seen func(*store.Record)) error {
		ask, err = l.target.Install(l.store, index, part, first, seen)
		return err
	})
	l.reportChanges(list)
	return ask, err
}

// Sync syncs the list to disk and returns the index that it covers, up to which the group's log may
// be cut.
func (l *List) Sync() (applied uint64, err error) {
	applied = l.Applied()
	return applied, l.store.Sync()
}

// Maintain frees the disk space of what later changes have replaced. Any goroutine may call it.
func (l *List) Maintain() error {
	_, err := l.store.Maintain(0)
	return err
}

// Close closes the list.
func (l *List) Close() error { return l.store.Close() }
