package jetstream

import (
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// memoryWarningInterval is the least time between two warnings that streams refuse messages for lack of memory.
const memoryWarningInterval = time.Minute

// spikeBytesPerSubject is the memory that a store may need briefly for each subject: to grow, compact or load its
// subject table, or for the entries that change while it writes a checkpoint. None of those copies all names.
const spikeBytesPerSubject = 96

// memoryWarnedAt is the time of the last such warning. All servers of a process share one heap.
var memoryWarnedAt mono.Atomic

// LacksMemory reports whether a stream must refuse messages so that the process stays within its container's limit.
// Memory streams refuse first, which keeps file streams working. It implements stream.memoryHost.
func (acc *account) LacksMemory(c *api.StreamConfig) bool {
	if !memlimit.IsLimited() {
		return false
	}
	var spikeBytes int64
	if s := acc.stream(c.Name); s != nil {
		spikeBytes = int64(s.Messages.State().Subjects) * spikeBytesPerSubject
	}
	isFull := memlimit.IsExhausted(spikeBytes) || (!isOnDisk(c) && memlimit.IsShort())
	if !isFull {
		return false
	}
	acc.engine.broker.RelieveOutboundQueues()
	if memoryWarnedAt.RenewAfter(memoryWarningInterval) {
		acc.engine.log.Warnf("JetStream stream '%s > %s' refuses messages, since the container's memory is nearly full: raise the memory limit",
			acc.name, c.Name)
	}
	return true
}

// manyConsumers is the number of a stream's consumers from which on a further one is refused early; see
// memlimit.IsFull.
const manyConsumers = 16

func (r *request) size() int { return len(r.subject) + len(r.reply) + len(r.header) + len(r.payload) }

func directGetSize(g *stream.DirectGet) int {
	return len(g.LastForSubject) + len(g.Reply) + len(g.Header) + len(g.Body)
}
