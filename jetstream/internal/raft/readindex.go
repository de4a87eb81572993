package raft

import (
	"encoding/binary"

	etcdraft "go.etcd.io/raft/v3"
)

// A leader that was cut off or paused learns only later that it has been replaced, and what it reads from its
// state machine meanwhile may be stale. A committed entry proves that it still led. With nothing to propose,
// it asks the others in a round of heartbeats, without touching the disk (Raft's read index).

// ReadIndex asks the other members whether this one still leads, and returns the number of the request. The
// state machine, a ReadIndexer, gets ReadIndexConfirmed when a majority confirms it, and Follow otherwise.
// ReadIndex returns 0 if some servers run an earlier version, which does not support this.
func (g *Group) ReadIndex() (request uint64, err error) {
	if g.processReady(); !g.leads {
		return 0, ErrNotLeader
	}
	if !g.host.opt.PeersUpToDate() {
		return 0, nil
	}
	g.wake()
	g.readRequested++
	g.callRaft(func() error {
		g.node.ReadIndex(binary.LittleEndian.AppendUint64(nil, g.readRequested))
		return nil
	})
	g.scheduleWork()
	return g.readRequested, g.err
}

// noteReadIndex reports the last read index request that a majority has confirmed to the state machine.
func (g *Group) noteReadIndex(answers []etcdraft.ReadState) {
	if len(answers) == 0 || !g.leads {
		return
	}
	g.readConfirmed = binary.LittleEndian.Uint64(answers[len(answers)-1].RequestCtx)
	if c, ok := g.machine.(ReadIndexer); ok {
		c.ReadIndexConfirmed(g.readConfirmed)
	}
}
