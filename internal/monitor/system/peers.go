package system

import (
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// Servers publish their statistics on $SYS.SERVER.<id>.STATSZ.
const (
	statszPrefix   = "$SYS.SERVER."
	statszSuffix   = ".STATSZ"
	shutdownSuffix = ".SHUTDOWN"
)

// peerTimeout is the time after which a silent server is removed: three missing
// statistics.
const peerTimeout = 3 * statszInterval

// Peer is another server of the system.
type Peer struct {
	Name, Cluster string
	Domain        string // of JetStream
	Streams       bool   // it has JetStream
	Foreign       bool   // it has JetStream and is not a midge

	seen time.Time // when it sent something last
}

// peers are the other servers of the system, by id.
type peers struct {
	mu   sync.Mutex
	seen map[string]Peer
}

// update adds or updates a server and reports whether it is new.
func (p *peers) update(id string, x Peer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, known := p.seen[id]
	if p.seen == nil {
		p.seen = make(map[string]Peer)
	}
	x.seen = time.Now()
	p.seen[id] = x
	return !known
}

// list returns all of them, in no order.
func (p *peers) list() (list []Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.seen {
		list = append(list, x)
	}
	return list
}

// Peers returns the other servers of the system.
func (s *System) Peers() []Peer { return s.peers.list() }

// remove removes a server and returns it. last is false if the server is unknown, or if another
// has its name, as after a restart.
func (p *peers) remove(id string) (x Peer, last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x, last = p.seen[id]
	delete(p.seen, id)
	for _, other := range p.seen {
		last = last && (other.Name != x.Name || other.Domain != x.Domain)
	}
	return x, last
}

// silent returns the servers that have been silent for too long.
func (p *peers) silent() (ids []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, x := range p.seen {
		if time.Since(x.seen) > peerTimeout {
			ids = append(ids, id)
		}
	}
	return ids
}

// forgetServers removes servers that are gone, with their claims and connection counts.
func (s *System) forgetServers(ids []string) {
	for _, id := range ids {
		if x, last := s.peers.remove(id); last {
			s.server.ServerSeen(x.Name, x.Domain, nil)
		}
	}
	s.forgetConns(ids)
}

// count returns how many there are.
func (p *peers) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.seen)
}

// WatchServers subscribes to the statistics of the other servers, if it has not done so
// before. A server without links need not.
func (s *System) WatchServers() error {
	if s.meeting.Swap(true) {
		return nil
	}
	for _, suffix := range []string{statszSuffix, shutdownSuffix} {
		sub, err := s.account.Handle(statszPrefix+"*"+suffix, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			id := strings.TrimSuffix(strings.TrimPrefix(string(m.Subject), statszPrefix), suffix)
			if id == s.id {
				return true
			}
			if suffix == shutdownSuffix {
				s.jobs.Push(func(*core.Publisher) { s.forgetServers([]string{id}) }) // after its last statistics
				return true
			}
			body, remote := string(m.Payload()), m.IsRemoteEvent()
			s.jobs.Push(func(p *core.Publisher) { s.handleServerStatsz(p, id, body, remote) })
			return true
		})
		if err != nil {
			return err
		}
		s.keepSubscription(s.account, sub)
	}
	sub, err := s.account.Handle(s.connsInbox(), "", s.handleConns)
	if err != nil {
		return err
	}
	s.keepSubscription(s.account, sub)
	s.countRemoteConns()
	return nil
}

// StreamFlags are the flags of a midge with streams in its server block: JetStream, and binary snapshots.
// nats-server sets more flags. [trace.md 4]
const StreamFlags = 3

// handleServerStatsz handles the statistics of another server. If it is new, this server publishes
// its own statistics and connections at once. remote is set if that server cannot get this one's API
// requests: its streams are then no concern of this server. [M-9]
func (s *System) handleServerStatsz(p *core.Publisher, id, body string, remote bool) {
	var m struct {
		Server struct {
			Name      string `json:"name"`
			Domain    string `json:"domain"`
			Cluster   string `json:"cluster"`
			JetStream bool   `json:"jetstream"`
			Flags     int    `json:"flags"`
		} `json:"server"`
		Statsz struct {
			Start time.Time `json:"start"`
		} `json:"statsz"`
		Claim *api.Claim `json:"claim"`
	}
	if err := json.Unmarshal([]byte(body), &m); err != nil {
		s.broker.Log().Debugf("Statistics of server %s: %v", id, err)
		return
	}
	if remote {
		m.Claim = nil
	}
	foreign := !remote && m.Claim == nil && m.Server.JetStream && m.Server.Flags != StreamFlags
	if foreign { // a nats-server does not stand by for midge
		m.Claim = &api.Claim{Since: m.Statsz.Start, Streams: true, Foreign: true}
	}
	if s.peers.update(id, Peer{Name: m.Server.Name, Cluster: m.Server.Cluster, Domain: m.Server.Domain, Streams: m.Server.JetStream || m.Claim != nil, Foreign: foreign}) {
		s.sendStatsz(p)
		s.publishConns()
		s.askAllConns(p)
	}
	s.server.ServerSeen(m.Server.Name, m.Server.Domain, m.Claim)
}

// SubscriptionChanged implements core.SubscriptionObserver: it publishes the statistics at
// once for a server that subscribes to them.
func (s *System) SubscriptionChanged(sub *core.Subscription, by int32) {
	if sub.Account() != s.account || !s.meeting.Load() || by <= 0 || sub.Conn() == nil || !sub.Conn().Kind().IsLink() {
		return
	}
	if subj := sub.Subject(); strings.HasPrefix(subj, statszPrefix) && strings.HasSuffix(subj, statszSuffix) {
		s.PublishStatsz()
	}
}

// PublishStatsz publishes the statistics soon, ahead of their interval, for a new subscriber or
// after a change.
func (s *System) PublishStatsz() {
	if s.started.Load() && !s.greeting.Swap(true) {
		s.jobs.Push(func(p *core.Publisher) {
			s.greeting.Store(false)
			s.sendStatsz(p)
		})
	}
}
