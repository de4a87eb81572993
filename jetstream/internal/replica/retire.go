package replica

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file prepares a replica for being closed while its stream goes on.

// transferEndTimeout is how long a replica that is about to be closed waits for a leadership transfer to end.
const transferEndTimeout = 2 * forwardTimeout

// IsInTransfer reports whether a leadership transfer from or to this replica is in progress, or waits for its turn.
func (rep *Replica) IsInTransfer() bool {
	return rep.outgoingTransfers.Load() > 0 || len(rep.transferSlot) > 0
}

// awaitTransfers waits up to timeout until the replica is in no transfer, and reports whether that is so or the stream
// has stopped.
func (rep *Replica) awaitTransfers(timeout time.Duration) bool {
	return rep.changed.Await(timeout, rep.Stream.Stopping(), func() bool { return !rep.IsInTransfer() }) || rep.isStopping()
}

// Suspend is stream.Stream.Suspend for the only member of a group that is being dissolved. [JC-124]
func (rep *Replica) Suspend() *stream.Suspension {
	rep.awaitTransfers(transferEndTimeout)
	// The stream's successor has no gate, but it inherits the fences.
	rep.gate.withLock(func() {
		for _, filter := range rep.gate.duplicates {
			rep.raiseFences(filter.fences)
		}
	})
	return rep.Stream.Suspend(func() {})
}

// Retire returns when a replica that its group has removed can be closed without leaving a request unanswered. It may
// have been the leader a moment ago, and other servers may still send it direct gets. [JC-125]
func (rep *Replica) Retire() {
	rep.awaitTransfers(transferEndTimeout)
	if rep.Stream.WithdrawDirectGets() {
		rep.pingRoutes(routeTimeout)
	}
}
