package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Options configure a Node. Fields are required unless their comment says otherwise.
type Options struct {
	// Broker provides publishers and goroutines.
	Broker *core.Broker
	// Server is the name of this server, System the name of the system account.
	Server, System string
	// ClusterSize is how many JetStream servers the system should have. If it is 0, the node calls CountServers
	// instead. CountServers is called repeatedly until there is a meta group, since its result may become more
	// accurate.
	ClusterSize  int
	CountServers func() int
	// Store gives the node's directory and the encryption keys; the node sets the other file.Options itself.
	Store file.Options
	// Unsynced is set if replicated streams may acknowledge messages before they are synced.
	Unsynced bool
	// IsLoading reports whether the server is still opening its streams. It may have no routes yet, so that time does
	// not count as time without a meta leader. It may be nil.
	IsLoading func() bool
	// Place returns this server's resources and tags. Other servers use them to decide whether to place streams here.
	Place func() PlacementInfo
	// Send delivers a message to Node.Receive on the named server, as part of the batch of p, and must not retain the
	// slice. Broadcast delivers a message to Node.HandleAnnouncement on all other servers. Neither may block.
	Send      func(p *core.Publisher, server string, message []byte)
	Broadcast func(message []byte)
	// OnCommitted is called for each stream that was added, changed or deleted. It runs on the groups'
	// goroutine and must not block.
	OnCommitted func(k meta.Key, rec *meta.Record)
	// Assignments has the changes that were passed to OnCommitted. Only Node.Raftz needs it.
	Assignments *meta.Assignments
	// OnLeftMeta is called on the groups' goroutine when this server leaves its meta group. The assignments that
	// were reported so far are then no longer valid. It may be nil.
	OnLeftMeta func()
	// OnBecameLeader is called on the groups' goroutine when this server becomes the meta leader. It may be nil.
	OnBecameLeader func(*State)
	// OnServerSilent is called on the groups' goroutine when another server has stopped responding, although its
	// connections may be open. It must not block, and may be nil.
	OnServerSilent func(server string)
	// Join is called when a stream's group has added this server as a member. It returns a new state machine for the
	// group, or nil to refuse to join. The field may be nil if there are no replicated streams.
	Join func(group string) raft.StateMachine
	// OnDiskReverted is called when this server's disk turns out to be outdated, for example because it was restored
	// from a backup. The node must then be closed and reopened, and rejoins as a new member. OnDiskReverted must not
	// wait for the node to close.
	OnDiskReverted func()
	Log            core.Logger
}

// Node is this server as a member of a JetStream cluster: it runs the meta group and the Raft groups of
// streams. Any goroutine may call its methods.
type Node struct {
	opt              Options
	journal          *journal.Journal
	driver           *raftDriver
	openedAt         time.Time
	startedWithMeta  bool // whether Open found a meta group that is in use; immutable afterwards
	state            atomic.Pointer[State]
	transferDisabled atomic.Bool   // see DisableLeadershipTransfer
	changed          wake.Signal   // notified when state, transferDisabled or metaApplied has changed
	metaApplied      atomic.Uint64 // the index of the last committed entry that the meta state machine contains

	// Owned by the groups' goroutine.
	self               Peer
	otherServers       peers
	refusedServers     peers             // the servers that are too old to be members; see admitServer
	meta               *metaStateMachine // nil without a meta group
	group              *raft.Group       // the meta group; nil until this server has one
	ticks              int               // Raft ticks since the node was opened
	isNewSecond        bool              // set while maintainMetaAndAnnounce runs on a full second; the counters below advance only then
	leaderlessSeconds  int               // seconds without a meta leader
	joinWaitSeconds    int               // seconds that this server has waited to join a meta group that has no leader
	secondsSinceSync   int               // seconds since the meta store was synced
	sizeMismatchLogged map[string]bool   // servers that were already logged for having a different cluster_size
	pendingChanges     []*pendingMetaChange
	stateIsStale       bool // the published State is outdated and must be rebuilt
	closingOldMeta     bool // the store of a meta group that this server has left is still open

	betterConnectedSince map[string]time.Time // by server; see reach.go

	memberships Memberships // the committed membership records
}

