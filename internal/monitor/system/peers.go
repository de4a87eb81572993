package system

import (
	"encoding/json"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// Servers publish their statistics on $SYS.SERVER.<id>.STATSZ, and their shutdown on $SYS.SERVER.<id>.SHUTDOWN.
const (
	serverEventPrefix = "$SYS.SERVER."
	statszSuffix      = ".STATSZ"
	shutdownSuffix    = ".SHUTDOWN"
)

// peerTimeout is how long this server waits for statistics from a peer before it forgets that peer. It allows for three
// missed STATSZ messages.
const peerTimeout = 3 * statszInterval

// Peer is another server, known from the statistics that it publishes in the system account.
type Peer struct {
	Name, Cluster string
	Domain        string // JetStream domain
	HasJetStream  bool   // the server has JetStream enabled
	IsNATSServer  bool   // the server has JetStream enabled and is not a midge server
	// ReadsFilterLogs is set if the server can resume an MQTT session that logs the changes of its filters.
	ReadsFilterLogs bool

	id       string
	lastSeen time.Time // when the server's latest statistics arrived
}

// peerSet holds the known peers, keyed by server ID.
type peerSet struct {
	mu   sync.Mutex
	byID map[string]Peer
}

// update adds or updates a server and reports whether it is new.
func (p *peerSet) update(id string, x Peer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, known := p.byID[id]
	if p.byID == nil {
		p.byID = make(map[string]Peer)
	}
	x.id, x.lastSeen = id, time.Now()
	p.byID[id] = x
	return !known
}

// list returns all known peers in unspecified order.
func (p *peerSet) list() (list []Peer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.byID {
		list = append(list, x)
	}
	return list
}

// Peers returns the other servers whose statistics this server receives.
func (s *System) Peers() []Peer { return s.peers.list() }

// IsPeer reports whether the server with the given ID shares this server's system account. Servers exchange their
// statistics as soon as a link carries that account, so a peer is known before a request to watch messages can reach
// it. [D-22]
func (s *System) IsPeer(id string) bool {
	s.peers.mu.Lock()
	defer s.peers.mu.Unlock()
	_, known := s.peers.byID[id]
	return known
}

// remove removes the server with the given ID and returns it. The result last reports whether that was the only entry
// with its name and domain; a restarted server may already have a second entry under a new ID. For an unknown ID, last
// is false.
func (p *peerSet) remove(id string) (x Peer, last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x, last = p.byID[id]
	delete(p.byID, id)
	for _, other := range p.byID {
		last = last && (other.Name != x.Name || other.Domain != x.Domain)
	}
	return x, last
}

// timedOutIDs returns the IDs of the servers that have sent no statistics for longer than peerTimeout.
func (p *peerSet) timedOutIDs() (ids []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, x := range p.byID {
		if time.Since(x.lastSeen) > peerTimeout {
			ids = append(ids, id)
		}
	}
	return ids
}

// removeDepartedServers removes servers that have shut down or timed out, together with their connection counts and
// their claims to serve streams (see api.Claim).
func (s *System) removeDepartedServers(ids []string) {
	for _, id := range ids {
		if x, last := s.peers.remove(id); last {
			s.server.ServerSeen(x.Name, x.Domain, nil)
		}
	}
	s.forgetDepartedConnCounts()
}

// count returns the number of known peers.
func (p *peerSet) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byID)
}

