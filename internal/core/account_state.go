package core

// This file is on the hot path of message handling.

import "github.com/midge-nats/midge/internal/pubsub/sublist"

// publisherAccountState is a publisher's state for one account: its cache of subject matches and the statistics of the
// current batch. A publisher that sends requests to another account's service alternates between two of these states.
type publisherAccountState struct {
	acc    *Account
	cache  sublist.Cache[*Subscription]
	stats  batchStats
	muted  mutedPrefix // see Publisher.dropNoInterest
	active bool        // whether this state is listed in Publisher.active

	gatewayCache any // see Publisher.GatewayCache
}

// accountStateFor returns the publisher's state for acc, and marks that state as used in the current batch. It is
// too large to be inlined, so the hottest functions have their own copy of its fast path. [I-31]
func (p *Publisher) accountStateFor(acc *Account) *publisherAccountState {
	if l := p.currentAccount; l.isFor(acc) {
		return l
	}
	return p.switchAccount(acc)
}

// isFor reports whether l, which may be nil, is the state for acc.
func (l *publisherAccountState) isFor(acc *Account) bool { return l != nil && l.acc == acc }

// switchAccount makes acc the publisher's current account and returns its state, creating the state if necessary.
func (p *Publisher) switchAccount(acc *Account) *publisherAccountState {
	l := p.previous
	if l == nil || l.acc != acc {
		l = p.accounts[acc]
	}
	if l == nil {
		l = &publisherAccountState{acc: acc}
		if p.accounts == nil {
			p.accounts = make(map[*Account]*publisherAccountState, 1)
		}
		p.accounts[acc] = l
	}
	p.currentAccount, p.previous = l, p.currentAccount
	if !l.active {
		l.active = true
		p.active = append(p.active, l)
	}
	return l
}

// Match returns the subscriptions that match subject, using the publisher's own cache.
func (p *Publisher) Match(acc *Account, subject []byte) *sublist.Result[*Subscription] {
	if len(subject) > 0 && subject[0] == replyPrefix[0] {
		subject = acc.responseLookupSubject(subject)
	}
	st := p.currentAccount
	if !st.isFor(acc) {
		st = p.switchAccount(acc)
	}
	return st.cache.Match(acc.subs, subject)
}

// GatewayCache returns a pointer to a cache that the [Gateways] implementation keeps for this publisher and acc. The
// cache holds the other clusters' interest.
func (p *Publisher) GatewayCache(acc *Account) *any { return &p.accountStateFor(acc).gatewayCache }

// commitStats adds the statistics of the current batch to the server, account and connection totals.
func (p *Publisher) commitStats() {
	for i, l := range p.active {
		p.active[i] = nil
		l.active = false
		l.commitStats(p)
	}
	p.active = p.active[:0]
	p.currentAccount, p.previous = nil, p.currentAccount
}