// State is an immutable snapshot of this server's view of the meta group.
type State struct {
	// Leader is the meta leader, "" if none is known.
	Leader string
	// Leads is set if this server is the leader.
	Leads bool
	// Usable is set once the meta group is in use: a majority of all servers has joined it, so it accepts changes.
	Usable bool
	// CaughtUp is set once this server has applied all committed entries of the meta group.
	CaughtUp bool
	// Members lists the members of the meta group, sorted by name.
	Members []string
	// Present lists the JetStream servers that are online: first the other servers, sorted by name, and then this
	// server.
	Present []Peer
	// BetterConnected lists the servers that reach all the servers that this one does, and more. They should lead in
	// its place.
	BetterConnected []string
	// Memberships has a record for each server that is or was a member of the meta group.
	Memberships Memberships
	// Removed is set if an operator has removed this server from the meta group.
	Removed bool
	// NameConflict is an error if this server has been renamed to the name of another member, which joined while this
	// server was offline. Otherwise it is nil.
	NameConflict error
	// AllReadMarks is set if all members, and all servers that are online, are known to read store.Marks.
	AllReadMarks bool
	// JournalFailure is the error that has stopped all groups of this server until it restarts, or nil.
	JournalFailure error
}

// IsCurrent reports whether the meta group has a leader, and this server has caught up with it.
func (s *State) IsCurrent() bool { return s.Usable && s.Leader != "" && s.CaughtUp }

// ErrNoLeader means that the meta group has no leader, or that this server is not the leader.
var ErrNoLeader = errors.New("this server is not the meta leader")

// syncIntervalSeconds is how often the meta store is synced, so that the Raft log can be compacted.
const syncIntervalSeconds = 30

// leaderlessTimeoutSeconds is how many seconds a meta group may be without a leader before the server considers
// abandoning it.
const leaderlessTimeoutSeconds = 10

// Open opens the node from its directory, or creates one that has no meta group yet.
func Open(opt Options) (*Node, error) {
	node := &Node{
		opt: opt, openedAt: time.Now(), otherServers: make(peers), refusedServers: make(peers), sizeMismatchLogged: make(map[string]bool),
		self: Peer{
			Server: opt.Server, ClusterSize: max(opt.ClusterSize, 1), ProtocolLevel: protocolLevel,
		},
	}
	node.updateExpectedServers()
	node.state.Store(&State{})
	if err := node.openJournal(); err != nil {
		return nil, fmt.Errorf("open the meta store: %w", err)
	}
	for _, name := range node.driver.host.SavedGroups() {
		if !isMetaGroup(name) {
			continue
		}
		if err := node.restartMeta(name); err != nil {
			return nil, fmt.Errorf("open the meta store: %w", errors.Join(err, node.journal.Close()))
		}
	}
	if err := node.checkOwnNameConflict(node.hasAssignedStreams(opt.Server)); err != nil {
		return nil, errors.Join(err, node.meta.Close(), node.journal.Close())
	}
	alone := node.meta == nil && node.self.ClusterSize == 1
	node.driver.start()
	// A single server need not wait for announcements from others, so bootstrap the meta group right away.
	if alone {
		return node, node.driver.call(node.maintainMetaAndAnnounce)
	}
	return node, nil
}

// restartMeta reopens the meta group from disk. If the meta store is damaged, it is quarantined together with the
// journal. The other servers have the same data, and add this server again as a new member.
func (node *Node) restartMeta(name string) error {
	sm, err := node.openMeta(name)
	if errors.Is(err, store.ErrLost) {
		node.opt.Log.Errorf("JetStream cluster: %v", err)
		to, err := journal.Quarantine(node.opt.Store.FS, path.Join(node.opt.Store.Dir, name))
		if err != nil {
			return err
		}
		node.opt.Log.Errorf("JetStream cluster: the damaged meta store is quarantined as %s, and is restored from the other servers", to)
		return errors.Join(node.journal.Close(), node.markJournalOutdated(), node.openJournal())
	}
	if err == nil {
		node.group, err = node.driver.host.RestartGroup(name, sm)
	}
	if err != nil {
		return err
	}
	node.self.MetaUsable = node.wasMetaUsable(name)
	node.meta = sm
	node.self.MetaGroup = name
	node.startedWithMeta = node.self.MetaUsable
	return nil
}

