package cluster

import "github.com/midge-nats/midge/jetstream/internal/meta"

// metaMachine is the list as a machine of its group. It notes what has been agreed on.
type metaMachine struct {
	*meta.StateMachine
	node      *Node
	committed uint64 // the last index

	confirming []confirmation
}

// Apply implements quorum.Machine.
func (sm *metaMachine) Apply(index uint64, entry []byte) error {
	sm.committed = index
	return sm.StateMachine.Apply(index, entry)
}

// Committed implements quorum.Machine.
func (sm *metaMachine) Committed(index uint64) error {
	sm.committed = index
	err := sm.StateMachine.Committed(index)
	sm.node.finishChanges(index, err)
	return err
}

// Follow implements quorum.Machine.
func (sm *metaMachine) Follow(leader string) {
	sm.StateMachine.Follow(leader)
	sm.finishConfirming(^uint64(0), ErrNoLeader)
	sm.node.finishChanges(^uint64(0), ErrNoLeader)
}

// InstallSnapshot implements quorum.Machine.
func (sm *metaMachine) InstallSnapshot(index uint64, part []byte, first bool) (ask []byte, err error) {
	if ask, err = sm.StateMachine.InstallSnapshot(index, part, first); err == nil && ask == nil {
		sm.committed = index
	}
	return ask, err
}

// End implements quorum.Machine.
func (sm *metaMachine) End(err error) { sm.node.noteEnd(sm, err) }
