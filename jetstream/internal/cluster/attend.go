package cluster

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/raft"
)

// How a server finds the list of streams that it belongs to, and looks after it.

// fastTicks is how long after its start a server looks for others more often.
const fastTicks = 600

// tick is called each tenth of a second.
func (node *Node) tick() {
	node.ticks++
	if node.ticks%10 == 0 || node.ticks%2 == 0 && node.ticks < fastTicks && !node.self.Usable {
		node.attendAll()
	}
}

// attendAll is called each second, and more often at the beginning.
func (node *Node) attendAll() {
	if !node.self.Usable {
		node.countServers()
	}
	others := node.others.present(time.Now())
	if node.meta == nil {
		node.findMeta(others)
	} else {
		node.attendMeta(others)
	}
	node.announceSelf()
	node.stale = true
}

// findMeta finds a list, or begins one.
func (node *Node) findMeta(others []*Peer) {
	for _, o := range others {
		if o.Size != node.self.Size && !o.Counted && !node.self.Counted && !node.differs[o.Server] {
			node.differs[o.Server] = true
			node.opt.Log.Errorf("JetStream cluster: server %q has cluster_size %d, this one %d: they form no cluster before that is the same", o.Server, o.Size, node.self.Size)
		}
	}
	node.self.Founder = chooseBootstrapServer(&node.self, others)
	if !mayBootstrap(&node.self, others) {
		return
	}
	name := metaPrefix + strconv.FormatUint(rand.Uint64(), 36)
	sm, err := node.openMeta(name)
	if err == nil {
		node.group, err = node.driver.host.Bootstrap(name, sm)
	}
	if err != nil {
		node.opt.Log.Errorf("JetStream cluster: bootstrap the meta group: %v", err)
		return
	}
	node.meta, node.self.List, node.quiet = sm, name, 0
	node.attendMeta(others)
}

// attendMeta maintains the list. Its leader adds all servers with streams as members.
func (node *Node) attendMeta(others []*Peer) {
	if node.ticks%10 == 0 {
		node.quiet++
		node.synced++
	}
	if node.group != nil && (node.group.Leads() || node.group.Leader() != "") {
		node.quiet = 0
	}
	var belong []raft.Member
	if node.group != nil {
		belong = node.listMembers()
	}
	if node.quiet == changeTimeout {
		node.warnOfSilence(others, belong)
	}
	node.self.Members = countVoters(belong)
	if isAbandoned(&node.self, others, belong, node.quiet < changeTimeout) {
		why := errAbandoned
		if node.self.Usable {
			why = errReplaced
		}
		node.leaveMeta(why)
		return
	}
	if isSmaller(&node.self, others) {
		node.leaveMeta(errSmaller)
		return
	}
	if node.synced >= syncSeconds && node.group != nil {
		node.synced = 0
		node.syncMeta()
	}
	if node.group != nil && node.group.Leads() && !node.self.Usable {
		node.self.Founder = node.opt.Server // also after a restart
	}
	for _, o := range others {
		if o.List == node.self.List {
			node.driver.host.Meet(o.Server)
		}
	}
	node.manageMembers()
}

// warnOfSilence logs which servers are missing while nobody can lead the list.
func (node *Node) warnOfSilence(others []*Peer, belong []raft.Member) {
	var missing []string
	for _, m := range belong {
		if m.Server != node.opt.Server && !slices.ContainsFunc(others, func(o *Peer) bool { return o.Server == m.Server }) {
			missing = append(missing, m.Server)
		}
	}
	node.opt.Log.Warnf("JetStream cluster: the meta group has no leader: %d of its %d servers are missing: %q: start them with their disks or, if those are lost for good, run midge js rescue", len(missing), len(belong), missing)
}

var (
	errAbandoned = errors.New("the meta group never came into use")
	errReplaced  = errors.New("most of its servers are in another meta group, and may have lost their disks: streams that they had replicas of may need midge js rescue")
	errSmaller   = errors.New("there is a larger meta group, which adopts its streams")
)

// leaveMeta gives the list up.
func (node *Node) leaveMeta(why error) {
	name := node.self.List
	node.opt.Log.Warnf("JetStream cluster: leave %s: %v", name, why)
	node.driver.host.Forget(name) // ends the group, and the machine calls noteEnd
}

// noteEnd is called when the list's group has ended on this server.
func (node *Node) noteEnd(sm *metaMachine, err error) {
	if node.meta != sm {
		return
	}
	if !errors.Is(err, raft.ErrRemoved) {
		node.opt.Log.Errorf("JetStream cluster: this server's replica of the meta group has stopped: %v", err)
	}
	node.finishChanges(^uint64(0), ErrNoLeader)
	name := node.self.List
	node.meta, node.group, node.self.List, node.self.Usable, node.self.Members = nil, nil, "", false, 0
	if node.opt.Left != nil {
		node.opt.Left()
	}
	node.closing = true
	node.driver.workers.Go("close meta store", func() {
		defer node.driver.events.Push(func() { node.closing = false })
		if failed := sm.Close(); failed != nil {
			node.opt.Log.Warnf("JetStream cluster: close the meta store: %v", failed)
		}
		switch {
		case errors.Is(err, raft.ErrLeftOut):
			node.quarantineMeta(name)
		case errors.Is(err, raft.ErrSetBack):
			node.noteSetBack()
		}
	})
}

// syncMeta syncs the list to disk, off the groups' goroutine, so that its log can be cut.
func (node *Node) syncMeta() {
	sm, g, at := node.meta, node.group, node.meta.committed
	node.driver.workers.Go("sync meta store", func() {
		if _, err := sm.Sync(); err != nil {
			return // it is tried again
		}
		node.driver.events.Push(func() {
			if node.meta == sm {
				_ = g.Synced(at) // an error has ended the group
			}
		})
		_ = sm.Maintain() // likewise
	})
}
