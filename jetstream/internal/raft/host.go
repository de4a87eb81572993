package raft

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// TickInterval is how often Tick is to be called.
const TickInterval = 100 * time.Millisecond

// QuiescedTicks is how many ticks a quiesced host may run at once. It is far enough below goneTicks for a
// heartbeat to be late by most of a second.
const QuiescedTicks = 3

// Intervals and timeouts, in ticks.
const (
	electionTicks  = 10 // without a leader, and up to twice that
	heartbeatTicks = 1
	goneTicks      = 15 // without a frame, until a server counts as gone
	quiesceTicks   = 20 // of idleness, until a group quiesces
	heardTicks     = 10 // between writes of the other servers' marks
)

// Options configure a Host. All are required.
type Options struct {
	Server    string // the name of this server
	Journal   *journal.Journal
	Transport Transport
	// Join returns a new state machine for a group that has added this server, or nil if the group must not be
	// here, or not yet.
	Join func(group string) StateMachine
	// Boot is a number that changes when the computer restarts and unsynced data is lost, 0 if unknown.
	Boot uint64
	// Unsynced is set if entries may be confirmed before they are synced, in a journal that allows it.
	Unsynced bool
	// PeersUpToDate reports whether the other servers support recovery (recovery.go) and read index requests
	// (readindex.go). Earlier versions do not.
	PeersUpToDate func() bool
}

// Host runs all groups of a server. See the package comment for how it is driven.
type Host struct {
	opt          Options
	self         mark // the current position of this server's journal
	runs         []run
	heard        []mark // of other disks
	heardChanged bool   // heard has changes that are not in the journal yet
	heardLog     *journal.Log
	bootLog      *journal.Log
	placeIsStale bool // groups have written something that self.place does not cover yet
	lostPower    bool // the power has failed since this server confirmed unsynced entries

	names        map[uint64]string // of servers, by disk; see NoteName
	namesChanged bool              // names has changes that the groups do not have yet

	groups  []*Group // by name
	awake   []*Group // those that are not quiesced
	dirty   []*Group // those with something to do
	peers   []*peer  // by name
	staged  *Batch   // collects the next batch
	writing *Batch   // the one being written
	ticks   int
	err     error
	// requests numbers the requests for parts of a snapshot. It starts at a random value, so that a late
	// response to an earlier run is not mistaken for a response to this one.
	requests uint64
}

// Batch is data that must be on disk before other servers hear of it.
type Batch struct {
	journal *journal.Batch
	groups  []*Group
	replies []reply
	// restarted are the groups whose logs this batch resets. They are reopened once it is written.
	restarted []*Group
	installs  []func() // snapshot parts to install once it is written
}

// reply is a group's message that may be sent only after a batch is written.
type reply struct {
	group   *Group
	message *pb.Message
}

// Write makes the batch durable. It may run on another goroutine. After store.ErrFull it
// can be tried again.
func (b *Batch) Write() error { return b.journal.Write() }

// quickBytes is the size up to which a batch counts as quick to write.
const quickBytes = 256 << 10

// IsQuick reports whether Write has little to write and does not wait for the disk. Any other batch is for
// another goroutine: no group sends or answers heartbeats while the host's own is busy.
func (b *Batch) IsQuick() bool { return !b.journal.WaitsForDisk() && b.journal.Bytes() <= quickBytes }

// Open opens the groups' host on a journal, and writes a record that distinguishes this run of the
// server from others. The groups in the journal are opened by Restart.
func Open(opt Options) (*Host, error) {
	h := &Host{opt: opt, staged: &Batch{}, names: make(map[uint64]string), requests: random() >> 32}
	if err := h.startRun(); err != nil {
		return nil, fmt.Errorf("open groups: %w", err)
	}
	return h, nil
}

