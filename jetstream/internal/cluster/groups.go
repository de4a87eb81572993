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

// PeerID returns the ID under which a server appears in groups. [JC-6]
func PeerID(server string) string { return token.ShortName(server, 8) }

// localGroup is a group on this server: a stream's or, if stream is nil, the list's.
type localGroup struct {
	account string
	name    string // in the journal
	stream  *meta.Stream
	status  raft.Status
}

// eachGroup calls f for the groups of this server that are open, on their goroutine.
func (s *Site) eachGroup(f func(g *raft.Group, l localGroup)) error {
	return s.driver.call(func() {
		if s.group != nil {
			f(s.group, localGroup{account: s.opt.System, name: s.self.List})
		}
		if s.list == nil {
			return
		}
		s.list.Each(func(k meta.Key, st *meta.Stream) {
			if g := s.driver.host.Group(st.Group); g != nil {
				f(g, localGroup{account: k.Account, name: st.Group, stream: st})
			}
		})
	})
}

// userName returns the name of a group as users see it, and that of its stream.
func (l *localGroup) userName() (group, stream string) {
	if l.stream == nil {
		return api.ListGroup, ""
	}
	c := new(api.StreamConfig)
	if json.Unmarshal(l.stream.Config, c) != nil {
		return l.name, ""
	}
	return api.GroupName("S", c, c.Replicas, l.stream.ID), c.Name
}

// Raftz describes the groups of this server, all or those that are asked for. [JC-103]
func (s *Site) Raftz(o api.RaftzOptions) api.Raftz {
	if o.Account == "" && !o.All {
		o.Account = s.opt.System
	}
	var list []localGroup
	_ = s.eachGroup(func(g *raft.Group, l localGroup) { // a server that is shutting down has none
		if o.Account == "" || o.Account == l.account {
			l.status = g.Status()
			list = append(list, l)
		}
	})
	z := make(api.Raftz)
	for i := range list {
		l := &list[i]
		name, stream := l.userName()
		if o.Group != "" && o.Group != name {
			continue
		}
		if z[l.account] == nil {
			z[l.account] = make(map[string]*api.RaftGroup)
		}
		z[l.account][name] = s.describeGroup(&l.status, stream)
	}
	return z
}

// describeGroup converts a member's status to the form of the monitoring page.
func (s *Site) describeGroup(st *raft.Status, stream string) *api.RaftGroup {
	g := &api.RaftGroup{
		ID: PeerID(s.opt.Server), State: st.State, Size: st.Voters, Needed: majority(st.Voters), Committed: st.Committed, Applied: st.Applied,
		CatchingUp: st.CatchingUp, Changing: st.Changing, Stuck: st.Stuck, EverHadLeader: st.EverLed, Term: st.Term, LastTerm: st.Last.Term, LastIndex: st.Last.Index,
		SystemAccount: true, Traffic: s.opt.System, Log: api.RaftLog{Entries: st.Last.Index + 1 - st.First, First: st.First, Last: st.Last.Index},
		Peers: make(map[string]*api.RaftPeer), Stream: stream,
	}
	if st.Leader != "" {
		g.Leader = PeerID(st.Leader)
	}
	if st.Leader == s.opt.Server {
		g.LeaderSince = new(time.Now().UTC().Add(-st.Led).Truncate(time.Millisecond))
	}
	if st.Vote != "" {
		g.Vote = PeerID(st.Vote)
	}
	for _, c := range st.Copies {
		p := &api.RaftPeer{Name: c.Server, Known: true, LastSeen: c.Silent.String()}
		if st.State == "LEADER" {
			p.Confirmed = st.Last.Index - c.Lag
		}
		g.Peers[PeerID(c.Server)] = p
	}
	return g
}

// Rescue lets this server go on alone with a group that has lost most of its members for good: a
// stream's group or the list's, named as in Raftz. It is refused if the group could still elect a
// leader.
func (s *Site) Rescue(q api.RescueRequest) error {
	err := fmt.Errorf("this server has no copy in group %q of account %q that is open", q.Group, q.Account)
	ended := s.eachGroup(func(_ *raft.Group, l localGroup) {
		if l.account != q.Account || l.stream != nil && !strings.HasSuffix(q.Group, l.stream.ID) {
			return
		}
		name, _ := l.userName()
		if name != q.Group {
			return
		}
		if l.stream == nil && !s.self.Usable {
			err = errors.New("the list of streams has never been in use")
		} else if err = s.driver.host.Rescue(l.name); err == nil {
			s.opt.Log.Warnf("JetStream cluster: by order of an operator this server goes on alone with group %s of account %q: the other copies do not belong to it any more", name, l.account)
		}
	})
	return errors.Join(ended, err)
}

// setAsideList moves aside a list that the other servers have gone on without, so that this server
// can get theirs.
func (s *Site) setAsideList(list string) {
	to, err := journal.SetAside(s.opt.Store.FS, path.Join(s.opt.Store.Dir, list))
	if err != nil {
		s.opt.Log.Errorf("JetStream cluster: put the old list of streams aside: %v", err)
		return
	}
	s.opt.Log.Errorf("JetStream cluster: the list of streams was rescued while this server was away; the one here is kept as %s, and the server gets the other one", to)
	s.driver.events.Push(func() {
		if err := s.driver.host.AbandonMember(list); err != nil {
			s.opt.Log.Errorf("JetStream cluster: %v", err)
		}
	})
}
