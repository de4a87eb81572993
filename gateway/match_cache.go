package gateway

// This file is on the hot path of message handling.

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// matchCache caches the interest of remote clusters in one account, for one publisher. Only the publisher's goroutine
// may use it.
type matchCache struct{ clusters []*clusterCache }

// clusterCache is the part of a matchCache for one cluster.
type clusterCache struct {
	conn     *Conn
	interest *accountInterest // nil until the cluster announces something for the account
	cache    sublist.Cache[*interestEntry]
}

// matchCacheOf returns a publisher's cache for an account.
func matchCacheOf(p *core.Publisher, acc *core.Account) *matchCache {
	at := p.GatewayCache(acc)
	m, _ := (*at).(*matchCache)
	if m == nil {
		m = new(matchCache)
		*at = m
	}
	return m
}

// match looks up a subject in the interest of the cluster that c leads to, using the cache. It reports whether a plain
// subscription matches, and returns the matching queue groups.
func (m *matchCache) match(c *Conn, account string, subject []byte) (plain bool, groups []sublist.Group[*interestEntry]) {
	a := m.cacheFor(c)
	if a.interest == nil {
		a.interest = c.interest.forAccount(account)
		if a.interest == nil {
			return false, nil
		}
	}
	return a.interest.matchesToForward(a.cache.Match(a.interest.subs, subject))
}

// matchServers is like match, which must have found interest, but considers only the subscriptions that begin with
// prefix. Broader ones belong to clients, which must not get the message.
func (m *matchCache) matchServers(c *Conn, subject, prefix []byte) (plain bool, groups []sublist.Group[*interestEntry]) {
	isServers := func(e *interestEntry) bool {
		return len(e.subject) >= len(prefix) && e.subject[:len(prefix)] == string(prefix)
	}
	a := m.cacheFor(c)
	r := a.cache.Match(a.interest.subs, subject)
	plain, all := a.interest.matchesToForward(r)
	for _, g := range all {
		if slices.ContainsFunc(g.Members, isServers) {
			groups = append(groups, g)
		}
	}
	return plain && slices.ContainsFunc(r.Plain, isServers), groups
}

// cacheFor returns the cache for a connection's cluster, creating it if necessary. When it creates a cache, it also
// drops the caches of closed connections.
func (m *matchCache) cacheFor(c *Conn) *clusterCache {
	for _, a := range m.clusters {
		if a.conn == c {
			return a
		}
	}
	m.clusters = slices.DeleteFunc(m.clusters, func(a *clusterCache) bool {
		_, closed := a.conn.conn.Closed()
		return closed
	})
	a := &clusterCache{conn: c}
	m.clusters = append(m.clusters, a)
	return a
}