// updateExpectedServers updates the expected number of servers, unless Options.ClusterSize sets it.
func (node *Node) updateExpectedServers() {
	if node.opt.ClusterSize > 0 || node.opt.CountServers == nil {
		return
	}
	node.self.SizeIsCounted, node.self.ClusterSize = true, max(node.opt.CountServers(), 1)
	for _, o := range node.otherServers.present(time.Now()) {
		if o.SizeIsCounted {
			// Use the highest count, because a server that expects more servers knows of some that the others do not.
			node.self.ClusterSize = max(node.self.ClusterSize, o.ClusterSize)
		}
	}
}

// wasMetaUsable reports whether the named meta group was in use before this server restarted. Such a group remains in
// use even if fewer than a majority of the servers are present.
func (node *Node) wasMetaUsable(group string) bool {
	m, err := metafile.Read(node.opt.Store.FS, node.opt.Store.Dir, layout.MetaUsableFile)
	return err == nil && string(m.Data) == group
}

// HasMeta reports whether the node stored in dir has ever belonged to a meta group that was in use.
func HasMeta(fs vfs.FS, dir string) bool {
	_, err := metafile.Read(fs, dir, layout.MetaUsableFile)
	return err == nil
}

// HadMetaGroupAtStartup reports whether this server already belonged to a working meta group when the node was opened.
// If not, the server did not know at startup which streams exist.
func (node *Node) HadMetaGroupAtStartup() bool { return node.startedWithMeta }

// markMetaUsable records on disk that the meta group is in use.
func (node *Node) markMetaUsable() {
	name, o := node.self.MetaGroup, node.opt.Store
	node.driver.workers.Go("mark meta group usable", func() {
		if err := metafile.Write(o.FS, o.Dir, layout.MetaUsableFile, []byte(name)); err != nil {
			node.opt.Log.Warnf("JetStream cluster: %v", err)
		}
	})
}

// revertedFileName is the name of a marker file in the journal's directory. If the file exists, the journal is outdated
// and must be quarantined.
const revertedFileName = "set-back"

// markJournalOutdated records on disk that the journal is outdated, for example because it was restored from a backup.
// The journal is then quarantined when it is next opened.
func (node *Node) markJournalOutdated() error {
	o := node.opt.Store
	return metafile.Write(o.FS, path.Join(o.Dir, "journal"), revertedFileName, []byte(raft.ErrJournalReverted.Error()))
}

// handleOutdatedJournal marks the journal as outdated, and calls Options.OnDiskReverted so that the node is reopened
// with a new journal.
func (node *Node) handleOutdatedJournal() {
	if err := node.markJournalOutdated(); err != nil {
		node.opt.Log.Errorf("JetStream cluster: %v", err)
		return
	}
	node.opt.OnDiskReverted()
}

// openJournal opens the groups' journal. A damaged or outdated journal is quarantined and replaced by an empty one,
// with which this server rejoins its groups as a new member.
func (node *Node) openJournal() error {
	o := node.opt.Store
	o.Dir = path.Join(node.opt.Store.Dir, "journal")
	for quarantined := false; ; quarantined = true {
		var j *journal.Journal
		_, err := metafile.Read(o.FS, o.Dir, revertedFileName)
		if err == nil {
			err = raft.ErrJournalReverted
		} else if !vfs.IsShortage(err) {
			// There is no marker file, so open the journal. A read that failed for lack of resources, such as file
			// descriptors, does not get here, because it does not prove that the marker is absent.
			j, err = journal.Open(journal.Options{Store: o, Unsynced: node.opt.Unsynced})
		}
		if (errors.Is(err, journal.ErrDamaged) || errors.Is(err, raft.ErrJournalReverted)) && !quarantined {
			node.opt.Log.Errorf("JetStream cluster: %v", err)
			to, aerr := journal.Quarantine(o.FS, o.Dir)
			if aerr != nil {
				return aerr
			}
			node.opt.Log.Errorf("JetStream cluster: the journal is quarantined as %s, the other servers have what was in it", to)
			continue
		}
		if err != nil {
			return err
		}
		node.journal = j
		node.driver, err = newRaftDriver(raftDriverOptions{
			broker: node.opt.Broker,
			server: node.opt.Server, journal: j, boot: o.FS.Boot(), unsynced: node.opt.Unsynced,
			join: node.joinGroup, send: node.opt.Send, tick: node.tick, afterWork: node.publishState, logf: node.opt.Log.Warnf,
			onServerSilent: node.opt.OnServerSilent, onUnannouncedServer: node.announceSelf,
		})
		if err != nil {
			return errors.Join(err, j.Close())
		}
		if node.driver.host.MayHaveLostEntries() {
			node.opt.Log.Warnf("JetStream cluster: this server lost power, and may lack what was acknowledged last, " +
				"because sync_interval is set: its replicas have no vote until the other servers have brought them up to date")
		}
		return nil
	}
}

