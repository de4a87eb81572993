package raft

import (
	"math"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Log entries and snapshots are bulk data. They are sent only as fast as the other server acknowledges them, and wait
// in a backlog meanwhile. All other messages pass the backlog, so a thin link delays a heartbeat by no more than the
// bytes of one window. A message that is large for the window is sent in fragments (fragment.go).

const (
	// smallPartBytes is the size up to which a message may pass the backlogs of other groups.
	smallPartBytes = 4 << 10
	// maxHeldBytes limits the entries that the backlogs for one server keep in memory. Further entries are read from
	// the log again when their turn comes.
	maxHeldBytes = 16 << 20
	// piecesPerWindow is the number of frames that fill a window. With a single frame the link would be idle while the
	// acknowledgement travels back.
	piecesPerWindow = 3
)

// backlog is the bulk data that waits to be sent to one member of a group.
type backlog struct {
	group *Group
	to    uint64 // the member's ID
	parts []waitingPart
}

// waitingPart is a MsgApp or a part of a snapshot in a backlog.
type waitingPart struct {
	framePart
	bytes          int // the size of the entries or of the snapshot data
	omittedEntries int // the number of entries that must be read from the log again
}

// isAppend reports whether x is a MsgApp.
func (x *framePart) isAppend() bool { return x.kind == partMessage && x.message.GetType() == pb.MsgApp }

// bulkBytes returns the size of the entries or of the snapshot data in x.
func (x *framePart) bulkBytes() int {
	if !x.isAppend() {
		return len(x.data)
	}
	n := 0
	for _, e := range x.message.GetEntries() {
		n += len(e.GetData())
	}
	return n
}

// window returns the window for p. The frame that is being filled counts as sent.
func (h *Host) window(p *peer) Window {
	w := h.pacer.Window(p.name)
	if p.outFrameHasBulk {
		w.Free -= len(p.outFrame)
	}
	return w
}

func (w Window) pieceBytes() int { return w.Bytes / piecesPerWindow }

// sendBulk sends a MsgApp or a part of a snapshot if the window has room for it, and otherwise adds it to a backlog.
func (h *Host) sendBulk(p *peer, x *framePart) {
	bytes := x.bulkBytes()
	b := p.findBacklog(x)
	if b == nil && bytes == 0 {
		h.appendToFrame(p, x)
		return
	}
	if b == nil {
		w := h.window(p)
		isNext := len(p.backlogs) == 0 && w.Free > 0 && bytes <= w.pieceBytes()
		mayPass := bytes <= smallPartBytes && w.Free > -w.Bytes
		if isNext || mayPass {
			h.appendBulkToFrame(p, x, w)
			return
		}
		b = &backlog{group: h.Group(x.group), to: x.to}
		if b.group == nil {
			return
		}
		p.backlogs = append(p.backlogs, b)
	}
	b.parts = slices.DeleteFunc(b.parts, func(old waitingPart) bool { return x.supersedes(&old.framePart) })
	part := waitingPart{framePart: *x, bytes: bytes}
	if x.isAppend() && p.countHeldBytes() > maxHeldBytes {
		part.message, part.omittedEntries = withoutEntries(x.message), len(x.message.GetEntries())
	}
	b.parts = append(b.parts, part)
}

// supersedes reports whether x makes it needless to send the older message old to the same member. That is so when the
// leader goes back in its log, and when the member has asked for another part of a snapshot.
func (x *framePart) supersedes(old *framePart) bool {
	if x.isAppend() && old.isAppend() {
		return old.message.GetIndex() >= x.message.GetIndex()
	}
	return x.kind == partSnapshot && !old.isAppend()
}

// findBacklog returns the backlog for the receiver of x, or nil if nothing waits for that member.
func (p *peer) findBacklog(x *framePart) *backlog {
	for _, b := range p.backlogs {
		if b.to == x.to && b.group.name == x.group && b.group.err == nil {
			return b
		}
	}
	return nil
}

// countHeldBytes returns the size of the bulk data that p's backlogs keep in memory.
func (p *peer) countHeldBytes() (n int) {
	for _, b := range p.backlogs {
		for i := range b.parts {
			if b.parts[i].omittedEntries == 0 {
				n += b.parts[i].bytes
			}
		}
	}
	return n
}

// appendBulkToFrame adds x to the outgoing frame, and counts the frame against the window.
func (h *Host) appendBulkToFrame(p *peer, x *framePart, w Window) {
	p.outFrameHasBulk = true
	h.appendToFrame(p, x)
	if len(p.outFrame) >= w.pieceBytes() {
		h.sendFrame(p)
	}
}

// drainBacklogs sends bulk data to p until the window is full. The backlogs take turns, one message at a time. The
// backlog whose message is being sent in fragments stays first, even if it is empty, so that its order is kept.
func (h *Host) drainBacklogs(p *peer) {
	for len(p.backlogs) > 0 {
		w := h.window(p)
		if w.Free <= 0 {
			return
		}
		b := p.backlogs[0]
		if p.outFragments.isDone() {
			h.sendFirstPart(p, b, w)
		} else {
			h.sendFragment(p, w)
		}
		p.mustFlush = true
		if p.outFragments.isDone() {
			p.backlogs = slices.Delete(p.backlogs, 0, 1)
			if len(b.parts) > 0 {
				p.backlogs = append(p.backlogs, b)
			}
		}
	}
}

// sendFirstPart takes the first message from b, and sends it or prepares its fragments.
func (h *Host) sendFirstPart(p *peer, b *backlog, w Window) {
	x := b.parts[0]
	b.parts = slices.Delete(b.parts, 0, 1)
	if !b.group.prepareWaitingPart(&x) {
		return
	}
	if x.bytes > w.pieceBytes() {
		h.beginFragments(p, &x)
	} else {
		h.appendBulkToFrame(p, &x.framePart, w)
	}
}

// prepareWaitingPart reads the omitted entries of x from the log, and reports whether x should still be sent.
func (g *Group) prepareWaitingPart(x *waitingPart) bool {
	if g.err != nil || !x.isAppend() {
		return g.err == nil
	}
	// Within its term a leader only appends, so the log still has the same entries unless they were compacted.
	if st := g.node.BasicStatus(); st.RaftState != etcdraft.StateLeader || st.GetTerm() != x.message.GetTerm() {
		return false
	}
	if x.omittedEntries == 0 {
		return true
	}
	first := x.message.GetIndex() + 1
	entries, err := storage{g}.Entries(first, first+uint64(x.omittedEntries), math.MaxUint64)
	x.message.Entries = entries
	return err == nil && len(entries) == x.omittedEntries
}

// tickBacklogs drops what waits for an unreachable server. Otherwise it keeps the transfers of snapshots alive whose
// next part is still waiting for the link.
func (h *Host) tickBacklogs(p *peer) {
	if p.unreachable {
		p.dropBacklogs()
	}
	for i, b := range p.backlogs {
		isSending := i == 0 && p.outFragments.isSnapshot
		if isSending || slices.ContainsFunc(b.parts, func(x waitingPart) bool { return !x.isAppend() }) {
			b.group.reportSnapshotQueued(p, b.to)
		}
	}
}

// dropBacklogs discards the bulk data that waits for p. The groups treat it as lost in transit.
func (p *peer) dropBacklogs() { p.backlogs, p.outFragments = nil, outFragments{} }

// withoutEntries returns a copy of the MsgApp m that has no entries.
func withoutEntries(m *pb.Message) *pb.Message {
	return &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Commit: m.Commit}
}
