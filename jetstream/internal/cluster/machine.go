package cluster

import (
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// metaStateMachine is the meta group's state machine. It tracks the commit index, and completes pending changes and
// reads when the group commits or confirms them.
type metaStateMachine struct {
	*meta.StateMachine
	node *Node

	reads []pendingReadIndex
}

// Package raft finds optional interfaces by type assertion, so without these compile-time checks a method with the
// wrong signature would go unnoticed.
var (
	_ raft.StateMachine = (*metaStateMachine)(nil)
	_ raft.ReadIndexer  = (*metaStateMachine)(nil)
)

// Apply implements raft.StateMachine.
func (sm *metaStateMachine) Apply(index uint64, entry []byte) error {
	defer sm.node.setMetaApplied(index)
	return sm.StateMachine.Apply(index, entry)
}

// Committed implements raft.StateMachine.
func (sm *metaStateMachine) Committed(index uint64) error {
	err := sm.StateMachine.Committed(index)
	sm.node.setMetaApplied(index)
	sm.node.completeMetaChangesThrough(index, err)
	return err
}

// Follow implements raft.StateMachine.
func (sm *metaStateMachine) Follow(leader string) {
	sm.StateMachine.Follow(leader)
	sm.completeReadIndexRequests(^uint64(0), ErrNoLeader)
	sm.node.completeMetaChangesThrough(^uint64(0), ErrNoLeader)
}

// InstallSnapshot implements raft.StateMachine.
func (sm *metaStateMachine) InstallSnapshot(index uint64, part []byte, first bool) (nextRequest []byte, err error) {
	nextRequest, err = sm.StateMachine.InstallSnapshot(index, part, first)
	if err == nil && nextRequest == nil {
		sm.node.setMetaApplied(index)
	}
	return nextRequest, err
}

// GroupEnded implements raft.StateMachine.
func (sm *metaStateMachine) GroupEnded(err error) { sm.node.handleMetaEnded(sm, err) }