func (node *Node) openMeta(group string) (*metaStateMachine, error) {
	o := node.opt.Store
	o.Dir = path.Join(o.Dir, group)
	node.memberships = nil
	sm, err := meta.Open(meta.Options{Store: o, OnCommitted: node.handleCommittedRecord})
	if err != nil {
		return nil, err
	}
	node.setMetaApplied(sm.Applied())
	return &metaStateMachine{StateMachine: sm, node: node}, nil
}

// DisableLeadershipTransfer tells the node that the server is about to stop and can no longer reach other servers. The
// shutdown then does not wait for them to take over its leaderships.
func (node *Node) DisableLeadershipTransfer() {
	node.transferDisabled.Store(true)
	node.changed.Notify()
}

// IsLeadershipTransferDisabled reports whether DisableLeadershipTransfer was called.
func (node *Node) IsLeadershipTransferDisabled() bool { return node.transferDisabled.Load() }

// AwaitSuccessor waits until this server no longer leads the meta group, until the timeout, or until stop is closed. It
// gives up when no successor can come, such as when all other servers stop too. [C-29]
func (node *Node) AwaitSuccessor(timeout time.Duration, stop <-chan struct{}) {
	node.AwaitState(timeout, stop, func(st *State) bool {
		return !st.Leads || len(st.Members) <= 1 || !st.IsAnyOtherOnline(node.opt.Server) || node.IsLeadershipTransferDisabled()
	})
}

// Close stops the node. If it is the meta leader, it transfers leadership first.
func (node *Node) Close() error {
	_ = node.driver.call(func() {
		node.self.Leaving = true
		node.announceSelf()
		if node.group != nil && node.group.IsLeader() {
			// The error can be ignored: the transfer fails if there is no other member.
			_ = node.group.TransferLeadership("")
		}
	})
	node.AwaitSuccessor(time.Second, nil)
	node.driver.close()
	// Close the streams' groups. Otherwise a stream that this server leads would wait forever for the other replicas to
	// commit its entries.
	for _, name := range node.driver.host.SavedGroups() {
		if !isMetaGroup(name) {
			node.driver.host.CloseGroup(name)
		}
	}
	var err error
	if node.meta != nil {
		err = node.meta.Close()
	}
	return errors.Join(err, node.driver.host.RecordCleanShutdown(), node.journal.Close())
}

// Receive queues a message from another server, and takes ownership of the slice. By setting deferProcessing, the
// caller promises to process the queue soon by calling Work. That saves waking another goroutine.
func (node *Node) Receive(message []byte, deferProcessing bool) error {
	return node.driver.receive(message, deferProcessing)
}

// Work implements core.DeferredWorker. It processes the messages that Receive has queued.
func (node *Node) Work(p *core.Publisher) { node.driver.Work(p) }

// Notify implements core.DeferredWorker.
func (node *Node) Notify() { node.driver.Notify() }

// CallInBatch is like Call. If p is not nil, the Raft messages and journal writes that f causes wait until p.EndBatch.
func (node *Node) CallInBatch(p *core.Publisher, f func()) error {
	return node.driver.callInBatch(p, f)
}

