package jetstream

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/api"
)

// This file handles a full disk on this server. cluster_space.go handles full disks on other servers. [J-70]

// Estimates of the disk space that a new replica and a new consumer take, in bytes.
const (
	newReplicaBytes  = 32 << 10
	newConsumerBytes = 4 << 10
)

var errDiskFull = errors.New("the disk is full: " + DiskFullRemedy)

// newDiskReserve returns the disk space reserve for the store directory.
func (e *Engine) newDiskReserve() *diskReserve {
	o := &e.opts
	opt := diskReserveOptions{FS: o.FS, Dir: e.stateDir, Log: e.log, Size: o.ReserveBytes, OnFullChange: e.broadcastNodeState}
	if e.isClusterConfigured() && o.FreeBytes != nil {
		opt.FreeBytes, opt.UsedBytes = func() int64 { return o.FreeBytes(opt.Dir) }, e.diskBytes.Load
	}
	return newDiskReserve(opt)
}

// isOnDisk reports whether a stream's messages are stored on disk.
func isOnDisk(c *api.StreamConfig) bool { return c.Storage != api.MemoryStorage }

// IsMemoryStream reports whether a stream of this server, or of its cluster, has memory storage.
func (e *Engine) IsMemoryStream(account, name string) bool {
	if acc := e.account(account); acc != nil {
		if s := acc.stream(name); s != nil {
			return !isOnDisk(s.Config())
		}
	}
	if ce := e.cluster.Load(); ce != nil {
		a := ce.assignments.GetLive(account, name)
		return a != nil && !isOnDisk(a.StreamConfig)
	}
	return false
}

// LacksSpace reports whether a stream must refuse size more bytes for lack of disk space, either on this server or on
// too many of the stream's other servers, or for lack of memory. It implements stream.diskSpaceHost.
func (acc *account) LacksSpace(c *api.StreamConfig, size int64) bool {
	if size > 0 && acc.LacksMemory(c) {
		return true
	}
	if !isOnDisk(c) {
		return false
	}
	return !acc.engine.reserve.admitBytes(size) || acc.replicasLackSpace(c)
}

// IsDiskFull reports whether this server's disk is too full to accept new messages. It implements stream.diskSpaceHost.
func (acc *account) IsDiskFull() bool { return acc.engine.reserve.isFull() }

// diskHealthProblems returns the /healthz problems for a full disk. As long as the server can still purge and delete, a
// full disk is only a notice and not an error: a failing readiness probe would cut off the clients that could free
// space.
func (e *Engine) diskHealthProblems() []api.HealthProblem {
	if e.isJournalStalledOnFullDisk() {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream cannot write its journal: free space on the disk"}}
	}
	if e.reserve.isFull() {
		return []api.HealthProblem{{Type: "JETSTREAM", Text: "JetStream refuses messages, since the disk is full: " + DiskFullRemedy, Notice: true}}
	}
	return nil
}
