package core

import (
	"iter"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// NoOrigin is the origin of leafnodes that name no cluster. [route.md 11]
const NoOrigin = "_"

// insertSubscription adds a subscription to the account's index.
func (a *Account) insertSubscription(s *Subscription) error {
	a.interestMu.Lock()
	defer a.interestMu.Unlock()
	if err := a.subs.Insert(s.subject, s.queue, s); err != nil {
		return err
	}
	a.broker.subscriptions.Add(1)
	if a.matchesSingleResponses(s.subject) {
		a.singleResponseSubs.Add(1)
	}
	a.reportInterestLocked(s, s.weight.Load())
	return nil
}

// removeSubscription removes it again.
func (a *Account) removeSubscription(s *Subscription) {
	a.removeFromIndex(s)
	if a.measuredReplies.Any() && a.measuredReplies.Matches(s.subject) {
		a.broker.Go("measured requests", a.endAbandonedMeasurements)
	}
}

func (a *Account) removeFromIndex(s *Subscription) {
	a.interestMu.Lock()
	defer a.interestMu.Unlock()
	if a.subs.Remove(s.subject, s.queue, s) {
		a.broker.subscriptions.Add(-1)
		if a.matchesSingleResponses(s.subject) {
			a.singleResponseSubs.Add(-1)
		}
		a.reportInterestLocked(s, -s.weight.Load())
	}
}

// setWeight changes how many members of a queue group a subscription stands for.
func (a *Account) setWeight(s *Subscription, weight int32) {
	a.interestMu.Lock()
	defer a.interestMu.Unlock()
	if by := weight - s.weight.Swap(weight); by != 0 && s.queue != "" && !s.closed.Load() {
		a.reportInterestLocked(s, by)
	}
}

// reportInterestLocked notifies the observers that a subscription's member count has changed by by.
func (a *Account) reportInterestLocked(s *Subscription, by int32) {
	if s.queue != "" && s.conn != nil && s.conn.Kind().IsLink() {
		a.remoteMembers.Add(int64(by))
	}
	for _, o := range a.broker.subscriptionObservers {
		o.SubscriptionChanged(s, by)
	}
}

// HoldInterest calls fn while no interest in the account can change.
func (a *Account) HoldInterest(fn func()) {
	a.interestMu.Lock()
	defer a.interestMu.Unlock()
	fn()
}

// WithSubscriptions calls fn with all subscriptions of the account, including those for
// the sources of mappings, while none of them can change.
func (a *Account) WithSubscriptions(fn func(all iter.Seq[*Subscription])) {
	a.interestMu.Lock()
	defer a.interestMu.Unlock()
	fn(func(yield func(*Subscription) bool) {
		for _, s := range a.mappingSources {
			if !yield(s) {
				return
			}
		}
		a.Subscriptions()(yield)
	})
}

// Handle subscribes a handler of this server's own; queue may be empty. It
// takes part like any other subscription.
func (a *Account) Handle(subject, queue string, h MsgHandler) (*Subscription, error) {
	s := newSubscription(a, nil, []byte(subject), []byte(queue), nil, time.Now().UnixNano())
	s.handler = guarded(h)
	if err := a.insertSubscription(s); err != nil {
		return nil, err
	}
	return s, nil
}

// HandlePrivate is like Handle, but the subscription is announced only to leafnodes.
func (a *Account) HandlePrivate(subject string, h MsgHandler) (*Subscription, error) {
	s := newSubscription(a, nil, []byte(subject), nil, nil, time.Now().UnixNano())
	s.handler, s.private = guarded(h), true
	if err := a.insertSubscription(s); err != nil {
		return nil, err
	}
	return s, nil
}

// AddLoopProbe subscribes to this server's own subject for finding loops of leafnodes. No other
// subscription here to such a subject is announced. [L-8]
func (a *Account) AddLoopProbe(subject string) error {
	s := newSubscription(a, nil, []byte(subject), nil, nil, time.Now().UnixNano())
	s.handler, s.private = func(*Publisher, *Subscription, *Msg) bool { return false }, false
	return a.insertSubscription(s)
}

// Unhandle removes a handler. A message that is being delivered meanwhile may
// still arrive.
func (a *Account) Unhandle(s *Subscription) {
	s.closed.Store(true)
	a.removeSubscription(s)
	a.removeHandlerShadows(s)
}

// Subscribe adds a subscription of the connection. A sid that is in use keeps its first
// subscription. It checks permissions first, then the limit, then the subject. [P-13]
func (c *Conn) Subscribe(subject, queue, sid []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reason.Load() != 0 {
		return nil
	}
	g := c.grant.Load()
	if e := g.Permissions.CheckSubscription(subject, queue); e != nil {
		c.broker.log.Errorf("%s - Subscription Violation - %s", c, describeSubscription(subject, queue, sid))
		return e
	}
	if c.maxSubs > 0 && len(c.subs) >= c.maxSubs {
		return protocol.ErrMaxSubscriptions
	}
	if isPositionMark(queue) {
		return protocol.ErrInvalidSubject
	}
	if _, used := c.subs[string(sid)]; used {
		return nil
	}
	c.noteActivity()
	s := newSubscription(g.Account, c, subject, queue, sid, c.lastRead.Load())
	s.filtered.Store(g.Permissions.NeedsFilter(s.subject, s.queue))
	if err := g.Account.insertSubscription(s); err != nil {
		return protocol.ErrInvalidSubject
	}
	if c.subs == nil {
		c.subs = make(map[string]*Subscription, 1)
	}
	c.subs[s.sid] = s
	c.addShadowsLocked(s)
	return nil
}

// Unsubscribe removes a subscription; removing it twice does nothing.
func (c *Conn) Unsubscribe(s *Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unsubscribeLocked(s)
}

func (c *Conn) unsubscribeLocked(s *Subscription) {
	if c.subs[s.sid] != s || s.closed.Load() {
		return
	}
	delete(c.subs, s.sid)
	s.remove()
}

// remove takes the subscription out of its account, once.
func (s *Subscription) remove() {
	s.removeShadows()
	s.closed.Store(true)
	s.acc.removeSubscription(s)
}

// endSubscriptions ends the subscriptions of a connection that has closed. It still
// lists them: monitoring shows what it had. [M-4]
func (c *Conn) endSubscriptions() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.subs {
		if !s.closed.Load() {
			s.remove()
		}
	}
}

// UnsubscribeSID removes the subscription of a sid now, or after max deliveries
// counted from its beginning; an unknown sid is ignored. [P-14]
func (c *Conn) UnsubscribeSID(sid []byte, max uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteActivity()
	if s := c.subs[string(sid)]; s != nil && (max == 0 || s.setMax(max)) {
		c.unsubscribeLocked(s)
	}
}

// UnsubscribeAll removes every subscription.
func (c *Conn) UnsubscribeAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.subs {
		c.unsubscribeLocked(s)
	}
	c.subs = nil
}

// Subscriptions lists the connection's subscriptions in no order.
func (c *Conn) Subscriptions() []*Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]*Subscription, 0, len(c.subs))
	for _, s := range c.subs {
		list = append(list, s)
	}
	return list
}

// SubscriptionCount returns the number of the connection's subscriptions.
func (c *Conn) SubscriptionCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.subs)
}