// HandleAnnouncement handles another server's announcement.
func (node *Node) HandleAnnouncement(message []byte) error {
	peer := new(Peer)
	if err := json.Unmarshal(message, peer); err != nil {
		return fmt.Errorf("JetStream cluster: %w", err)
	}
	if peer.Server != "" && peer.Server != node.opt.Server && !node.driver.isEventQueueFull() {
		node.driver.events.Push(func() {
			if !node.admitServer(peer) {
				return
			}
			if node.otherServers.update(peer, time.Now()) {
				// The peer has just started or reconnected. Respond right away, so that it need not wait up to a
				// second for the next announcement.
				node.announceSelf()
			}
			if peer.MetaGroup == "" && node.State().Leads {
				// The peer is not healthy until it is a member, so add it now rather than on the next full second.
				node.updateDesiredMetaMembers()
				node.driver.host.ContactNewMembers()
			}
			node.stateIsStale = true
		})
	}
	return nil
}

// MarkUnreachable records that the connections to another server are closed. Each group led by that server starts an
// election immediately. If the server is still running, its next announcement marks it as online again within a second.
func (node *Node) MarkUnreachable(server string) {
	node.driver.events.Push(func() {
		delete(node.otherServers, server)
		delete(node.refusedServers, server)
		node.stateIsStale = true
		node.driver.host.MarkUnreachable(server)
	})
}

// NoteGatewayClosed starts an election in each group that is led by the server at the other end of a closed gateway
// connection. The server still counts as online, because another connection may reach it. If so, the followers that
// hear it refuse their votes.
func (node *Node) NoteGatewayClosed(server string) {
	node.driver.events.Push(func() {
		if node.otherServers[server] != nil {
			node.driver.host.MarkUnreachable(server)
		}
	})
}

// Call runs f on the groups' goroutine and waits for it. f must not block.
func (node *Node) Call(f func()) error { return node.driver.call(f) }

// Enqueue runs f on the groups' goroutine, without waiting for it.
func (node *Node) Enqueue(f func()) { node.driver.events.Push(f) }

// ScheduleWake schedules the given state machine to be woken when the groups finish their current round of work. Only
// the groups' goroutine may call it.
func (node *Node) ScheduleWake(l core.DeferredWorker) { node.driver.scheduleWake(l) }

// Host returns the raft.Host that runs this server's groups. Only the groups' goroutine may use it.
func (node *Node) Host() *raft.Host { return node.driver.host }

// State returns the current view of the meta group.
func (node *Node) State() *State { return node.state.Load() }

// AwaitState waits until isDone returns true for the current State, and reports whether it has. It gives up after the
// timeout, or when stop is closed. stop may be nil.
func (node *Node) AwaitState(timeout time.Duration, stop <-chan struct{}, isDone func(st *State) bool) bool {
	return node.changed.Await(timeout, stop, func() bool { return isDone(node.State()) })
}

// TransferLeadership transfers the leadership of the meta group to another server.
func (node *Node) TransferLeadership(server string) error {
	err := ErrNoLeader
	ended := node.driver.call(func() {
		if node.group != nil {
			err = node.group.TransferLeadership(server)
		}
	})
	return cmp.Or(ended, err)
}

// joinGroup returns the state machine for a group that has added this server, or nil if this server refuses to join.
func (node *Node) joinGroup(group string) raft.StateMachine {
	if !isMetaGroup(group) && node.opt.Join != nil {
		return node.opt.Join(group)
	}
	hasMeta := node.meta != nil || node.closingOldMeta
	if !isMetaGroup(group) || hasMeta || !mayJoinMetaGroup(&node.self, node.otherServers.present(time.Now()), group) {
		return nil
	}
	sm, err := node.openMeta(group)
	if err != nil {
		node.opt.Log.Errorf("JetStream cluster: %v", err)
		return nil
	}
	node.meta = sm
	node.self.MetaGroup = group
	node.self.BootstrapServer = ""
	node.leaderlessSeconds = 0
	return sm
}

// Announce tells the other servers at once that the result of Options.Place has changed.
func (node *Node) Announce() { node.driver.events.Push(node.announceSelf) }

