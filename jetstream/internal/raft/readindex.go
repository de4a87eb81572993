package raft

import (
	"encoding/binary"

	etcdraft "go.etcd.io/raft/v3"
)

// A leader that was cut off or paused learns only later that it has been replaced, and what it
// reads from its machine meanwhile may be stale. A committed entry proves that it still led. With
// nothing to propose, it asks the others in a round of heartbeats, without touching the disk
// (Raft's read index).

// ReadIndex asks the other members whether this one still leads, and returns the number of the
// question. The machine, a Confirmer, gets Confirm when a majority agrees, and Follow otherwise.
// ReadIndex returns 0 if some servers run an earlier version, which cannot be asked.
func (g *Group) ReadIndex() (question uint64, err error) {
	if g.processReady(); !g.leads {
		return 0, ErrNotLeader
	}
	if !g.host.opt.AllCurrent() {
		return 0, nil
	}
	g.wake()
	g.asked++
	g.callRaft(func() error {
		g.node.ReadIndex(binary.LittleEndian.AppendUint64(nil, g.asked))
		return nil
	})
	g.scheduleWork()
	return g.asked, g.err
}

// noteReadIndex passes on to the machine the last question that a majority has answered.
func (g *Group) noteReadIndex(answers []etcdraft.ReadState) {
	if len(answers) == 0 || !g.leads {
		return
	}
	g.answered = binary.LittleEndian.Uint64(answers[len(answers)-1].RequestCtx)
	if c, ok := g.machine.(ReadIndexer); ok {
		c.ReadIndexConfirmed(g.answered)
	}
}
