package raft

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// TickInterval is how often Tick is to be called.
const TickInterval = 100 * time.Millisecond

// QuiescedTicks is how many calls of Tick the host's owner may postpone while all groups are quiesced. The owner then
// makes those calls together. The value is far below unreachableTicks: even if the heartbeat is almost another second
// late, other servers still consider this server reachable.
const QuiescedTicks = 3

// Intervals and timeouts, in ticks.
const (
	electionTicks      = 10 // the timeout of an election, which is randomized up to twice this value
	heartbeatTicks     = 1
	unreachableTicks   = 15 // how long a server may be silent before it counts as unreachable
	quiesceTicks       = 20 // how long a group must be idle before it quiesces
	savePositionsTicks = 10 // how often the journal positions of other servers are persisted
)

// Options configure a Host. All are required unless their comment says otherwise.
type Options struct {
	Server    string // the name of this server
	Journal   *journal.Journal
	Transport Transport
	// Join returns a new state machine for a group that has added this server as a member. It returns nil if this
	// server must not join the group, or not yet.
	Join func(group string) StateMachine
	// KeepsLog reports whether every server keeps its log of a group for as long as the group exists. A member
	// without a log has then never taken part, and may vote; see Group.addUnreachableVoter. It may be nil.
	KeepsLog func(group string) bool
	// Boot identifies the current boot of the operating system, or is 0 if that is unknown. A change of Boot means
	// that unsynced data may have been lost.
	Boot uint64
	// Unsynced allows entries to be acknowledged before they are synced. It requires journal.Options.Unsynced.
	Unsynced bool
	// OnServerSilent is called when another server becomes unreachable because nothing arrives from it. It may be nil.
	OnServerSilent func(server string)
	// StartSync is called once a second while the journal has unsynced records. It must have another goroutine call
	// Journal.Sync, so that no entry waits for the disk. If it is nil, Tick syncs the journal itself.
	StartSync func()
}

// Host runs all groups of a server. See the package comment for how it is driven.
type Host struct {
	opt                  Options
	splitLimits          splitLimits
	pacer                Pacer             // opt.Transport, or nil if that is no Pacer
	self                 journalPosition   // the current position of this server's journal
	runs                 []serverRun       // this server's most recent runs, oldest first
	peerPositions        []journalPosition // the last known journal positions of other servers, one per disk
	peerPositionsChanged bool              // peerPositions has changes that are not in the journal yet
	peerPositionsLog     *journal.Log      // stores peerPositions
	bootLog              *journal.Log      // stores Options.Boot while the journal may have unsynced entries
	lastGroupSeq         uint64            // the journal's WrittenSeq after the last batch with records of groups
	mayHaveLostPower     bool              // the power may have failed after this server acknowledged unsynced entries

	namesByDisk  map[uint64]string // server names by disk ID; see SetServerNameForDisk
	namesChanged bool              // the groups have yet to apply a change of server names

	refusedJoins map[string]refusedJoin // by group name; see RetryJoin

	groups            []*Group // sorted by name
	groupsByName      map[string]*Group
	awake             []*Group // the groups that are not quiesced
	dirty             []*Group // the groups with pending work
	peers             []*peer  // sorted by name
	nextBatch         *Batch   // the next batch, which is still being filled
	batchBeingWritten *Batch   // the batch that is being written, or nil
	ticks             int      // the number of ticks since Open
	err               error
	// lastSnapshotRequestID is the counter that numbers snapshot requests. It starts at a random value, so that a late
	// response to a request from before a restart is not mistaken for the response to a new request.
	lastSnapshotRequestID uint64
	lastFragmentedID      uint64 // numbers the messages that are sent in fragments

	// The emptied slices of the last finished batch, for reuse.
	spareGroups  []*Group
	spareReplies []deferredReply
}

// Batch is a set of journal writes, together with the messages that may be sent only after those writes are on disk.
type Batch struct {
	journal *journal.Batch
	groups  []*Group        // the groups that have data in the batch
	replies []deferredReply // the messages to send once the batch is written
	// groupsToReopen lists the groups whose logs this batch resets. They are reopened once the batch is written.
	groupsToReopen []*Group
	afterWrite     []func() // called once the batch is written
}

// deferredReply is a group's message that may be sent only after a batch is written.
type deferredReply struct {
	group   *Group
	message *pb.Message
}

// Write makes the batch durable. It may run on another goroutine. After store.ErrFull it
// can be tried again.
func (b *Batch) Write() error { return b.journal.Write() }

