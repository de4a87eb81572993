package cluster

import "github.com/midge-nats/midge/jetstream/internal/meta"

// listMachine is the list as a machine of its group. It notes what has been agreed on.
type listMachine struct {
	*meta.List
	site   *Site
	agreed uint64 // the last index

	confirming []confirmation
}

// Redo implements quorum.Machine.
func (l *listMachine) Redo(index uint64, entry []byte) error {
	l.agreed = index
	return l.List.Redo(index, entry)
}

// Release implements quorum.Machine.
func (l *listMachine) Release(index uint64) error {
	l.agreed = index
	err := l.List.Release(index)
	l.site.finishChanges(index, err)
	return err
}

// Follow implements quorum.Machine.
func (l *listMachine) Follow(leader string) {
	l.List.Follow(leader)
	l.finishConfirming(^uint64(0), ErrNoLeader)
	l.site.finishChanges(^uint64(0), ErrNoLeader)
}

// Install implements quorum.Machine.
func (l *listMachine) Install(index uint64, part []byte, first bool) (ask []byte, err error) {
	if ask, err = l.List.Install(index, part, first); err == nil && ask == nil {
		l.agreed = index
	}
	return ask, err
}

// End implements quorum.Machine.
func (l *listMachine) End(err error) { l.site.noteEnd(l, err) }
