package cluster

import "time"

// A request may wait in a stalled link until its client has given up. To recognize that without synchronized clocks,
// each server announces a clock of its own, and a sender states its deadline by the clock of the receiver. A delayed
// announcement only makes a deadline earlier. [JC-24]

// Deadline is a reading of the clock of the server that checks it. The zero value never passes.
type Deadline int64

// readClock returns this server's clock, which does not follow the steps of the wall clock.
func (node *Node) readClock() Deadline {
	return Deadline(node.openedAt.UnixNano()) + Deadline(time.Since(node.openedAt))
}

// DeadlineFor returns a deadline that passes on a server no later than after the timeout. It is zero if the server is
// offline.
func (node *Node) DeadlineFor(server string, timeout time.Duration) Deadline {
	if server == node.opt.Server {
		return node.readClock() + Deadline(timeout)
	}
	peer := node.State().findPresentPeer(server)
	if peer == nil {
		return 0
	}
	return peer.Clock + Deadline(time.Since(peer.ReceivedAt)+timeout)
}

// HasPassed reports whether a deadline for this server has passed.
func (node *Node) HasPassed(d Deadline) bool { return d != 0 && d <= node.readClock() }

// translateDeadline returns a deadline of this server for each server that is online.
func (node *Node) translateDeadline(d Deadline) map[string]Deadline {
	if d == 0 {
		return nil
	}
	deadlines := make(map[string]Deadline)
	for _, peer := range node.State().Present {
		deadlines[peer.Server] = node.DeadlineFor(peer.Server, time.Duration(d-node.readClock()))
	}
	return deadlines
}