// maxQuickBatchBytes is the size up to which a batch counts as quick to write.
const maxQuickBatchBytes = 256 << 10

// CanWriteInline reports whether the batch is small and waits for no sync. Write any other batch on a separate
// goroutine, so that it delays no frame from another server.
func (b *Batch) CanWriteInline() bool {
	return b.journal.IsQuick() && b.journal.MaxEncodedSize() <= maxQuickBatchBytes
}

// Open creates a Host on a journal. It does not open the groups in the journal; call RestartGroup for each. Open also
// records a new random ID for this run of the server, which lasts from startup to exit.
func Open(opt Options) (*Host, error) {
	h := &Host{opt: opt, splitLimits: defaultSplitLimits, nextBatch: &Batch{}, namesByDisk: make(map[uint64]string), lastSnapshotRequestID: randomID() >> 32}
	h.groupsByName = make(map[string]*Group)
	if opt.KeepsLog == nil {
		h.opt.KeepsLog = func(string) bool { return false }
	}
	h.pacer, _ = opt.Transport.(Pacer)
	if err := h.recordStartupInJournal(); err != nil {
		return nil, fmt.Errorf("open groups: %w", err)
	}
	return h, nil
}

func (h *Host) recordStartupInJournal() error {
	j := h.opt.Journal
	own, err := j.Create(diskLogName)
	if err != nil {
		return err
	}
	h.peerPositionsLog, err = j.Create(peerPositionsLogName)
	if err != nil {
		return err
	}
	err = h.beginRecovery()
	if err != nil {
		return err
	}
	h.self.disk = randomID()
	if state := own.State(); len(state) > 0 {
		err = h.readIdentity(state)
	}
	if err := errors.Join(err, h.readPeerPositions(h.peerPositionsLog.State())); err != nil {
		return err
	}
	h.self.run, h.self.seq = randomID(), j.SyncedSeq()
	h.runs = recent.Append(h.runs, serverRun{h.self.run, h.self.seq}, maxRuns)
	if err := own.Compact(0, h.encodeIdentity()); err != nil {
		return err
	}
	b := j.TakeBatch()
	if err := b.Write(); err != nil {
		return err
	}
	j.FinishBatch(b)
	return nil
}

// randomID returns a random, nonzero number for use as an ID.
func randomID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:]) | 1
}

// Err returns the error that stopped the host, or nil if it is still running.
func (h *Host) Err() error { return h.err }

// failAllGroups ends all groups on this server.
func (h *Host) failAllGroups(err error) {
	if h.err != nil {
		return
	}
	h.err = err
	for _, g := range slices.Clone(h.groups) {
		g.stopLocally(err)
	}
}

