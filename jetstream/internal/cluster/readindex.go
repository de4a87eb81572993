package cluster

import (
	"slices"
	"time"
)

// confirmTimeout bounds ReadIndex. A leader without a majority steps down sooner.
const confirmTimeout = 3 * time.Second

// confirmation is a call of ReadIndex that waits.
type confirmation struct {
	question uint64
	result   chan error
}

// ReadIndex returns nil if this server leads the meta group, and a majority still agrees: it has
// then applied everything that was committed before the call.
func (node *Node) ReadIndex() error {
	result := make(chan error, 1)
	if err := node.driver.call(func() { node.askMajority(result) }); err != nil {
		return err
	}
	select {
	case err := <-result:
		return err
	case <-time.After(confirmTimeout):
		return ErrNoLeader
	case <-node.driver.stop:
		return errStopped
	}
}

func (node *Node) askMajority(result chan error) {
	if node.group == nil || !node.self.Usable {
		result <- ErrNoLeader
		return
	}
	switch question, err := node.group.ReadIndex(); {
	case err != nil:
		result <- ErrNoLeader
	case question == 0: // an earlier version cannot be asked
		result <- nil
	default:
		node.meta.confirming = append(node.meta.confirming, confirmation{question, result})
	}
}

// ReadIndexConfirmed implements quorum.Confirmer.
func (sm *metaMachine) ReadIndexConfirmed(question uint64) { sm.finishConfirming(question, nil) }

// finishConfirming ends the calls of ReadIndex up to a question.
func (sm *metaMachine) finishConfirming(question uint64, err error) {
	sm.confirming = slices.DeleteFunc(sm.confirming, func(c confirmation) bool {
		if c.question <= question {
			c.result <- err
		}
		return c.question <= question
	})
}
