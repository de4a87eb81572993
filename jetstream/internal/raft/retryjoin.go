package raft

import (
	"maps"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The leader of a new group often adds a server before that server has created its state machine. The leader repeats
// its message only after a tick, while a client waits. So the server keeps the message briefly. To Raft, that is a
// network delay.

// refusedJoin is the latest message of a group for which Options.Join has returned nil.
type refusedJoin struct {
	sender    *peer
	senderRun uint64
	part      framePart
	tick      int // when the message arrived
}

// maxRefusedJoins bounds the messages that are kept. Further groups are joined on their next heartbeat.
const maxRefusedJoins = 64

func (h *Host) keepRefusedJoin(p *peer, x *framePart) {
	delete(h.refusedJoins, x.group)
	if len(h.refusedJoins) >= maxRefusedJoins {
		return
	}
	if h.refusedJoins == nil {
		h.refusedJoins = make(map[string]refusedJoin)
	}
	part := *x
	part.message = proto.Clone(x.message).(*pb.Message)
	h.refusedJoins[x.group] = refusedJoin{sender: p, senderRun: p.run, part: part, tick: h.ticks}
}

// expireRefusedJoins drops the messages that are old enough for their leaders to have sent a heartbeat since.
func (h *Host) expireRefusedJoins() {
	maps.DeleteFunc(h.refusedJoins, func(_ string, r refusedJoin) bool { return h.ticks-r.tick > heartbeatTicks })
}

// RetryJoin joins the named group now, if Options.Join refused it a moment ago. Call it once the state machine exists.
func (h *Host) RetryJoin(group string) {
	r, ok := h.refusedJoins[group]
	delete(h.refusedJoins, group)
	isSenderPresent := ok && r.sender.run == r.senderRun && !r.sender.unreachable
	if isSenderPresent && h.err == nil && h.Group(group) == nil {
		h.dispatch(r.sender, &r.part)
	}
}
