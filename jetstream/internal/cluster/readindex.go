package cluster

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// pendingReadIndex is a call of ReadIndex that waits for a majority.
type pendingReadIndex struct {
	id     uint64 // the request ID that raft.Group.ReadIndex returned
	result chan error
}

// ReadIndex returns nil if a majority confirms that this server is the meta leader. In that case this server has
// applied every change that was committed before the call.
func (node *Node) ReadIndex() error {
	result := make(chan error, 1)
	if err := node.driver.call(func() { node.requestReadIndex(result) }); err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-time.After(rpc.Timeout):
		return ErrNoLeader
	case <-node.driver.stop:
		return errStopped
	}
}

func (node *Node) requestReadIndex(result chan error) {
	if node.group == nil || !node.self.MetaUsable {
		result <- ErrNoLeader
		return
	}
	id, err := node.group.ReadIndex()
	if err != nil {
		result <- ErrNoLeader
		return
	}
	node.meta.reads = append(node.meta.reads, pendingReadIndex{id, result})
}

// ReadIndexConfirmed implements raft.ReadIndexer.
func (sm *metaStateMachine) ReadIndexConfirmed(id uint64) { sm.completeReadIndexRequests(id, nil) }

// completeReadIndexRequests completes the pending reads whose request ID is at most id. Their waiting callers receive
// err.
func (sm *metaStateMachine) completeReadIndexRequests(id uint64, err error) {
	sm.reads = slices.DeleteFunc(sm.reads, func(c pendingReadIndex) bool {
		if c.id <= id {
			c.result <- err
		}
		return c.id <= id
	})
}