func (h *Host) startRun() error {
	j := h.opt.Journal
	own, err := j.Create(diskLog)
	if err != nil {
		return err
	}
	if h.heardLog, err = j.Create(heardLog); err != nil {
		return err
	}
	if err = h.beginRecovery(); err != nil {
		return err
	}
	h.self.disk = random()
	if state := own.State(); len(state) > 0 {
		err = h.readIdentity(state)
	}
	if err := errors.Join(err, h.readHeard(h.heardLog.State())); err != nil {
		return err
	}
	h.self.run, h.self.place = random(), j.Place()
	h.runs = append(h.runs, run{h.self.run, h.self.place})
	h.runs = h.runs[max(0, len(h.runs)-maxRuns):]
	if err := own.Compact(0, h.identity()); err != nil {
		return err
	}
	b := j.Take()
	if err := b.Write(); err != nil {
		return err
	}
	j.Finish(b)
	return nil
}

// random returns a random number that is never 0, for use as an identity.
func random() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// Err returns why the host has ended, nil while it has not.
func (h *Host) Err() error { return h.err }

// fail ends all groups on this server.
func (h *Host) fail(err error) {
	if h.err != nil {
		return
	}
	h.err = err
	for _, g := range slices.Clone(h.groups) {
		g.end(err)
	}
}

// Group returns a group by its name, nil if it is not open here.
func (h *Host) Group(name string) *Group {
	if i, ok := h.findGroup(name); ok {
		return h.groups[i]
	}
	return nil
}

func (h *Host) findGroup(name string) (int, bool) {
	return slices.BinarySearchFunc(h.groups, name, func(g *Group, name string) int {
		switch {
		case g.name < name:
			return -1
		case g.name > name:
			return 1
		}
		return 0
	})
}

// Saved returns the names of the groups in the journal, sorted: those to restart.
func (h *Host) Saved() []string {
	names := slices.DeleteFunc(h.opt.Journal.Names(), func(name string) bool {
		if !validName(name) {
			return true
		}
		s, err := parseSaved(h.opt.Journal.Log(name).State())
		return err == nil && s.removed
	})
	slices.Sort(names)
	return names
}

// ErrClosed is why a group ends on a server that closes it.
var ErrClosed = errors.New("group was closed on this server")

// Close ends a group on this server, which stays a member. Restart opens it again.
func (h *Host) Close(name string) {
	if g := h.Group(name); g != nil {
		g.end(ErrClosed)
	}
}

// Forget removes a group that was deleted on all servers from the journal. From then on Options.Join must
// refuse it.
func (h *Host) Forget(name string) {
	if g := h.Group(name); g != nil {
		g.end(ErrRemoved)
	}
	if validName(name) {
		h.opt.Journal.Remove(name)
	}
}

// Tick advances the clock of all groups by a tenth of a second.
func (h *Host) Tick() {
	if h.err != nil {
		return
	}
	h.ticks++
	if h.namesChanged {
		h.renameMembers()
	}
	if h.ticks%heardTicks == 0 {
		h.writeHeard()
		h.opt.Journal.Sync()
	}
	for _, p := range h.peers {
		if p.silent++; p.silent == goneTicks && !p.gone {
			p.gone = true
			h.handleServerLost(p)
		}
		if !p.sent && len(p.out) == 0 {
			h.beginFrame(p) // a heartbeat
		}
		p.sent, p.urgent = false, true
	}
	for _, g := range slices.Clone(h.awake) {
		g.tick()
	}
	h.startCatchUps()
}

// Quiesced reports whether there are groups, and all of them are quiesced. Until one wakes, the owner may run
// QuiescedTicks ticks at once: the other servers then get one heartbeat for all of them.
func (h *Host) Quiesced() bool { return len(h.awake) == 0 && len(h.groups) > 0 }