// Group returns the named group, or nil if it is not open on this server.
func (h *Host) Group(name string) *Group {
	return h.groupsByName[name]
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

// SavedGroups returns the sorted names of the groups that can be restarted from the journal. It omits groups from which
// this server was removed.
func (h *Host) SavedGroups() []string {
	names := slices.DeleteFunc(h.opt.Journal.LogNames(), func(name string) bool { return !h.HasSavedGroup(name) })
	slices.Sort(names)
	return names
}

// HasSavedGroup reports whether SavedGroups includes the named group.
func (h *Host) HasSavedGroup(name string) bool {
	return validGroupName(name) && h.opt.Journal.Log(name) != nil && !h.WasRemovedFrom(name)
}

// WasRemovedFrom reports whether the journal records that this server was removed from the named group.
func (h *Host) WasRemovedFrom(name string) bool {
	l := h.opt.Journal.Log(name)
	if l == nil {
		return false
	}
	s, err := parsePersistentState(l.State())
	return err == nil && s.removed
}

// ErrClosed is the error with which a group ends when Host.CloseGroup is called.
var ErrClosed = errors.New("group was closed on this server")

// CloseGroup stops a group on this server without giving up the server's membership. RestartGroup opens the group
// again.
func (h *Host) CloseGroup(name string) {
	if g := h.Group(name); g != nil {
		g.stopLocally(ErrClosed)
	}
}

// RemoveGroupLog removes a group's log from the journal, after the group was deleted on all servers. From then on
// Options.Join must refuse the group.
func (h *Host) RemoveGroupLog(name string) {
	if g := h.Group(name); g != nil {
		g.stopLocally(ErrRemoved)
	}
	if validGroupName(name) {
		h.opt.Journal.Remove(name)
	}
}

// Tick advances the clock of all groups by a tenth of a second.
func (h *Host) Tick() {
	if h.err != nil {
		return
	}
	h.ticks++
	h.expireRefusedJoins()
	if h.namesChanged {
		h.renameMembers()
	}
	switch h.ticks % savePositionsTicks {
	case 0:
		h.writePeerPositions()
	case 1: // the positions are written by now
		h.syncJournal()
	}
	h.advanceOwnPosition()
	for _, p := range h.peers {
		p.silentTicks++
		if p.silentTicks == unreachableTicks && !p.unreachable {
			h.handleServerSilent(p)
		}
		h.tickBacklogs(p)
		if !p.sentThisTick && len(p.outFrame) == 0 {
			p.outFrame = bufpool.Trim(p.outFrame)
			// An empty frame serves as a heartbeat between servers.
			h.beginFrame(p)
		}
		p.sentThisTick, p.mustFlush = false, true
	}
	for _, g := range slices.Clone(h.awake) {
		g.tick()
	}
	h.startCatchUps()
}

// syncJournal begins to sync the records that have been written without a sync.
func (h *Host) syncJournal() {
	j := h.opt.Journal
	if j.SyncedSeq() >= j.WrittenSeq() {
		return
	}
	if h.opt.StartSync != nil {
		h.opt.StartSync()
	} else {
		_ = j.Sync() // a lasting error also fails the next write
	}
}

// advanceOwnPosition advances the journal position that this server reports to others. It counts only synced records of
// groups. If it counted those of peerPositions, idle servers would keep each other writing.
func (h *Host) advanceOwnPosition() {
	h.self.seq = max(h.self.seq, min(h.opt.Journal.SyncedSeq(), h.lastGroupSeq))
}

// ContactNewMembers makes new groups send their heartbeats now instead of on the next tick, so that members join
// sooner. A joining server ignores the leader's messages until it has created its replica, and the leader resends them
// only after a heartbeat.
func (h *Host) ContactNewMembers() {
	if h.err != nil {
		return
	}
	for _, p := range h.peers {
		h.sendFrameSoon(p)
	}
	for _, g := range h.awake {
		if g.err != nil || !g.leads || !g.isAddingMembers() {
			continue
		}
		// An extra tick cannot cause an election, or the loss of a quorum, while the leader is the only voter.
		if g.members.countVoters() == 1 && !g.members.isJoint() {
			g.node.Tick()
			g.queueForProcessing()
		}
	}
}

// Quiesced reports whether the host has groups and all of them are quiesced. Until a group wakes, the host's owner may
// sleep for QuiescedTicks intervals and then call Tick that many times. The other servers get only one heartbeat for
// all of those ticks.
func (h *Host) Quiesced() bool { return len(h.awake) == 0 && len(h.groups) > 0 }

// Receive handles a frame (a bundle of messages) from another server, and takes ownership of the slice. If the frame is
// malformed, Receive drops the malformed input and returns an error.
func (h *Host) Receive(from string, frame []byte) error {
	return h.ReceiveDecoded(from, DecodeFrame(frame))
}

// ReceiveDecoded is like Receive, for the result of DecodeFrame.
func (h *Host) ReceiveDecoded(from string, f DecodedFrame) error {
	if h.err != nil {
		return nil
	}
	validSender := from != "" && from != h.opt.Server && len(from) <= maxServerNameBytes
	if !validSender || !f.hasValidHeader {
		return fmt.Errorf("frame from %q: %w", from, errMalformedFrame)
	}
	now := f.sender
	p := h.peer(from)
	accepted := h.checkPeerDiskNotReverted(p, now)
	if accepted {
		h.markPeerAlive(p, now)
		accepted = f.to == h.self.disk+h.self.run
	}
	for i := 0; accepted && i < len(f.messages) && h.err == nil; i++ {
		m := f.messages[i].message
		h.dispatch(p, &framePart{kind: partMessage, group: f.messages[i].group, to: m.GetTo(), from: m.GetFrom(), message: m})
	}
	v := store.Varints{Rest: f.rest}
	for len(v.Rest) > 0 && h.err == nil {
		x, err := readPart(&v)
		if err != nil {
			return fmt.Errorf("frame from %s: %w", from, err)
		}
		switch {
		case x.kind == partVerifyPosition:
			if !h.journalContainsPosition(x.positionToVerify) {
				h.failAllGroups(ErrJournalReverted)
				return nil
			}
			h.send(p, &framePart{kind: partPositionVerified, positionToVerify: x.positionToVerify})
		case x.kind == partPositionVerified:
			h.acceptRestartedPeer(p, now, x.positionToVerify)
		case accepted && x.kind == partFragment:
			if err := h.receiveFragment(p, &x); err != nil {
				return fmt.Errorf("fragments from %s: %w", from, err)
			}
		case accepted:
			h.dispatch(p, &x)
		}
	}
	return nil
}

// markPeerAlive records that p has just been heard from. The now argument is the journal position that p reported.
func (h *Host) markPeerAlive(p *peer, now journalPosition) {
	p.silentTicks = 0
	if p.run != now.run {
		// The server has restarted. Drop the unsent messages, which were meant for its previous process.
		p.run = now.run
		p.outFrame = nil
		p.outFrameHasBulk = false
		p.inFragments = inFragments{}
		p.dropBacklogs()
	}
	before := p.disk
	p.disk = now.disk
	if before != 0 && before != now.disk {
		// The server has a new journal, so the members that its old disk held are gone. Treat it as lost, even though
		// it never timed out.
		h.handleServerLost(p)
	}
	if before != now.disk {
		h.applyRename(p)
	}
	if p.unreachable || before != now.disk {
		h.handleServerReachable(p)
	}
}

// dispatch passes a received message to the group that it is addressed to.
func (h *Host) dispatch(p *peer, x *framePart) {
	g := h.Group(x.group)
	if g == nil {
		g = h.joinGroup(p, x)
	}
	if g == nil || g.err != nil {
		return
	}
	switch {
	case g.id == x.to:
		g.receiveFramePart(p, x)
	case x.kind == partCheckMembership && x.to == x.from: // a request sent by AskIfRemoved
		if x.from <= g.members.highestID && g.members.find(x.from) == nil {
			g.rejectFormerMember(p, x.from)
		}
	// The message is addressed to a higher member ID than the local member has. So the group must have removed the
	// local member without its knowledge, and added this server again. Ask the sender whether the local ID is still a
	// member; its response reports the removal.
	case g.id < x.to:
		h.send(p, &framePart{kind: partCheckMembership, group: g.name, to: x.from, from: g.id})
	case x.from < g.members.rescuedID && g.members.find(x.from) == nil:
		// A rescue (see Host.Rescue) has dropped the sender from the group. The sender does not know that yet, and
		// still uses this member's old ID.
		g.rejectFormerMember(p, x.from)
	}
}

// ProcessReadyGroups processes what earlier calls have queued: it applies committed entries and sends messages. It
// returns the next batch to write. It returns nil if there is nothing to write, or if another batch is still being
// written.
func (h *Host) ProcessReadyGroups() *Batch {
	for i := 0; i < len(h.dirty); i++ { // processing a group may queue more
		g := h.dirty[i]
		g.dirty = false
		g.processReady()
		if g.leads && g.isAddingMembers() {
			// Add members without waiting for a tick, because a client may be waiting for a new stream.
			g.advanceMembership()
		}
	}
	clear(h.dirty)
	h.dirty = h.dirty[:0]
	for _, p := range h.peers {
		h.drainBacklogs(p)
		if p.mustFlush {
			h.sendFrame(p)
		}
	}
	if h.batchBeingWritten != nil || h.err != nil {
		return nil
	}
	b := h.nextBatch
	b.journal = h.opt.Journal.TakeBatch()
	if b.journal == nil {
		return nil
	}
	h.nextBatch, h.batchBeingWritten = &Batch{groups: h.spareGroups, replies: h.spareReplies}, b
	h.spareGroups, h.spareReplies = nil, nil
	return b
}

// FinishWrite records the result of writing a batch. An error ends all groups.
func (h *Host) FinishWrite(b *Batch, err error) {
	h.batchBeingWritten = nil
	for _, g := range b.groupsToReopen {
		if errors.Is(g.err, errRescuing) {
			g.err = nil
		}
	}
	if err != nil {
		h.failAllGroups(fmt.Errorf("write the groups' journal: %w: repair the disk, and restart this server", err))
		return
	}
	h.opt.Journal.FinishBatch(b.journal)
	if len(b.groups) > 0 {
		h.lastGroupSeq = h.opt.Journal.WrittenSeq()
	}
	h.advanceOwnPosition()
	for _, g := range b.groups {
		if g.pendingBatch == b {
			g.pendingBatch = nil
		}
	}
	for _, r := range b.replies {
		r.group.deliverDeferredReply(r.message)
	}
	for _, g := range b.groupsToReopen {
		if g.err == nil {
			g.reopenAfterReset()
		}
	}
	for _, f := range b.afterWrite {
		f()
	}
	clear(b.groups)
	clear(b.replies)
	h.spareGroups, h.spareReplies = b.groups[:0], b.replies[:0]
}
