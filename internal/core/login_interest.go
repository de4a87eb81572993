package core

// This file decides which interest in login requests a server announces. Other servers send a request only for a
// subscription to exactly its subject. So in an account with a callout, such a subscription is announced only if it may
// have the requests. Otherwise another server could choose it as the member of a queue group. A wildcard subscription
// of an auth user is announced with an alias, which has exactly that subject.

import (
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// classifyLoginInterestLocked decides how s will be announced. Call it only while s is not announced.
func (a *Account) classifyLoginInterestLocked(s *Subscription) {
	isHidden, needsAlias := a.decideLoginInterest(s)
	s.isHidden = isHidden
	delete(a.callout.aliases, s)
	if !needsAlias {
		return
	}
	if a.callout.aliases == nil {
		a.callout.aliases = make(map[*Subscription]*Subscription)
	}
	a.callout.aliases[s] = newSubscription(a, s.conn, []byte(reserved.LoginSubject), []byte(s.queue), nil, s.created)
}

func (a *Account) decideLoginInterest(s *Subscription) (isHidden, needsAlias bool) {
	users := a.localAuthUsers()
	if users == "" || !subject.Matches(reserved.LoginSubject, s.subject) {
		return false, false
	}
	mayReceive := mayReceiveLogin(s, []byte(reserved.LoginSubject), users)
	if s.subject == reserved.LoginSubject {
		return !mayReceive, false
	}
	return false, mayReceive
}

// updateLoginInterest corrects the announcements after the callout has changed, or a connection's right to its
// requests.
func (a *Account) updateLoginInterest() {
	if hidden := a.reannounceLoginInterest(); hidden != nil {
		warnOfExcludedLogin(hidden)
	}
}

// reannounceLoginInterest returns one of the subscriptions that it has hidden, or nil.
func (a *Account) reannounceLoginInterest() (hidden *Subscription) {
	a.interestMu.Lock()
	defer a.unlockInterest()
	update := func(subs []*Subscription) {
		for _, s := range subs {
			isHidden, needsAlias := a.decideLoginInterest(s)
			if isHidden == s.isHidden && needsAlias == (a.callout.aliases[s] != nil) {
				continue
			}
			a.announceLoginLocked(s, -s.weight.Load())
			a.classifyLoginInterestLocked(s)
			a.announceLoginLocked(s, s.weight.Load())
			if isHidden {
				hidden = s
			}
		}
	}
	r := a.subs.Match([]byte(reserved.LoginSubject))
	update(r.Plain)
	for _, g := range r.Queues {
		update(g.Members)
	}
	return hidden
}

// announceLoginLocked is like announceLocked, for the interest of s in login requests alone. A wildcard subscription
// itself stays announced, because it has other messages to get.
func (a *Account) announceLoginLocked(s *Subscription, delta int32) {
	if s.subject == reserved.LoginSubject {
		a.announceLocked(s, delta)
	} else if alias := a.callout.aliases[s]; alias != nil && !s.isWithdrawn {
		a.announceLocked(alias, delta)
	}
}
