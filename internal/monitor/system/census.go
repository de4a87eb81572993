package system

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
)

// connsInterval is how often a server publishes each account's connection count, even if the count has not changed.
// [M-8]
const connsInterval = 30 * time.Second

// census tracks how many connections each account with a connection limit has on other servers, because the limit
// applies to all servers together. Every server publishes its own counts. This server subscribes only to the counts
// of accounts with a limit, so other accounts cost nothing.
type census struct {
	mu       sync.Mutex // guards the field below
	accounts map[*core.Account]*elsewhere
}

// elsewhere holds the connection counts of one account on other servers.
type elsewhere struct {
	sub   *core.Subscription    // nil while there are no other servers
	conns map[string]population // by server id
	// settling is set while the account is over its limit and this server waits for other servers to close
	// connections.
	settling bool
}

// population is how many connections an account has on a server.
type population struct{ clients, leafnodes int }

// settleTimeout is how long a server waits for others to close an account's excess
// connections.
const settleTimeout = 200 * time.Millisecond

// LimitsChanged is called when an account's limits have changed. [M-8]
func (s *System) LimitsChanged(acc *core.Account) {
	if l := acc.Limits(); l.Connections >= 0 || l.Leafnodes >= 0 {
		s.watchAccount(acc)
		s.countRemoteConns()
	}
	s.accountConns(acc)
}

// watchAccount starts tracking the account's connections on other servers. If the account is already tracked, it
// enforces the limit with the known counts.
func (s *System) watchAccount(acc *core.Account) {
	s.census.mu.Lock()
	defer s.census.mu.Unlock()
	if s.census.accounts == nil {
		s.census.accounts = make(map[*core.Account]*elsewhere)
	}
	if e := s.census.accounts[acc]; e != nil {
		s.applyRemoteConns(acc, e)
	} else {
		s.census.accounts[acc] = &elsewhere{conns: make(map[string]population)}
	}
}

// countRemoteConns subscribes to the connection counts that other servers publish for each tracked account, and
// requests the current counts. It does nothing until WatchServers has been called.
func (s *System) countRemoteConns() {
	if !s.meeting.Load() {
		return
	}
	s.census.mu.Lock()
	defer s.census.mu.Unlock()
	for acc, e := range s.census.accounts {
		if e.sub != nil {
			continue
		}
		sub, err := s.account.Handle("$SYS.SERVER.ACCOUNT."+acc.Name()+".CONNS", "", s.handleConns)
		if err != nil {
			s.broker.Log().Errorf("Connections of account %q elsewhere: %v", acc.Name(), err)
			continue
		}
		e.sub = sub
		s.keepSubscription(s.account, sub)
		s.jobs.Push(func(p *core.Publisher) { s.askConns(p, acc) })
	}
}

// askAllConns requests the connection counts of all tracked accounts from the other servers. It is called when a new
// server is discovered.
func (s *System) askAllConns(p *core.Publisher) {
	s.census.mu.Lock()
	defer s.census.mu.Unlock()
	for acc := range s.census.accounts {
		s.askConns(p, acc)
	}
}

// askConns requests an account's connection counts from the other servers.
func (s *System) askConns(p *core.Publisher, acc *core.Account) {
	p.PublishInternalFor(core.IntentServer, s.account, []byte("$SYS.REQ.ACCOUNT."+acc.Name()+".CONNS"), []byte(s.connsInbox()), nil, nil)
}

// connsInbox returns the reply subject for this server's requests for connection counts.
func (s *System) connsInbox() string { return "$SYS._INBOX." + s.ShortName() + ".CONNS" }

// handleConns handles a message in which another server reports its connection counts for an account.
func (s *System) handleConns(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	var said struct {
		Server struct {
			ID string `json:"id"`
		} `json:"server"`
		Account   string `json:"acc"`
		Conns     int    `json:"conns"`
		Leafnodes int    `json:"leafnodes"`
	}
	if json.Unmarshal(m.Payload(), &said) != nil || said.Server.ID == s.id {
		return true
	}
	return s.jobs.Push(func(*core.Publisher) {
		acc := s.broker.LookupAccount(said.Account)
		s.census.mu.Lock()
		defer s.census.mu.Unlock()
		if e := s.census.accounts[acc]; e != nil {
			e.conns[said.Server.ID] = population{max(0, said.Conns), max(0, said.Leafnodes)}
			s.applyRemoteConns(acc, e)
		}
	})
}

// forgetConns removes the connection counts reported by the servers with the given IDs, which have shut down or timed
// out.
func (s *System) forgetConns(gone []string) {
	if len(gone) == 0 {
		return
	}
	s.census.mu.Lock()
	defer s.census.mu.Unlock()
	for acc, e := range s.census.accounts {
		for _, id := range gone {
			delete(e.conns, id)
		}
		s.applyRemoteConns(acc, e)
	}
}

// applyRemoteConns updates the account's total of connections on other servers, and closes local connections that
// exceed the limit.
//
// All servers notice an excess at the same time, and too many connections would be closed if all of them acted. So a
// server at first counts only the connections on servers with lower IDs, which leaves the excess to the servers with
// higher IDs. If the excess remains after a timeout, for example because those servers still have a different limit,
// this server closes connections itself.
//
// The caller must hold s.census.mu.
func (s *System) applyRemoteConns(acc *core.Account, e *elsewhere) {
	sum, before, leafnodes := 0, 0, 0
	for id, n := range e.conns {
		sum += n.clients
		leafnodes += n.leafnodes
		if id < s.id {
			before += n.clients
		}
	}
	acc.SetRemoteConns(sum, leafnodes)
	acc.CloseExcessConns(before)
	if clients, _ := acc.ConnCount(); e.settling || sum == before || acc.Limits().Connections < 0 || clients+sum <= acc.Limits().Connections {
		return
	}
	e.settling = true
	time.AfterFunc(settleTimeout, func() {
		s.census.mu.Lock()
		defer s.census.mu.Unlock()
		e.settling = false
		sum := 0
		for _, n := range e.conns {
			sum += n.clients
		}
		acc.CloseExcessConns(sum)
	})
}

// publishConns publishes the number of connections of each account that has any.
func (s *System) publishConns() {
	for acc := range s.broker.Accounts() {
		if clients, leafs := acc.ConnCount(); clients+leafs > 0 {
			s.accountConns(acc)
		}
	}
}
