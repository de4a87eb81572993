package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
)

// PeerID returns the peer ID that identifies a server in API and monitoring responses about Raft groups. [JC-6]
func PeerID(server string) string { return token.HashName(server, 8) }

// localGroup describes a Raft group on this server. It is either a stream's group or the meta group.
type localGroup struct {
	account string
	name    string       // the group's name in the journal
	stream  *meta.Record // the stream's record, or nil for the meta group
	status  raft.Status
}

// eachGroup calls f for each group of an account that is open on this server, or for those of all accounts if the name
// is "". f runs on the groups' goroutine.
func (node *Node) eachGroup(account string, f func(g *raft.Group, l localGroup)) error {
	return node.driver.call(func() {
		if node.group != nil && (account == "" || account == node.opt.System) {
			f(node.group, localGroup{account: node.opt.System, name: node.self.MetaGroup})
		}
		if node.meta == nil {
			return
		}
		visit := func(k meta.Key, st *meta.Record) {
			if g := node.driver.host.Group(st.Group); g != nil {
				f(g, localGroup{account: k.Account, name: st.Group, stream: st})
			}
		}
		if account == "" {
			node.meta.Each(visit)
			return
		}
		node.opt.Assignments.Each(account, func(name string, a *meta.Assignment) bool {
			visit(meta.Key{Account: account, Stream: name}, a.Record)
			return true
		})
	})
}

// displayName returns the name of the group as users see it, and the name of its stream, if it has one.
func (l *localGroup) displayName() (group, stream string) {
	if l.stream == nil {
		return api.ListGroup, ""
	}
	c := new(api.StreamConfig)
	if json.Unmarshal(l.stream.Config, c) != nil {
		return l.name, ""
	}
	return api.GroupName("S", c, c.Replicas, l.stream.ID), c.Name
}

// Raftz describes the groups of this server that match the options. [JC-103]
func (node *Node) Raftz(o api.RaftzOptions) api.Raftz {
	if o.Account == "" && !o.All {
		o.Account = node.opt.System
	}
	var list []localGroup
	// The error can be ignored: it means that the server is shutting down, and then no groups are reported.
	_ = node.eachGroup(o.Account, func(g *raft.Group, l localGroup) {
		l.status = g.Status()
		list = append(list, l)
	})
	z := make(api.Raftz)
	for i := range list {
		l := &list[i]
		name, stream := l.displayName()
		if o.Group != "" && o.Group != name {
			continue
		}
		if z[l.account] == nil {
			z[l.account] = make(map[string]*api.RaftGroup)
		}
		z[l.account][name] = node.describeGroup(&l.status, stream)
	}
	return z
}

// describeGroup converts a member's status to the format of the raftz monitoring endpoint.
func (node *Node) describeGroup(st *raft.Status, stream string) *api.RaftGroup {
	g := &api.RaftGroup{
		ID: PeerID(node.opt.Server), State: st.State, Size: st.Voters, Needed: majority(st.Voters), Committed: st.Committed, Applied: st.Applied,
		CatchingUp: st.CatchingUp, Changing: st.ChangingMembers, Stuck: st.LacksMajority, EverHadLeader: st.EverHadLeader,
		Term: st.Term, LastTerm: st.Last.Term, LastIndex: st.Last.Index,
		SystemAccount: true, Traffic: node.opt.System, Log: api.RaftLog{Entries: st.Last.Index + 1 - st.FirstIndex, First: st.FirstIndex, Last: st.Last.Index},
		Peers: make(map[string]*api.RaftPeer), Stream: stream,
	}
	if st.Leader != "" {
		g.Leader = PeerID(st.Leader)
	}
	if st.Leader == node.opt.Server {
		g.LeaderSince = new(time.Now().UTC().Add(-st.LeaderAge).Truncate(time.Millisecond))
	}
	if st.Vote != "" {
		g.Vote = PeerID(st.Vote)
	}
	for _, c := range st.Progress {
		p := &api.RaftPeer{Name: c.Server, Known: true, LastSeen: c.SilentFor.String()}
		if st.State == "LEADER" {
			p.Confirmed = st.Last.Index - c.Lag
		}
		g.Peers[PeerID(c.Server)] = p
	}
	return g
}

// Rescue makes this server the only member of a group that has permanently lost most of its members. The request names
// a stream's group or the meta group, by the name that Raftz reports. Rescue fails if the group could still elect a
// leader.
func (node *Node) Rescue(q api.RescueRequest) error {
	err := fmt.Errorf("this server has no open replica in group %q of account %q", q.Group, q.Account)
	if !node.State().CaughtUp {
		err = fmt.Errorf("this server cannot look up group %q until it has caught up with the meta group; its replicas are unchanged", q.Group)
	}
	ended := node.eachGroup("", func(_ *raft.Group, l localGroup) {
		if l.account != q.Account || (l.stream != nil && !strings.HasSuffix(q.Group, l.stream.ID)) {
			return
		}
		name, _ := l.displayName()
		if name != q.Group {
			return
		}
		if l.stream == nil && !node.self.MetaUsable {
			err = errors.New("the meta group has never been in use")
			return
		}
		err = node.driver.host.Rescue(l.name)
		if err == nil {
			node.opt.Log.Warnf("JetStream cluster: rescue: this server continues alone with group %s of account %q: the other replicas are removed from it",
				name, l.account)
		}
	})
	return errors.Join(ended, err)
}

// quarantineMeta quarantines the local store of the meta group, so that this server can catch up from the leader. It is
// called when an operator has rescued the group from another server's replica, whether or not this server was online.
func (node *Node) quarantineMeta(group string) {
	to, err := journal.Quarantine(node.opt.Store.FS, path.Join(node.opt.Store.Dir, group))
	if err != nil {
		node.opt.Log.Errorf("JetStream cluster: quarantine the old meta store: %v", err)
		return
	}
	node.opt.Log.Warnf("JetStream cluster: the meta group was rescued, and continues from another server's replica; "+
		"the local meta store is quarantined as %s, and this server catches up from the leader", to)
	node.driver.events.Push(func() {
		if err := node.driver.host.AbandonMembership(group); err != nil {
			node.opt.Log.Errorf("JetStream cluster: %v", err)
		}
	})
}
