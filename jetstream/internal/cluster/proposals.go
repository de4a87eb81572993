package cluster

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// pendingMetaChange is a change to the meta group's state that a caller waits for.
type pendingMetaChange struct {
	do     func(sm *meta.StateMachine) error // makes the change
	index  uint64                            // the log index, 0 until the change is proposed
	result chan error
}

// CommitMetaChange calls f to change the meta group's state, and returns when the change is committed. This server must
// be the meta leader. f must change nothing if it returns an error, and must not block.
func (node *Node) CommitMetaChange(f func(sm *meta.StateMachine) error) error {
	c := &pendingMetaChange{do: f, result: make(chan error, 1)}
	if err := node.driver.call(func() { node.pendingChanges = append(node.pendingChanges, c); node.proposePendingChanges() }); err != nil {
		return err
	}
	select {
	case err := <-c.result:
		return err
	case <-node.driver.stop:
		return errStopped
	}
}

// proposePendingChanges proposes the waiting changes that have not been proposed yet. It iterates over a clone of
// node.pendingChanges, because the group may call completeMetaChangesThrough during a proposal. That call can remove
// any change from the slice, including the one being proposed.
func (node *Node) proposePendingChanges() {
	for _, c := range slices.Clone(node.pendingChanges) {
		if c.index != 0 {
			continue
		}
		err := ErrNoLeader
		if node.group != nil && node.self.MetaUsable && node.group.IsLeader() {
			err = node.proposeChange(c)
		}
		if errors.Is(err, raft.ErrTooManyUncommitted) {
			// Leave the remaining changes for later: this function runs again when earlier changes are committed.
			return
		}
		if i := slices.Index(node.pendingChanges, c); i >= 0 && (err != nil || c.index == 0) {
			c.result <- err
			node.pendingChanges = slices.Delete(node.pendingChanges, i, i+1)
		}
	}
}

// proposeChange proposes a change and sets its index, which stays 0 if nothing changed.
func (node *Node) proposeChange(c *pendingMetaChange) error {
	var failed error
	err := node.group.Propose(func(index uint64) (entry []byte) {
		failed = c.do(node.meta.StateMachine)
		if failed != nil {
			return nil
		}
		entry, failed = node.meta.DrainChangesAsLogEntry(index)
		if entry != nil {
			c.index = index
		}
		return entry
	})
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrTransferring) {
		err = ErrNoLeader
	}
	return errors.Join(err, failed)
}

// completeMetaChangesThrough completes the changes that were proposed at or before the given log index. Their waiting
// callers receive err.
func (node *Node) completeMetaChangesThrough(index uint64, err error) {
	node.pendingChanges = slices.DeleteFunc(node.pendingChanges, func(c *pendingMetaChange) bool {
		if c.index == 0 || c.index > index {
			return false
		}
		c.result <- err
		return true
	})
	if len(node.pendingChanges) > 0 {
		// Propose the remaining changes later. This function runs in a state machine callback, and such a callback must
		// not call back into the Raft group.
		node.driver.events.Push(node.proposePendingChanges)
	}
}
