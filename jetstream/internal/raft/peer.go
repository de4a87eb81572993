package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// A member that has lost entries which it once confirmed must not vote any more: the others rely on what it
// confirmed. A disk can lose entries without any sign of damage, when somebody restores a backup of it or of
// the whole computer. So each server remembers how far the journals of the others had advanced.
//
// Each journal has an identity (the disk) and a list of its server's runs, with the place where
// each run began. Each frame names the disk and the run of its sender, and the place that its
// journal has reached. When a server gets a frame from a new run, it ignores the frame and answers
// with the last mark that it knows. If the sender finds that mark in its journal, it confirms it,
// and its frames are accepted from then on. If not, its disk was set back, and all its groups end
// with ErrSetBack. Each frame also names the run of its receiver, because a frame for an earlier
// run may rely on entries that the receiver has lost since.
//
// The marks of other servers are persisted each second. So a disk that was set back goes unnoticed only if the
// other servers, too, were killed within a second.

// ErrSetBack means that the journal has gone back in time and must not be used any more. Call
// journal.Quarantine and open a new journal, with which the server joins its groups as a new member.
var ErrSetBack = errors.New("journal has less than other servers have heard of it")

const (
	diskLog  = "$disk"  // this journal's identity and runs
	heardLog = "$heard" // the marks of other servers

	// maxRuns and maxHeard bound what is remembered. A mark of an older run counts as lost, which
	// is safe.
	maxRuns  = 1000
	maxHeard = 1000
)

// run is one run of this server.
type run struct{ id, place uint64 }

// peer is another server.
type peer struct {
	name   string
	disk   uint64 // its current disk, 0 if unknown
	run    uint64 // the last one that was accepted
	out    []byte // the frame that is being filled
	urgent bool   // out must be sent by the next Work
	sent   bool   // since the last tick
	silent int    // ticks since its last frame
	gone   bool
}

// identity returns what diskLog holds: disk | (run id, place)...; 8 bytes each.
func (h *Host) identity() []byte {
	b := binary.LittleEndian.AppendUint64(nil, h.self.disk)
	for _, r := range h.runs {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, r.id), r.place)
	}
	return b
}

func (h *Host) readIdentity(b []byte) error {
	if len(b) < 8 || len(b)%16 != 8 {
		return fmt.Errorf("identity of %d bytes", len(b))
	}
	h.self.disk = binary.LittleEndian.Uint64(b)
	for b = b[8:]; len(b) > 0; b = b[16:] {
		h.runs = append(h.runs, run{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])})
	}
	return nil
}

// hasMark reports whether the journal still has everything up to a mark that another server knows.
func (h *Host) hasMark(m mark) bool {
	if m.disk != h.self.disk {
		return true // the mark is of an earlier disk
	}
	i := slices.IndexFunc(h.runs, func(r run) bool { return r.id == m.run })
	if i < 0 {
		return false
	}
	end := h.self.place
	if i+1 < len(h.runs) {
		end = h.runs[i+1].place
	}
	return m.place <= end
}

// acceptRun reports whether to accept frames from a server whose journal is at the mark now. If
// not, it sends the server the mark that it has to confirm first.
func (h *Host) acceptRun(p *peer, now mark) bool {
	i := slices.IndexFunc(h.heard, func(m mark) bool { return m.disk == now.disk })
	switch {
	case i < 0: // an unknown disk
		if len(h.heard) == maxHeard {
			h.heard = h.heard[1:]
		}
		h.heard = append(h.heard, now)
		h.heardChanged = true
	case h.heard[i].run != now.run || h.heard[i].place > now.place:
		h.send(p, &part{kind: partHeard, mark: h.heard[i]})
		return false
	case h.heard[i].place < now.place:
		h.heard[i] = now
		h.heardChanged = true
	}
	return true
}

