package system

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// connCountsInterval is how often a server publishes each account's connection count, even if the count has not
// changed. [M-8]
const connCountsInterval = 30 * time.Second

// remoteConnTracker tracks how many connections an account has on other servers. It does so for accounts with a
// connection limit, because the limit applies to the sum over all servers. Every server publishes its own counts. This
// server subscribes only to the counts of accounts with a limit, so other accounts cost nothing.
type remoteConnTracker struct {
	mu       sync.Mutex // guards the field below
	accounts map[*core.Account]*remoteConns
}

// remoteConns holds the connection counts of one account on other servers.
type remoteConns struct {
	sub   *core.Subscription    // receives the other servers' counts; nil until WatchServers is called
	conns map[string]connCounts // by server id
	// awaitingPeers is set while the account is over its limit and this server waits for other servers to close
	// connections.
	awaitingPeers bool
}

// connCounts is how many connections an account has on a server.
type connCounts struct {
	clients, leafnodes int
	seq                uint64 // of the server's message with these counts
}

// excessConnsTimeout is how long this server waits for other servers to close connections of an account that is over
// its connection limit. After that, it closes connections itself.
const excessConnsTimeout = 200 * time.Millisecond

// LimitsChanged is called when an account's limits have changed. It publishes the account's connection counts and, if
// the account has a connection limit, starts tracking its connections on other servers. [M-8]
func (s *System) LimitsChanged(acc *core.Account) {
	if l := acc.Limits(); l.Connections >= 0 || l.Leafnodes >= 0 {
		s.trackRemoteConns(acc)
		s.subscribeRemoteConns()
	}
	s.publishConnCounts(acc)
}

// trackRemoteConns starts tracking the account's connections on other servers. If the account is already tracked, it
// enforces the limit with the known counts.
func (s *System) trackRemoteConns(acc *core.Account) {
	s.remoteConns.mu.Lock()
	defer s.remoteConns.mu.Unlock()
	if s.remoteConns.accounts == nil {
		s.remoteConns.accounts = make(map[*core.Account]*remoteConns)
	}
	if e := s.remoteConns.accounts[acc]; e != nil {
		s.enforceConnLimitLocked(acc, e)
	} else {
		s.remoteConns.accounts[acc] = &remoteConns{conns: make(map[string]connCounts)}
	}
}

// subscribeRemoteConns subscribes to the connection counts that other servers publish for each tracked account, and
// requests the current counts. It does nothing until WatchServers has been called.
func (s *System) subscribeRemoteConns() {
	if !s.watchingServers.Load() {
		return
	}
	s.remoteConns.mu.Lock()
	defer s.remoteConns.mu.Unlock()
	for acc, e := range s.remoteConns.accounts {
		if e.sub != nil {
			continue
		}
		sub, err := s.account.AddHandler("$SYS.SERVER.ACCOUNT."+acc.Name()+".CONNS", "", s.handleConnCounts)
		if err != nil {
			s.broker.Log().Errorf("Connections of account %q elsewhere: %v", acc.Name(), err)
			continue
		}
		e.sub = sub
		s.trackSubscription(s.account, sub)
		s.jobs.Push(func(p *core.Publisher) { s.requestConnCounts(p, acc) })
	}
}

// requestAllConnCounts requests the connection counts of all tracked accounts from the other servers. It is called when
// a new server is discovered.
func (s *System) requestAllConnCounts(p *core.Publisher) {
	s.remoteConns.mu.Lock()
	accounts := slices.Collect(maps.Keys(s.remoteConns.accounts))
	s.remoteConns.mu.Unlock() // a publish may stall, and the read loops of the links need the lock
	for _, acc := range accounts {
		s.requestConnCounts(p, acc)
	}
}

// requestConnCounts requests an account's connection counts from the other servers.
func (s *System) requestConnCounts(p *core.Publisher, acc *core.Account) {
	p.PublishInternalWithIntent(core.IntentServer, s.account, []byte("$SYS.REQ.ACCOUNT."+acc.Name()+".CONNS"), []byte(s.connsInbox()), nil, nil)
}

