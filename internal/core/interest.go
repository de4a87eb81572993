package core

import (
	"iter"
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/protocol"
)

// NoOrigin is the placeholder for the origin cluster of a leafnode that has no cluster name. [route.md 11]
const NoOrigin = "_"

// insertSubscription adds a subscription to the account's index.
func (a *Account) insertSubscription(s *Subscription) error {
	if s.isInert() && subject.Valid(s.subject) {
		return nil
	}
	isHidden, err := a.addToIndex(s)
	if isHidden {
		warnOfExcludedLogin(s)
	}
	a.updateImportedInboxes(s.subject)
	return err
}

func (a *Account) addToIndex(s *Subscription) (isHidden bool, err error) {
	a.interestMu.Lock()
	defer a.unlockInterestOf(s)
	if err := a.subs.Insert(s.subject, s.queue, s); err != nil {
		return false, err
	}
	a.noteInsertedLocked(s)
	return s.isHidden, nil
}

func (a *Account) noteInsertedLocked(s *Subscription) {
	if a.hasCallout() {
		a.classifyLoginInterestLocked(s)
	}
	a.broker.subscriptions.Add(1)
	if a.matchesSingleServiceReply(s.subject) {
		a.singleResponseSubs.Add(1)
	}
	a.notifyObserversLocked(s, s.weight.Load())
}

// removeSubscription removes s from the account's index, and ends the latency measurements that depended on it.
func (a *Account) removeSubscription(s *Subscription) {
	a.removeFromIndex(s)
	a.updateImportedInboxes(s.subject)
	a.checkMeasurementsOf(s)
}

func (a *Account) removeFromIndex(s *Subscription) {
	a.interestMu.Lock()
	defer a.unlockInterestOf(s)
	if a.subs.Remove(s.subject, s.queue, s) {
		a.noteRemovedLocked(s)
	}
}

func (a *Account) noteRemovedLocked(s *Subscription) {
	a.broker.subscriptions.Add(-1)
	if a.matchesSingleServiceReply(s.subject) {
		a.singleResponseSubs.Add(-1)
	}
	a.notifyObserversLocked(s, -s.weight.Load())
	delete(a.callout.aliases, s)
}

// replaceSubscriptions removes some subscriptions of imports and adds others, so that each message matches either the
// old ones or the new ones. It ignores those of other accounts. The removed ones are not closed, because a message that
// has matched one must still be delivered. Other servers learn of the new ones first, so their interest has no gap.
func (a *Account) replaceSubscriptions(removed, added []*Subscription) {
	isLeftOut := func(s *Subscription) bool { return s.acc != a || s.isInert() || !subject.Valid(s.subject) }
	removed = slices.DeleteFunc(slices.Clone(removed), isLeftOut)
	added = slices.DeleteFunc(slices.Clone(added), isLeftOut)
	var hidden *Subscription
	a.WithInterestLock(func() {
		a.subs.Replace(removed, added, func(s *Subscription) sublist.Key { return sublist.Key{Subject: s.subject, Queue: s.queue} })
		for _, s := range added {
			a.noteInsertedLocked(s)
			if s.isHidden {
				hidden = s
			}
		}
		for _, s := range removed {
			a.noteRemovedLocked(s)
		}
	})
	if hidden != nil {
		warnOfExcludedLogin(hidden)
	}
	for _, s := range removed {
		a.checkMeasurementsOf(s)
	}
}

// setWeight changes how many members of a queue group a subscription stands for.
func (a *Account) setWeight(s *Subscription, weight int32) {
	a.interestMu.Lock()
	defer a.unlockInterest()
	if by := weight - s.weight.Swap(weight); by != 0 && s.queue != "" && !s.closed.Load() {
		a.notifyObserversLocked(s, by)
	}
}

// notifyObserversLocked notifies the subscription observers that s now represents delta more subscribers (fewer, if
// delta is negative).
func (a *Account) notifyObserversLocked(s *Subscription, delta int32) {
	if s.queue != "" && s.conn != nil && s.conn.Kind().IsLink() {
		a.remoteQueueMembers.Add(int64(delta))
	}
	if s.indicatesMQTTShare() {
		a.mqttShareMembers.Add(int64(delta))
	}
	a.announceLocked(s, delta)
}

func (a *Account) announceLocked(s *Subscription, delta int32) {
	if s.isWithdrawn || s.isHidden {
		return
	}
	for _, o := range a.broker.subscriptionObservers {
		o.SubscriptionChanged(s, delta)
	}
	if alias := a.callout.aliases[s]; alias != nil {
		a.announceLocked(alias, delta)
	}
}

