package system

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
)

// connsInterval is how often each server announces the number of its accounts'
// connections, if nothing changes. [M-8]
const connsInterval = 30 * time.Second

// census has the number of connections of limited accounts on other servers, since the
// limit applies to all servers together. Each server announces its numbers, and this one
// subscribes only for accounts with a limit, so that the others cost nothing.
type census struct {
	mu       sync.Mutex // guards the field below
	accounts map[*core.Account]*elsewhere
}

// elsewhere has the connections of one account on other servers.
type elsewhere struct {
	sub      *core.Subscription    // nil while there are no other servers
	conns    map[string]population // by server id
	settling bool                  // the account is over its limit, and a server is about to close some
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

// watchAccount begins to count an account's connections on other servers, or applies the count.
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

// countRemoteConns subscribes to what other servers announce for limited accounts, if
// there may be any, and asks them for their current numbers.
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

// askAllConns asks for the connections of all limited accounts, after a new server was
// found.
func (s *System) askAllConns(p *core.Publisher) {
	s.census.mu.Lock()
	defer s.census.mu.Unlock()
	for acc := range s.census.accounts {
		s.askConns(p, acc)
	}
}

// askConns asks the other servers for an account's connections.
func (s *System) askConns(p *core.Publisher, acc *core.Account) {
	p.PublishInternalFor(core.IntentServer, s.account, []byte("$SYS.REQ.ACCOUNT."+acc.Name()+".CONNS"), []byte(s.connsInbox()), nil, nil)
}

// connsInbox returns the subject of their responses.
func (s *System) connsInbox() string { return "$SYS._INBOX." + s.ShortName() + ".CONNS" }

// handleConns handles another server's number of an account's connections.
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

// forgetConns removes the numbers of servers that are gone.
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

// applyRemoteConns gives an account its number of connections elsewhere, and closes excess connections. All
// servers notice an excess at the same time, and must not all close it: so each waits for those with higher
// ids, and acts only if they have not, for example because they still have another limit. census.mu is
// held.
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