// WatchServers subscribes to the statistics and shutdown events of other servers. Calls after the first do nothing. A
// server without links to other servers does not need to call it.
func (s *System) WatchServers() error {
	if s.watchingServers.Swap(true) {
		return nil
	}
	for _, suffix := range []string{statszSuffix, shutdownSuffix} {
		sub, err := s.account.AddHandler(serverEventPrefix+"*"+suffix, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			id := strings.TrimSuffix(strings.TrimPrefix(string(m.Subject), serverEventPrefix), suffix)
			if id == s.id {
				return true
			}
			if suffix == shutdownSuffix {
				// Queue the removal, so that it runs after the server's last statistics have been handled.
				s.jobs.Push(func(*core.Publisher) { s.removeDepartedServers([]string{id}) })
				return true
			}
			body, remote := string(m.Payload()), m.IsExternalServerEvent()
			s.jobs.Push(func(p *core.Publisher) { s.handleServerStatsz(p, id, body, remote) })
			return true
		})
		if err != nil {
			return err
		}
		s.trackSubscription(s.account, sub)
	}
	sub, err := s.account.AddHandler(s.connsInbox(), "", s.handleConnCounts)
	if err != nil {
		return err
	}
	s.trackSubscription(s.account, sub)
	sub, err = s.watches.SubscribeToReports(s.account)
	if err != nil {
		return err
	}
	s.trackSubscription(s.account, sub)
	s.subscribeRemoteConns()
	return s.subscribe(serverEventPrefix+"*"+watchSuffix, s.handleForwardedWatchRequest)
}

// JetStreamFlags is the value of the "server.flags" field in the events of a midge server that has JetStream. It has
// the bits for JetStream and for binary snapshots. nats-server sets more bits, so the value tells the two apart.
// [trace.md 4]
const JetStreamFlags = 3

// handleServerStatsz handles a STATSZ message from another server. If that server was unknown, this server
// immediately publishes its own statistics and connection counts.
//
// The apiUnreachable argument is true if this server's JetStream API requests cannot reach the other server. In that
// case it does not matter whether the other server serves streams, so its api.Claim is ignored. [M-9]
func (s *System) handleServerStatsz(p *core.Publisher, id, body string, apiUnreachable bool) {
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
		Claim           *api.Claim `json:"claim"`
		ReadsFilterLogs bool       `json:"mqtt_filter_log"`
	}
	if err := json.Unmarshal([]byte(body), &m); err != nil {
		s.broker.Log().Debugf("Statistics of server %s: %v", id, err)
		return
	}
	if apiUnreachable {
		m.Claim = nil
	}
	natsServer := !apiUnreachable && m.Claim == nil && m.Server.JetStream && m.Server.Flags != JetStreamFlags
	// A midge server announces with an api.Claim that it serves streams. A nats-server sends no claim, and never gives
	// way to another server. Create a claim on its behalf, so that this server can go into standby and serve no
	// streams.
	if natsServer {
		m.Claim = &api.Claim{Since: m.Statsz.Start, Streams: true, Foreign: true}
	}
	peer := Peer{
		Name: m.Server.Name, Cluster: m.Server.Cluster, Domain: m.Server.Domain, HasJetStream: m.Server.JetStream || m.Claim != nil,
		IsNATSServer: natsServer, ReadsFilterLogs: m.ReadsFilterLogs,
	}
	if s.peers.update(id, peer) {
		s.sendStatsz(p)
		s.publishAllConnCounts()
		s.requestAllConnCounts(p)
	}
	s.server.ServerSeen(m.Server.Name, m.Server.Domain, m.Claim)
}

// SubscriptionChanged implements core.SubscriptionObserver. It publishes this server's statistics immediately when
// another server subscribes to STATSZ events, and likewise an account's connection counts.
func (s *System) SubscriptionChanged(sub *core.Subscription, by int32) {
	if sub.Account() != s.account || !s.watchingServers.Load() {
		return
	}
	isNewRemoteInterest := by > 0 && sub.Conn() != nil && sub.Conn().Kind().IsLink()
	if !isNewRemoteInterest {
		return
	}
	s.repeatConnCounts(sub.Subject())
	if subj := sub.Subject(); strings.HasPrefix(subj, serverEventPrefix) && strings.HasSuffix(subj, statszSuffix) {
		s.PublishStatsz()
	}
}

// PublishStatsz schedules a STATSZ message without waiting for the next interval. It is called when there is a new
// subscriber, or a change that other servers should learn of at once.
func (s *System) PublishStatsz() {
	if !s.started.Load() || s.statszQueued.Swap(true) {
		return
	}
	queued := s.jobs.Push(func(p *core.Publisher) {
		s.statszQueued.Store(false)
		s.sendStatsz(p)
	})
	if !queued {
		s.statszQueued.Store(false)
	}
}
