package replica

import (
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

var _ raft.Volatile = (*Replica)(nil)

// IsVolatile implements raft.Volatile. It reports whether this is a replica of a memory stream.
func (rep *Replica) IsVolatile() bool { return rep.Stream.Memory != nil }

// DurableIndex implements raft.Volatile.
func (rep *Replica) DurableIndex() uint64 { return rep.Stream.DurableIndex() }

// isOnlyCopyInMemory reports whether this replica leads a memory stream whose other running replicas have yet to fetch
// its messages. It runs on the groups' goroutine.
func (rep *Replica) isOnlyCopyInMemory(isStaying func(server string) bool) bool {
	if !rep.IsVolatile() || rep.group.Status().State != "LEADER" {
		return false
	}
	others := slices.DeleteFunc(rep.group.Progress(), func(m raft.Progress) bool { return m.Unreachable || !isStaying(m.Server) })
	return len(others) > 0 && !slices.ContainsFunc(others, func(m raft.Progress) bool { return !m.IsUnready })
}