// repeatConnCounts publishes an account's counts if subj, to which a link has subscribed, is their subject. The last
// event may have been lost with an earlier link, and a count of 0 is not published again.
func (s *System) repeatConnCounts(subj string) {
	name, hasPrefix := strings.CutPrefix(subj, "$SYS.SERVER.ACCOUNT.")
	name, hasSuffix := strings.CutSuffix(name, ".CONNS")
	if !hasPrefix || !hasSuffix {
		return
	}
	s.jobs.Push(func(*core.Publisher) {
		if acc := s.broker.LookupAccount(name); acc != nil {
			s.publishConnCounts(acc)
		}
	})
}

// connsInbox returns the reply subject for this server's requests for connection counts.
func (s *System) connsInbox() string { return "$SYS._INBOX." + s.ServerNameHash() + ".CONNS" }

// handleConnCounts handles a message in which another server reports its connection counts for an account. It
// applies them at once, because a stopping server takes the next PONG as proof that its clients may come here. [C-28]
func (s *System) handleConnCounts(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	var said struct {
		Server struct {
			ID  string `json:"id"`
			Seq uint64 `json:"seq"`
		} `json:"server"`
		Account   string `json:"acc"`
		Conns     int    `json:"conns"`
		Leafnodes int    `json:"leafnodes"`
	}
	if json.Unmarshal(m.Payload(), &said) != nil || said.Server.ID == s.id {
		return true
	}
	acc := s.broker.LookupAccount(said.Account)
	s.remoteConns.mu.Lock()
	defer s.remoteConns.mu.Unlock()
	// An event may overtake the response to a request. Nothing would correct that response if the event said 0.
	if e := s.remoteConns.accounts[acc]; e != nil && said.Server.Seq >= e.conns[said.Server.ID].seq {
		e.conns[said.Server.ID] = connCounts{max(0, said.Conns), max(0, said.Leafnodes), said.Server.Seq}
		s.enforceConnLimitLocked(acc, e)
	}
	return true
}

// forgetDepartedConnCounts removes the connection counts of all servers that are not peers. That includes counts which
// have arrived after a server's shutdown event. A server that becomes a peer later is asked for its counts then.
func (s *System) forgetDepartedConnCounts() {
	s.remoteConns.mu.Lock()
	defer s.remoteConns.mu.Unlock()
	for acc, e := range s.remoteConns.accounts {
		before := len(e.conns)
		maps.DeleteFunc(e.conns, func(id string, _ connCounts) bool { return !s.IsPeer(id) })
		if len(e.conns) < before {
			s.enforceConnLimitLocked(acc, e)
		}
	}
}

// enforceConnLimitLocked updates the account's total of connections on other servers, and closes local connections that
// exceed the limit.
//
// All servers notice an excess at the same time, and too many connections would be closed if all of them acted. So a
// server at first counts only the connections on servers with lower IDs, which leaves the excess to the servers with
// higher IDs. If the excess remains after a timeout, for example because those servers still have a different limit,
// this server closes connections itself.
//
// The caller must hold s.remoteConns.mu.
func (s *System) enforceConnLimitLocked(acc *core.Account, e *remoteConns) {
	sum := 0
	before := 0
	leafnodes := 0
	for id, n := range e.conns {
		sum += n.clients
		leafnodes += n.leafnodes
		if id < s.id {
			before += n.clients
		}
	}
	acc.SetRemoteConns(sum, leafnodes)
	acc.CloseExcessConns(before)
	clients, _ := acc.ConnCount()
	limit := acc.Limits().Connections
	hasExcess := limit >= 0 && clients+sum > limit
	if e.awaitingPeers || sum == before || !hasExcess {
		return
	}
	e.awaitingPeers = true
	time.AfterFunc(excessConnsTimeout, func() {
		s.remoteConns.mu.Lock()
		defer s.remoteConns.mu.Unlock()
		e.awaitingPeers = false
		sum := 0
		for _, n := range e.conns {
			sum += n.clients
		}
		acc.CloseExcessConns(sum)
	})
}

// publishAllConnCounts publishes the number of connections of each account that has any.
func (s *System) publishAllConnCounts() {
	for acc := range s.broker.Accounts() {
		if clients, leafs := acc.ConnCount(); clients+leafs > 0 {
			s.publishConnCounts(acc)
		}
	}
}