// announceSelf broadcasts this server's announcement to the other servers.
func (node *Node) announceSelf() {
	node.self.Place, node.self.Leaderless = node.opt.Place(), node.group == nil || node.group.Leader() == ""
	node.self.Place.StoreFormat = marksFormat
	if node.self.Leaderless && len(node.listRefusedServers()) > 0 {
		// The refused servers may be the majority. They see this server as online, and must place no streams on it.
		node.self.Place.Draining = true
	}
	node.self.Clock = node.readClock()
	text, err := json.Marshal(&node.self)
	if err != nil {
		node.opt.Log.Errorf("JetStream cluster: %v", err)
		return
	}
	node.opt.Broadcast(text)
}

// journalFailure returns State.JournalFailure. A reverted journal is none, because the server replaces it by itself.
func (node *Node) journalFailure() error {
	err := node.driver.host.Err()
	if errors.Is(err, raft.ErrJournalReverted) {
		return nil
	}
	return err
}

// publishState rebuilds the State that other goroutines read, if something has changed.
func (node *Node) publishState() {
	if node.meta != nil && node.group == nil {
		node.group, node.stateIsStale = node.driver.host.Group(node.self.MetaGroup), true
	}
	old := node.State()
	caughtUp := node.group != nil && (old.CaughtUp || node.group.IsCurrent())
	sameLeader := node.group == nil || (node.group.Leader() == old.Leader && (node.group.IsLeader() && old.Usable) == old.Leads)
	failure := node.journalFailure()
	sameFailure := (failure == nil) == (old.JournalFailure == nil)
	if !node.stateIsStale && caughtUp == old.CaughtUp && sameLeader && sameFailure {
		return
	}
	node.stateIsStale = false
	next := &State{CaughtUp: caughtUp, Memberships: node.memberships, Removed: node.isRemoved() && (caughtUp || old.Removed)}
	next.JournalFailure = failure
	next.BetterConnected = node.listBetterConnected()
	next.NameConflict = node.checkOwnNameConflict(false)
	if next.NameConflict != nil && old.NameConflict == nil {
		node.opt.Log.Errorf("JetStream cluster: %v", next.NameConflict)
	}
	if node.group != nil {
		list, others := node.listMembers(), node.listAdmittedServers()
		// During startup, delay use of the meta group until all present servers are voters: a group with only two of
		// three servers could not survive the loss of one.
		mayBecomeUsable := !node.self.MetaUsable &&
			(hasEnoughVoters(node.self.ClusterSize, list) || anyPeerReportsMetaUsable(&node.self, list, others))
		if mayBecomeUsable && (node.ticks > startupTicks || allAreVoters(list, others)) {
			node.self.MetaUsable = true
			node.markMetaUsable()
			node.driver.events.Push(node.announceSelf) // servers that are not members yet wait for this news
		}
		next.Usable = node.self.MetaUsable
		next.Leads, next.Leader = next.Usable && node.group.IsLeader(), node.group.Leader()
		for _, m := range list {
			next.Members = append(next.Members, m.Server)
		}
		slices.Sort(next.Members)
	}
	for _, o := range node.otherServers.present(time.Now()) {
		next.Present = append(next.Present, *o)
	}
	next.Present = append(next.Present, node.self)
	next.AllReadMarks = next.allReadMarks(node.self.Server)
	if old.Leader != next.Leader && next.Leader != "" {
		node.opt.Log.Noticef("JetStream cluster: server %q is the meta leader", next.Leader)
	}
	if next.Removed && !old.Removed {
		node.opt.Log.Warnf("JetStream cluster: %s", AdviceForRemovedServer(node.opt.Server))
	}
	leadsOtherMembers := next.Leads && (!maps.Equal(next.Memberships, old.Memberships) || !slices.Equal(next.Members, old.Members))
	if next.Leads != old.Leads || leadsOtherMembers {
		node.driver.events.Push(node.updateDesiredMetaMembers)
	}
	node.state.Store(next)
	node.changed.Notify()
	if next.Leads && !old.Leads && node.opt.OnBecameLeader != nil {
		node.opt.OnBecameLeader(next)
	}
}
