package cluster

import (
	"slices"
	"time"
)

// readIndexTimeout bounds ReadIndex. A leader without a majority steps down sooner.
const readIndexTimeout = 3 * time.Second

// pendingRead is a call of ReadIndex that waits for a majority.
type pendingRead struct {
	id     uint64
	result chan error
}

// ReadIndex returns nil if a majority confirms that this server leads the meta group: it has then applied
// everything that was committed before the call.
func (node *Node) ReadIndex() error {
	result := make(chan error, 1)
	if err := node.driver.call(func() { node.requestReadIndex(result) }); err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-time.After(readIndexTimeout):
		return ErrNoLeader
	case <-node.driver.stop:
		return errStopped
	}
}

func (node *Node) requestReadIndex(result chan error) {
	if node.group == nil || !node.self.Usable {
		result <- ErrNoLeader
		return
	}
	switch id, err := node.group.ReadIndex(); {
	case err != nil:
		result <- ErrNoLeader
	case id == 0: // an earlier version does not support read index requests
		result <- nil
	default:
		node.meta.reads = append(node.meta.reads, pendingRead{id, result})
	}
}

// ReadIndexConfirmed implements raft.ReadIndexer.
func (sm *metaMachine) ReadIndexConfirmed(id uint64) { sm.finishReads(id, nil) }

// finishReads sends err to the pending reads up to a request ID.
func (sm *metaMachine) finishReads(id uint64, err error) {
	sm.reads = slices.DeleteFunc(sm.reads, func(c pendingRead) bool {
		if c.id <= id {
			c.result <- err
		}
		return c.id <= id
	})
}