// confirmRun accepts a server's new run after the server has found the known mark in its journal.
func (h *Host) confirmRun(p *peer, now, known mark) {
	i := slices.IndexFunc(h.heard, func(m mark) bool { return m == known })
	if i < 0 || known.disk != now.disk || known.run == now.run {
		return
	}
	h.heard[i] = now
	h.heardChanged = true
	h.handleServerLost(p) // it has restarted, so it leads nothing
	h.handleServerBack(p)
}

// writeHeard queues the marks of other servers for the next batch.
func (h *Host) writeHeard() {
	if !h.heardChanged {
		return
	}
	h.heardChanged = false
	b := make([]byte, 0, len(h.heard)*3*8)
	for _, m := range h.heard {
		b = appendMark(b, m)
	}
	if err := h.heardLog.Compact(0, b); err != nil {
		h.fail(err)
	}
}

func (h *Host) readHeard(b []byte) error {
	if len(b)%(3*8) != 0 {
		return fmt.Errorf("marks of %d bytes", len(b))
	}
	for v := (store.Varints{Rest: b}); len(v.Rest) > 0; {
		h.heard = append(h.heard, readMark(&v))
	}
	return nil
}

// peer returns what is known of a server.
func (h *Host) peer(name string) *peer {
	i, ok := slices.BinarySearchFunc(h.peers, name, func(p *peer, name string) int { return cmp.Compare(p.name, name) })
	if !ok {
		h.peers = slices.Insert(h.peers, i, &peer{name: name})
	}
	return h.peers[i]
}

// addPeers adds the servers of all members to the peers: they get heartbeats, and are noticed when
// they fall silent.
func (h *Host) addPeers(m *members) {
	h.updateNames(m)
	for _, x := range m.list {
		if x.Server != h.opt.Server {
			h.peer(x.Server)
		}
	}
}

// send adds a part to the frame for a server, which is sent by the next Work.
func (h *Host) send(p *peer, x *part) {
	p.urgent = true
	h.sendLater(p, x)
}

// sendLater adds a part to the next frame for a server, which is sent within a tick.
func (h *Host) sendLater(p *peer, x *part) {
	if len(p.out) == 0 {
		h.beginFrame(p)
	}
	p.out = appendPart(p.out, x)
	if len(p.out) >= frameBytes {
		h.sendFrame(p)
	}
}

// beginFrame starts a frame. sendFrame fills in the place and the receiver.
func (h *Host) beginFrame(p *peer) {
	p.out = append(appendMark(append(p.out, frameVersion), h.self), make([]byte, 8)...)
}

// sendFrame sends off the frame for a server.
func (h *Host) sendFrame(p *peer) {
	if len(p.out) == 0 {
		return
	}
	binary.LittleEndian.PutUint64(p.out[frameHead-16:], h.self.place)
	binary.LittleEndian.PutUint64(p.out[frameHead-8:], p.disk+p.run)
	h.opt.Transport.Send(p.name, p.out)
	if p.out, p.sent, p.urgent = p.out[:0], true, false; cap(p.out) > KeptFrameBytes {
		p.out = nil
	}
}

// handleServerLost wakes the groups that a lost server belongs to. Those that it led elect a new
// leader.
func (h *Host) handleServerLost(p *peer) {
	for _, g := range slices.Clone(h.groups) {
		g.handleServerLost(p.name)
	}
}

// handleServerBack wakes the groups that a server is in, because it may lack something.
func (h *Host) handleServerBack(p *peer) {
	p.gone, p.silent = false, 0
	for _, g := range h.groups {
		if g.leads && g.hasServer(p.name) {
			g.wake()
		}
	}
}

// NoteGone records that a server cannot be reached: its connection is closed, and it accepts no new
// one. Without this call that is noticed after goneTicks.
func (h *Host) NoteGone(server string) {
	if server == h.opt.Server {
		return
	}
	if p := h.peer(server); !p.gone && h.err == nil {
		p.gone = true
		h.handleServerLost(p)
	}
}