// SendInterest is like Send for a caller that holds the interest lock of acc. The bytes are written when that lock has
// been released, because a write takes ten times as long as the rest of a subscription, and the account's other clients
// would wait for it.
func (c *Conn) SendInterest(acc *Account, bytes []byte) {
	c.queue(bytes)
	if acc.announcedLinks == nil {
		acc.announcedLinks = make(map[*Conn]struct{})
	}
	acc.announcedLinks[c] = struct{}{}
}

// unlockInterest releases interestMu, and then writes what SendInterest has queued.
//
// It does not wait for the end of the batch, because a request may take another link than the interest in its reply
// subject. Writing at once usually gives the interest a head start. Order is guaranteed only within one link.
func (a *Account) unlockInterest() {
	var buffer [8]*Conn
	links := buffer[:0]
	for c := range a.announcedLinks {
		links = append(links, c)
	}
	clear(a.announcedLinks)
	a.interestMu.Unlock()
	for _, c := range links {
		c.flushQueued(true)
	}
}

// WithInterestLock calls fn with the account's interest lock held, so that no subscription can be added or removed
// meanwhile.
func (a *Account) WithInterestLock(fn func()) {
	a.interestMu.Lock()
	defer a.unlockInterest()
	fn()
}

// WithSubscriptions calls fn with an iterator over the account's subscriptions, including those that announce the
// source subjects of mappings or login requests, and excluding withdrawn and hidden ones. The subscriptions cannot
// change while fn runs.
func (a *Account) WithSubscriptions(fn func(all iter.Seq[*Subscription])) {
	a.interestMu.Lock()
	defer a.unlockInterest()
	fn(func(yield func(*Subscription) bool) {
		for _, s := range a.mappingSources {
			if !yield(s) {
				return
			}
		}
		for s, alias := range a.callout.aliases {
			if !s.isWithdrawn && !yield(alias) {
				return
			}
		}
		for s := range a.Subscriptions() {
			if !s.isWithdrawn && !s.isHidden && !yield(s) {
				return
			}
		}
	})
}

// AddHandler creates an internal subscription whose messages are passed to h; queue may be empty. The subscription
// receives messages, and is announced to other servers, in the same way as a client's.
func (a *Account) AddHandler(subject, queue string, h MsgHandler, opts ...HandlerOption) (*Subscription, error) {
	s := newSubscription(a, nil, []byte(subject), []byte(queue), nil, mono.Now())
	s.handler, s.batchesInterest = withPanicRecovery(h, opts), slices.Contains(opts, WithBatchedInterest)
	s.isPreferred, s.servesUsers = slices.Contains(opts, WithLocalPreference), slices.Contains(opts, withUsersAsReceivers)
	s.isOfflineStream = slices.Contains(opts, asOfflineStream)
	if err := a.insertSubscription(s); err != nil {
		return nil, err
	}
	return s, nil
}

// AddPrivateHandler is like AddHandler, but the subscription is announced only to leafnodes.
func (a *Account) AddPrivateHandler(subject string, h MsgHandler, opts ...HandlerOption) (*Subscription, error) {
	s := a.newPrivateHandler(subject, h, opts...)
	if err := a.insertSubscription(s); err != nil {
		return nil, err
	}
	return s, nil
}

func (a *Account) newPrivateHandler(subject string, h MsgHandler, opts ...HandlerOption) *Subscription {
	s := newSubscription(a, nil, []byte(subject), nil, nil, mono.Now())
	s.handler = withPanicRecovery(h, opts)
	s.private = true
	s.servesUsers = slices.Contains(opts, withUsersAsReceivers)
	return s
}

// SubscribeForLoopDetection subscribes to the subject with which this server detects leafnode loops. This subscription
// is announced to all other servers. It is an exception: other local subscriptions to loop detection subjects are not
// announced to routes and gateways. [L-8]
func (a *Account) SubscribeForLoopDetection(subject string) error {
	s := newSubscription(a, nil, []byte(subject), nil, nil, mono.Now())
	s.handler, s.private = func(*Publisher, *Subscription, *Msg) bool { return false }, false
	return a.insertSubscription(s)
}

// RemoveHandler removes a subscription that AddHandler created. A message whose delivery is in progress may still reach
// the handler.
func (a *Account) RemoveHandler(s *Subscription) {
	s.closed.Store(true)
	a.removeSubscription(s)
	a.removeHandlerShadowSubs(s)
}