// Receive handles a frame from another server, and keeps the slice. Malformed input is dropped with
// an error.
func (h *Host) Receive(from string, frame []byte) error {
	if h.err != nil {
		return nil
	}
	if from == "" || from == h.opt.Server || len(from) > maxServerBytes || len(frame) < frameHead || len(frame) > maxFrameBytes || frame[0] != frameVersion {
		return fmt.Errorf("frame of %d bytes from %q: %w", len(frame), from, errFrame)
	}
	v := store.Varints{Rest: frame[1:]}
	now := readMark(&v)
	to := binary.LittleEndian.Uint64(v.Bytes(8))
	p := h.peer(from)
	accepted := h.acceptRun(p, now)
	if accepted {
		h.heardFrom(p, now)
		accepted = to == h.self.disk+h.self.run
	}
	for len(v.Rest) > 0 && h.err == nil {
		x, err := readPart(&v)
		if err != nil {
			return fmt.Errorf("frame from %s: %w", from, err)
		}
		switch {
		case x.kind == partHeard:
			if !h.hasMark(x.mark) {
				h.fail(ErrSetBack)
				return nil
			}
			h.send(p, &part{kind: partConfirmed, mark: x.mark})
		case x.kind == partConfirmed:
			h.confirmRun(p, now, x.mark)
		case accepted:
			h.dispatch(p, &x)
		}
	}
	return nil
}

// heardFrom records that a frame has come from a server.
func (h *Host) heardFrom(p *peer, now mark) {
	p.silent = 0
	if p.run != now.run {
		p.run, p.out = now.run, nil // the pending frame was for the previous run
	}
	before := p.disk
	if p.disk = now.disk; before != 0 && before != now.disk {
		h.handleServerLost(p) // it never fell silent, but its members are gone with its journal
	}
	if before != now.disk {
		h.noteRename(p)
	}
	if p.gone || before != now.disk {
		h.handleServerBack(p)
	}
}

// dispatch passes a part to its group.
func (h *Host) dispatch(p *peer, x *part) {
	g := h.Group(x.group)
	if g == nil {
		g = h.joinGroup(x)
	}
	switch {
	case g == nil || g.err != nil:
	case g.id == x.to:
		g.receivePart(p, x)
	case x.kind == partAlive && x.to == x.from: // see AskIfRemoved
		if x.from <= g.members.highestID && g.members.find(x.from) == nil {
			g.rejectFormerMember(p, x.from)
		}
	case g.id < x.to: // this server was added again under a new ID: announce the old one, to be told that it is removed
		h.send(p, &part{kind: partAlive, group: g.name, to: x.from, from: g.id})
	case x.from < g.members.rescued && g.members.find(x.from) == nil:
		g.rejectFormerMember(p, x.from) // the sender knows this member by an older ID
	}
}

// Work processes what the earlier calls have queued, and returns the batch that must be written
// next, or nil if there is none or one is being written.
func (h *Host) Work() *Batch {
	for len(h.dirty) > 0 {
		g := h.dirty[0]
		h.dirty = h.dirty[1:]
		g.dirty = false
		if g.processReady(); g.leads && g.isGrowing() {
			g.changeNextMember() // without waiting for a tick: a client may be waiting for a new stream
		}
	}
	for _, p := range h.peers {
		if p.urgent {
			h.sendFrame(p)
		}
	}
	if h.writing != nil || h.err != nil {
		return nil
	}
	b := h.staged
	if b.journal = h.opt.Journal.Take(); b.journal == nil {
		return nil
	}
	h.staged, h.writing = &Batch{}, b
	return b
}

// Written records the result of writing a batch. An error ends all groups.
func (h *Host) Written(b *Batch, err error) {
	h.writing = nil
	for _, g := range b.restarted {
		if errors.Is(g.err, errRescuing) {
			g.err = nil
		}
	}
	if err != nil {
		h.fail(fmt.Errorf("write the groups' journal: %w", err))
		return
	}
	h.opt.Journal.Finish(b.journal)
	h.placeIsStale = h.placeIsStale || len(b.groups) > 0
	if h.placeIsStale && b.journal.WaitsForDisk() { // writing only the marks of other servers is no progress worth announcing
		h.self.place, h.placeIsStale = h.opt.Journal.Place(), false
	}
	for _, g := range b.groups {
		if g.writes == b {
			g.writes = nil
		}
	}
	for _, r := range b.replies {
		r.group.passReply(r.message)
	}
	for _, g := range b.restarted {
		if g.err == nil {
			g.restartAsRescued()
		}
	}
	for _, install := range b.installs {
		install()
	}
}
