package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	etcdraft "go.etcd.io/raft/v3"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/jetstream/store"
)

// A member that has lost entries which it once acknowledged must not vote any more, because the other members rely on
// those acknowledgements. A disk can lose entries without any sign of damage, when somebody restores the disk or the
// whole computer from a backup. To detect that, each server remembers how far the journals of the other servers had
// advanced.
//
// Each journal has a random ID, called the disk ID. It also lists its server's runs, with the record number at which
// each run began. A run lasts from startup to exit. Each frame carries its sender's journal position: the disk ID, the
// run ID and the number of the last durable record. When a server receives a frame from a new run, it ignores the frame
// and responds with the last position that it knows for that disk. If the sender's journal contains that position, the
// sender confirms it, and its frames are accepted from then on. If not, its disk was reverted to an earlier state, and
// all its groups end with ErrJournalReverted. Each frame also identifies the run of its receiver, because a frame for
// an earlier run may rely on entries that the receiver has lost since.
//
// The positions of other servers are persisted each second. So a reverted disk goes unnoticed only if the other servers
// were killed as well, in the second before they would have persisted its position.

// ErrJournalReverted means that the journal was reverted to an earlier state, for example from a backup, and must not
// be used any more. Call journal.Quarantine and open a new journal, with which the server joins its groups as a new
// member.
var ErrJournalReverted = errors.New("journal lacks entries that this server has acknowledged to others")

const (
	diskLogName          = "$disk"  // the log that stores this journal's disk ID and runs
	peerPositionsLogName = "$heard" // the log that stores the journal positions of other servers

	// maxRuns is how many of its own runs this server remembers. A run lasts from startup to exit. If another server
	// asks about a journal position from a forgotten run, this server cannot verify it. To be safe, it then treats its
	// journal as reverted.
	maxRuns = 1000
	// maxPeerPositions limits the number of journal positions that this server remembers for other servers. There is
	// one position per disk.
	maxPeerPositions = 1000
)

// serverRun is one run of this server, from startup to exit: its random ID, and the journal's record number at which it
// began.
type serverRun struct{ id, startSeq uint64 }

// peer is the state that a Host keeps for another server.
type peer struct {
	name         string
	disk         uint64 // the ID of the server's current disk, 0 if unknown
	run          uint64 // the ID of the server's last accepted run
	outFrame     []byte // the outgoing frame, which bundles the messages of all groups
	mustFlush    bool   // the next call of ProcessReadyGroups must send outFrame
	sentThisTick bool   // a frame was sent since the last tick
	silentTicks  int    // ticks since the last frame from the server
	unreachable  bool
	isClosed     bool // it is unreachable because its connections are closed, and not only silent

	outFrameHasBulk bool       // outFrame counts against the window
	backlogs        []*backlog // in the order of their turns
	outFragments    outFragments
	inFragments     inFragments
}

// encodeIdentity encodes the journal's disk ID and this server's runs. Each number takes 8 bytes:
//
//	disk ID | (run ID, first record number)...
func (h *Host) encodeIdentity() []byte {
	b := binary.LittleEndian.AppendUint64(nil, h.self.disk)
	for _, r := range h.runs {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, r.id), r.startSeq)
	}
	return b
}

func (h *Host) readIdentity(b []byte) error {
	if len(b) < 8 || len(b)%16 != 8 {
		return fmt.Errorf("identity of %d bytes", len(b))
	}
	h.self.disk = binary.LittleEndian.Uint64(b)
	for b = b[8:]; len(b) > 0; b = b[16:] {
		h.runs = append(h.runs, serverRun{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])})
	}
	return nil
}

// journalContainsPosition reports whether this server's journal still contains everything up to position m, which
// another server has recorded for it.
func (h *Host) journalContainsPosition(m journalPosition) bool {
	if m.disk != h.self.disk {
		// The position belongs to an earlier disk of this server, so it says nothing about this journal.
		return true
	}
	i := slices.IndexFunc(h.runs, func(r serverRun) bool { return r.id == m.run })
	if i < 0 {
		return false
	}
	end := h.self.seq
	if i+1 < len(h.runs) {
		end = h.runs[i+1].startSeq
	}
	return m.seq <= end
}

// checkPeerDiskNotReverted reports whether to accept a frame (a bundle of messages) from p. The now argument is the
// journal position in the frame's header. If p has restarted or its position has gone backwards, its disk may have been
// reverted. checkPeerDiskNotReverted then rejects the frame. It also asks p to confirm that p's journal still contains
// the last position recorded here.
func (h *Host) checkPeerDiskNotReverted(p *peer, now journalPosition) bool {
	i := slices.IndexFunc(h.peerPositions, func(m journalPosition) bool { return m.disk == now.disk })
	switch {
	case i < 0: // an unknown disk
		h.peerPositions = recent.Append(h.peerPositions, now, maxPeerPositions)
		h.peerPositionsChanged = true
	case h.peerPositions[i].run != now.run || h.peerPositions[i].seq > now.seq:
		h.send(p, &framePart{kind: partVerifyPosition, positionToVerify: h.peerPositions[i]})
		return false
	case h.peerPositions[i].seq < now.seq:
		h.peerPositions[i] = now
		h.peerPositionsChanged = true
	}
	return true
}

// acceptRestartedPeer starts accepting messages from a server that has restarted. The server has just confirmed that
// its disk was not reverted: its journal still contains the last position recorded for it here.
func (h *Host) acceptRestartedPeer(p *peer, now, known journalPosition) {
	i := slices.IndexFunc(h.peerPositions, func(m journalPosition) bool { return m == known })
	if i < 0 || known.disk != now.disk || known.run == now.run {
		return
	}
	h.peerPositions[i] = now
	h.peerPositionsChanged = true
	// The server has restarted, so it no longer leads any group.
	h.handleServerLost(p)
	h.handleServerReachable(p)
}