// Subscribe adds a subscription for the connection. If sid is already in use, the existing subscription is kept and
// no new one is added. Permissions are checked first, then the subscription limit, then the validity of the subject.
// [P-13]
func (c *Conn) Subscribe(subject, queue, sid []byte) error {
	if c.lacksMemoryForSubscription() && !c.HasSID(string(sid)) {
		return protocol.ErrMaxSubscriptions
	}
	numKept := c.deliverKept(subject, queue, sid)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeReason.Load() != 0 {
		return nil
	}
	g := c.grant.Load()
	if e := g.Permissions.CheckSubscription(subject, queue); e != nil {
		c.broker.log.Errorf("%s - Subscription Violation - %s", c, describeSubscription(subject, queue, sid))
		c.ReportDeniedSubscription(string(subject), string(queue), 0)
		return e
	}
	if c.maxSubs == ZeroLimit {
		return protocol.ErrMaxSubscriptions
	}
	if c.maxSubs > 0 && len(c.subs) >= c.maxSubs {
		c.ReportDeniedSubscription(string(subject), string(queue), c.maxSubs)
		return protocol.ErrMaxSubscriptions
	}
	if isEnvelope(queue) {
		return protocol.ErrInvalidSubject
	}
	if _, used := c.subs[string(sid)]; used {
		return nil
	}
	c.recordActivity()
	s := newSubscription(g.Account, c, subject, queue, sid, c.lastRead.Load())
	s.needsDeliveryCheck.Store(c.needsDeliveryCheck(s, g.Permissions))
	s.isWithdrawn = c.isWithdrawn
	s.countKept(numKept)
	if err := g.Account.insertSubscription(s); err != nil {
		return protocol.ErrInvalidSubject
	}
	if c.subs == nil {
		c.subs = make(map[string]*Subscription, 1)
	}
	c.subs[s.sid] = s
	s.addShadows()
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
	if s.HasPulls() {
		c.ensureOpenRequests().pulls.forgetPulls(s)
	}
}

// remove marks s as closed and removes it from its account. It also removes the copies of s that stream imports have
// added to other accounts. Call it only once.
func (s *Subscription) remove() {
	s.removeShadows()
	s.closed.Store(true)
	s.acc.removeSubscription(s)
}

// removeAllSubscriptions removes the subscriptions of a closed connection from their accounts. They stay in c.subs, so
// that monitoring can show which subscriptions the connection had. [M-4]
func (c *Conn) removeAllSubscriptions() {
	if t := c.broker.responseTracer; t != nil {
		t.ForgetRequester(c) // a response is followed only for its subscriber
	}
	if w := c.broker.witness; w != nil {
		w.NoteDeparture(c)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changeInBatches(maps.Values(c.subs), func(s *Subscription) {
		if !s.closed.Load() {
			s.remove()
		}
	})
}

// UnsubscribeSID removes the subscription with the given sid. If max is not 0, the removal happens once the
// subscription has received max messages in total. An unknown sid is ignored. [P-14]
func (c *Conn) UnsubscribeSID(sid []byte, max uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recordActivity()
	if s := c.subs[string(sid)]; s != nil && (max == 0 || s.setMaxMsgs(max)) {
		if w := c.broker.witness; w != nil && max == 0 {
			w.NoteUnsubscribe(s)
		}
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

// Subscriptions returns the connection's subscriptions, in no particular order.
func (c *Conn) Subscriptions() []*Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]*Subscription, 0, len(c.subs))
	for _, s := range c.subs {
		list = append(list, s)
	}
	return list
}

// HasSID reports whether the connection has a subscription with the given sid.
func (c *Conn) HasSID(sid string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subs[sid] != nil
}

// SubscriptionCount returns the number of the connection's subscriptions.
func (c *Conn) SubscriptionCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.subs)
}

// HandlerOption is an option of an internal subscription.
type HandlerOption uint8

const (
	// WithTraceOnly passes trace-only messages to a handler, which must not act on them. Without this option the
	// handler is not called for such a message, and the message counts as accepted.
	WithTraceOnly HandlerOption = 1 + iota
	// WithBatchedInterest is for subscriptions that come and go in large numbers, such as those of consumers. Routes
	// announce them from another goroutine, so that many share a socket write. The order of a route's output does not
	// change.
	WithBatchedInterest
	// WithLocalPreference makes a member of a queue group take the messages that its own server distributes to the
	// group, so that those of one publisher keep their order.
	WithLocalPreference
	// withUsersAsReceivers is for the handlers of imports and of users' streams, which get no subject that is private
	// to servers.
	withUsersAsReceivers
	// asOfflineStream is for AddOfflineStreamHandler.
	asOfflineStream
)
