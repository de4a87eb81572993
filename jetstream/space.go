package jetstream

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
)

// This file has what a server does about full disks, its own and those of others. [J-70]

// Estimates of the disk space that a new replica and a new consumer take, in bytes.
const (
	newReplicaBytes  = 32 << 10
	newConsumerBytes = 4 << 10
)

var errDiskFull = errors.New("the disk is full: " + Remedy)

// newReserve returns the reserve of the store directory.
func (e *Engine) newReserve() *Reserve {
	o := &e.opts
	opt := ReserveOptions{FS: o.FS, Dir: o.Dir, Log: e.log, Size: o.ReserveBytes}
	if e.sharesStreams() && o.Free != nil {
		opt.Free, opt.Used = func() int64 { return o.Free(o.Dir) }, e.disk.Load
	}
	opt.Changed = func() {
		if sh := e.shared.Load(); sh != nil {
			sh.site.Announce()
		}
	}
	return NewReserve(opt)
}

// isOnDisk reports whether a stream has files. Replicas do, whatever their storage.
func isOnDisk(c *api.StreamConfig) bool { return c.Storage != api.MemoryStorage || c.Replicas > 1 }

// LacksSpace implements stream.Space.
func (t *tenant) LacksSpace(c *api.StreamConfig, size int64) bool {
	if !isOnDisk(c) {
		return false
	}
	if !t.engine.reserve.Admits(size) {
		return true
	}
	sh := t.engine.shared.Load()
	if sh == nil || c.Replicas <= 1 || !sh.site.State().HasFullDisk() {
		return false
	}
	l := sh.streams.Live(t.name, c.Name)
	return l != nil && sh.site.State().LacksSpace(l.Members)
}

// IsDiskFull implements stream.Space.
func (t *tenant) IsDiskFull() bool { return t.engine.reserve.IsFull() }

// avoidFullDisks keeps a replicated stream working while disks are full: a server with space leads it if
// that helps, and otherwise it can at least be purged.
func (sh *sharing) avoidFullDisks(m *replica.Member) {
	st := sh.site.State()
	switch {
	case !st.HasFullDisk():
	case st.LacksSpace(m.Wanted()):
		m.YieldIfStalled()
	case m.Leadership().Leads && sh.engine.reserve.IsFull():
		able := slices.DeleteFunc(m.Copies(), func(c raft.Copy) bool { return st.IsDiskFull(c.Server) })
		if server := st.Successor(able, new(api.StepDownRequest)); server != "" {
			m.ResignTo(server)
		}
	}
}

// spaceProblems returns what /healthz says of a full disk. It is no error while the server can purge
// and delete: a readiness probe would take away the way out.
func (e *Engine) spaceProblems() []api.HealthProblem {
	if sh := e.shared.Load(); sh != nil && sh.site.Stalled() > stalledTimeout {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream cannot write its journal: free space on the disk"}}
	}
	if e.reserve.IsFull() {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream refuses messages, since the disk is full: " + Remedy, Notice: true}}
	}
	return nil
}

// stalledTimeout is how long the journal may wait for space before the server is unhealthy. It is less
// than clients wait for a response.
const stalledTimeout = leaderPatience / 2