// writePeerPositions adds the journal positions of the other servers to the next batch, if they have changed.
func (h *Host) writePeerPositions() {
	if !h.peerPositionsChanged {
		return
	}
	h.peerPositionsChanged = false
	b := make([]byte, 0, len(h.peerPositions)*3*8)
	for _, m := range h.peerPositions {
		b = appendJournalPosition(b, m)
	}
	if err := h.peerPositionsLog.CompactUnsynced(0, b); err != nil {
		h.failAllGroups(err)
	}
}

func (h *Host) readPeerPositions(b []byte) error {
	if len(b)%(3*8) != 0 {
		return fmt.Errorf("marks of %d bytes", len(b))
	}
	for v := (store.Varints{Rest: b}); len(v.Rest) > 0; {
		h.peerPositions = append(h.peerPositions, readJournalPosition(&v))
	}
	return nil
}

// peer returns the state kept for the named server, creating it if necessary.
func (h *Host) peer(name string) *peer {
	i, ok := slices.BinarySearchFunc(h.peers, name, func(p *peer, name string) int { return cmp.Compare(p.name, name) })
	if !ok {
		h.peers = slices.Insert(h.peers, i, &peer{name: name})
	}
	return h.peers[i]
}

// addPeers registers the servers of all members as peers, so that this server sends them heartbeats and notices when
// they stop sending.
func (h *Host) addPeers(m *members) {
	h.updateServerNames(m)
	for _, x := range m.list {
		if x.Server != h.opt.Server {
			h.peer(x.Server)
		}
	}
}

// send queues a message for a server. The next call of ProcessReadyGroups sends it.
func (h *Host) send(p *peer, x *framePart) {
	p.mustFlush = true
	h.sendByNextTick(p, x)
}

// sendByNextTick queues a message for a server, but lets it wait until the next tick.
func (h *Host) sendByNextTick(p *peer, x *framePart) {
	if h.pacer != nil && x.isBulk() {
		h.sendBulk(p, x)
		return
	}
	h.appendToFrame(p, x)
}

// sendFrameSoon makes the next call of ProcessReadyGroups send a frame to a server, even an empty one.
func (h *Host) sendFrameSoon(p *peer) {
	if len(p.outFrame) == 0 {
		h.beginFrame(p)
	}
	p.mustFlush = true
}

// appendToFrame adds a message to the outgoing frame for a server.
func (h *Host) appendToFrame(p *peer, x *framePart) {
	if len(p.outFrame) == 0 {
		h.beginFrame(p)
	}
	p.outFrame = appendPart(p.outFrame, x)
	if len(p.outFrame) >= frameFlushBytes {
		h.sendFrame(p)
	}
}

// beginFrame starts an outgoing frame. sendFrame later fills in the header fields for the journal's record number and
// the receiver.
func (h *Host) beginFrame(p *peer) {
	p.outFrame = append(appendJournalPosition(append(p.outFrame, frameVersion), h.self), make([]byte, 8)...)
}

// sendFrame sends all messages that are queued for a server, as one frame.
func (h *Host) sendFrame(p *peer) {
	if len(p.outFrame) == 0 {
		return
	}
	binary.LittleEndian.PutUint64(p.outFrame[frameHeaderBytes-16:], h.self.seq)
	binary.LittleEndian.PutUint64(p.outFrame[frameHeaderBytes-8:], p.disk+p.run)
	if p.outFrameHasBulk {
		p.outFrameHasBulk = false
		h.pacer.SendBulk(p.name, p.outFrame)
	} else {
		h.opt.Transport.Send(p.name, p.outFrame)
	}
	p.outFrame = p.outFrame[:0]
	p.sentThisTick = true
	p.mustFlush = false
	if cap(p.outFrame) > maxReusedFrameBytes {
		p.outFrame = nil
	}
}

// handleServerLost is called when the server p has become unreachable or has restarted. It wakes the groups with a
// member on p. The groups that p led elect a new leader.
func (h *Host) handleServerLost(p *peer) { h.reportLossToGroups(p, false) }

func (h *Host) reportLossToGroups(p *peer, isSilent bool) {
	for _, g := range slices.Clone(h.groups) {
		g.handleServerLost(p.name, isSilent)
	}
}

// handleServerSilent is like handleServerLost for a server from which nothing has arrived for unreachableTicks.
func (h *Host) handleServerSilent(p *peer) {
	p.unreachable = true
	h.reportLossToGroups(p, true)
	if h.opt.OnServerSilent != nil {
		h.opt.OnServerSilent(p.name)
	}
}

// handleServerReachable marks the server p as reachable again. It wakes each group that the local server leads and that
// has a member on p, because that member may have missed entries. A group without a leader starts an election.
func (h *Host) handleServerReachable(p *peer) {
	wasSilent := p.unreachable && !p.isClosed
	p.unreachable, p.silentTicks = false, 0
	p.isClosed = false
	for _, g := range h.groups {
		switch {
		case g.leads && g.hasServer(p.name):
			g.unquiesce()
		case wasSilent && g.readyState.Lead == etcdraft.None && g.hasServer(p.name):
			// The requests for votes that have waited in a stalled link arrive at once, and split the vote.
			g.campaignTicksLeft = electionTicks
		}
	}
}

// MarkUnreachable records that a server cannot be reached: its connection is closed, and it accepts no new connection.
// Without this call the host notices the loss only after unreachableTicks.
func (h *Host) MarkUnreachable(server string) {
	if server == h.opt.Server {
		return
	}
	if p := h.peer(server); !p.isClosed && h.err == nil {
		p.unreachable, p.isClosed = true, true
		h.handleServerLost(p)
	}
}
