package jetstream

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// This file handles full disks, the server's own and those of others. [J-70]

// Estimates of the disk space that a new replica and a new consumer take, in bytes.
const (
	newReplicaBytes  = 32 << 10
	newConsumerBytes = 4 << 10
)

var errDiskFull = errors.New("the disk is full: " + DiskFullRemedy)

// newReserve returns the reserve of the store directory.
func (e *Engine) newReserve() *reserve {
	o := &e.opts
	opt := reserveOptions{FS: o.FS, Dir: o.Dir, Log: e.log, Size: o.ReserveBytes}
	if e.isClusterConfigured() && o.Free != nil {
		opt.Free, opt.Used = func() int64 { return o.Free(o.Dir) }, e.disk.Load
	}
	opt.Changed = func() {
		if ce := e.cluster.Load(); ce != nil {
			ce.node.Announce()
		}
	}
	return newReserve(opt)
}

// isOnDisk reports whether a stream has files. Replicas do, whatever their storage.
func isOnDisk(c *api.StreamConfig) bool { return c.Storage != api.MemoryStorage || c.Replicas > 1 }

// LacksSpace implements stream.Space.
func (acc *account) LacksSpace(c *api.StreamConfig, size int64) bool {
	if !isOnDisk(c) {
		return false
	}
	if !acc.engine.reserve.admits(size) {
		return true
	}
	ce := acc.engine.cluster.Load()
	if ce == nil || c.Replicas <= 1 || !ce.node.State().HasFullDisk() {
		return false
	}
	a := ce.assignments.Live(acc.name, c.Name)
	return a != nil && ce.node.State().LacksSpace(a.Members)
}

// IsDiskFull implements stream.Space.
func (acc *account) IsDiskFull() bool { return acc.engine.reserve.isFull() }

// avoidFullDisks keeps a replicated stream working while disks are full: a server with space leads it if
// that helps, and otherwise it can at least be purged.
func (ce *clusterEngine) avoidFullDisks(rep *replica.Replica) {
	st := ce.node.State()
	switch {
	case !st.HasFullDisk():
	case st.LacksSpace(rep.Wanted()):
		rep.YieldIfStalled()
	case rep.Leadership().Leads && ce.engine.reserve.isFull():
		able := slices.DeleteFunc(rep.Progress(), func(c raft.Progress) bool { return st.IsDiskFull(c.Server) })
		if server := st.Successor(able, new(api.StepDownRequest)); server != "" {
			rep.PrepareTransferTo(server)
		}
	}
}

// spaceProblems returns what /healthz says of a full disk. It is no error while the server can purge and
// delete: a readiness probe would cut off the clients that can free space.
func (e *Engine) spaceProblems() []api.HealthProblem {
	if ce := e.cluster.Load(); ce != nil && ce.node.Stalled() > stalledTimeout {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream cannot write its journal: free space on the disk"}}
	}
	if e.reserve.isFull() {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream refuses messages, since the disk is full: " + DiskFullRemedy, Notice: true}}
	}
	return nil
}

// stalledTimeout is how long the journal may wait for space before the server is unhealthy. It is less
// than clients wait for a response.
const stalledTimeout = leaderTimeout / 2
