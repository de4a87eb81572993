package gateway

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
)

// interestMode describes how much of its interest in an account the remote cluster has sent so far.
type interestMode uint8

const (
	modeNone          interestMode = iota // no plain subscriptions sent yet; only queue groups are sent messages
	modeTransitioning                     // the remote cluster is sending its interest
	modeInterestOnly                      // the remote cluster has sent all its interest
)

// InterestOnly is the mode that monitoring shows for an account once its complete interest has been sent.
const InterestOnly = "Interest-Only"

// String returns the name that monitoring shows for the mode.
func (m interestMode) String() string {
	switch m {
	case modeTransitioning:
		return "Transitioning"
	case modeInterestOnly:
		return InterestOnly
	}
	return "Optimistic"
}

// remoteInterest holds the subscriptions that a remote cluster has announced, by account.
type remoteInterest struct {
	// onChange is called whenever an interest is added or removed, in the order of the changes. The field is immutable.
	onChange func(account string, i link.Interest, by int32)

	mu       sync.RWMutex // guards the fields below
	accounts map[string]*accountInterest
	ended    bool // the connection has closed
}

// accountInterest is another cluster's interest in one account.
type accountInterest struct {
	mode       atomic.Uint32 // an interestMode
	noInterest atomic.Bool   // the cluster has sent A-: it wants none of the account's messages
	subs       *sublist.Sublist[*interestEntry]
	entries    map[string]*interestEntry // the subscriptions in subs, keyed by their RS+ arguments without the weight
	queueCount int                       // number of entries that are queue subscriptions
}

// interestEntry is a subscription that a remote cluster has announced.
type interestEntry struct{ subject, queue string }

// forAccount returns the remote cluster's interest in an account, or nil if the cluster has announced nothing for the
// account.
func (w *remoteInterest) forAccount(account string) *accountInterest {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.accounts[account]
}

// match looks up a subject in the remote cluster's interest in an account. It reports whether a plain subscription
// matches, and returns the matching queue groups.
func (w *remoteInterest) match(account string, subject []byte) (plain bool, groups []sublist.Group[*interestEntry]) {
	i := w.forAccount(account)
	if i == nil {
		return false, nil
	}
	return i.matchesToForward(i.subs.Match(subject))
}

// matchesToForward returns the part of the match result r that is used for forwarding messages. It reports whether a
// plain subscription matches, and lists the matching queue groups. Plain subscriptions count only after the remote
// cluster has sent all its interest. [G-12] [G-14]
func (i *accountInterest) matchesToForward(r *sublist.Result[*interestEntry]) (plain bool, groups []sublist.Group[*interestEntry]) {
	if i.noInterest.Load() {
		return false, nil
	}
	return len(r.Plain) > 0 && i.isFullyReceived(), r.Queues
}

// isFullyReceived reports whether the other cluster has sent all its interest.
func (i *accountInterest) isFullyReceived() bool {
	return interestMode(i.mode.Load()) == modeInterestOnly
}

// has reports whether the remote cluster has announced a subscription with exactly this subject and queue group.
func (w *remoteInterest) has(account string, subject []byte, queue string) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	i := w.accounts[account]
	return i != nil && !i.noInterest.Load() && (queue != "" || i.isFullyReceived()) && i.subs.HasSubscription(subject, queue)
}

// accountLocked returns the interest in an account, creating an empty entry if necessary.
func (w *remoteInterest) accountLocked(account string) *accountInterest {
	i := w.accounts[account]
	if i == nil {
		if w.accounts == nil {
			w.accounts = make(map[string]*accountInterest)
		}
		i = &accountInterest{subs: sublist.New[*interestEntry](), entries: make(map[string]*interestEntry)}
		w.accounts[account] = i
	}
	return i
}

// add stores a subscription of the remote cluster. A plain subscription is ignored unless the other server has begun
// to send its complete interest in the account. [G-12]
func (w *remoteInterest) add(account, key string, v *interestEntry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return
	}
	i := w.accountLocked(account)
	isIgnored := v.queue == "" && interestMode(i.mode.Load()) == modeNone
	if isIgnored || i.entries[key] != nil {
		return
	}
	if err := i.subs.Insert(v.subject, v.queue, v); err != nil {
		return
	}
	i.entries[key] = v
	if v.queue != "" {
		i.queueCount++
	}
	w.onChange(account, link.Interest{Subject: v.subject, Queue: v.queue}, 1)
}

func (w *remoteInterest) remove(account, key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.accounts[account]
	if i == nil || i.entries[key] == nil {
		return
	}
	v := i.entries[key]
	delete(i.entries, key)
	i.subs.Remove(v.subject, v.queue, v)
	if v.queue != "" {
		i.queueCount--
	}
	w.onChange(account, link.Interest{Subject: v.subject, Queue: v.queue}, -1)
}

// close removes all interest after the connection has closed. It empties each subscription list, because publishers may
// still have the lists cached.
func (w *remoteInterest) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
	for account, i := range w.accounts {
		for _, v := range i.entries {
			i.subs.Remove(v.subject, v.queue, v)
			w.onChange(account, link.Interest{Subject: v.subject, Queue: v.queue}, -1)
		}
	}
	w.accounts = nil
}

func (w *remoteInterest) setMode(account string, m interestMode) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.accountLocked(account)
	i.mode.Store(uint32(m))
	i.noInterest.Store(false)
}

// setNoInterest records whether the other cluster has said (with A-) that it wants none of an account's messages.
// [G-20]
func (w *remoteInterest) setNoInterest(account string, none bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.accountLocked(account)
	i.noInterest.Store(none && i.queueCount == 0)
}

// handleInterest handles an operation with which the other server announces or withdraws interest in a subject or an
// account.
func (c *Conn) handleInterest(op protocol.Op, p *protocol.Parser) error {
	account := string(p.Account)
	switch op {
	case protocol.OpSubscribe:
		c.interest.add(account, string(p.Key), &interestEntry{string(p.Subject), string(p.Queue)})
	case protocol.OpUnsubscribe:
		c.interest.remove(account, string(p.Key))
	case protocol.OpAccountSub:
		c.interest.setNoInterest(account, false)
		c.manager.deps.AccountChanged(account)
	case protocol.OpAccountUnsub:
		c.interest.setNoInterest(account, true)
		c.manager.deps.AccountChanged(account)
	case protocol.OpMsg, protocol.OpHMsg:
		return link.SilentCloseError(protocol.ProtocolViolation) // [G-36]
	}
	return nil
}

// HasInterest reports whether any remote cluster has interest in a subject.
func (m *Manager) HasInterest(acc *core.Account, subject []byte) bool {
	return slices.ContainsFunc(m.Outbound(), func(c *Conn) bool {
		plain, groups := c.interest.match(acc.Name(), subject)
		return plain || len(groups) > 0
	})
}

// HasSubscription reports whether any remote cluster has a subscription to exactly this subject. It looks for a
// member of the given queue group, or for a plain subscription if queue is empty.
func (m *Manager) HasSubscription(acc *core.Account, subject []byte, queue string) bool {
	return slices.ContainsFunc(m.Outbound(), func(c *Conn) bool { return c.interest.has(acc.Name(), subject, queue) })
}

// Subscriptions implements core.Gateways.
func (m *Manager) Subscriptions(acc *core.Account, subject []byte) (list []core.GatewaySubscription) {
	for _, c := range m.Outbound() {
		for _, e := range c.interest.matchingEntries(acc.Name(), subject) {
			list = append(list, core.GatewaySubscription{Cluster: c.DialedCluster(), Subject: e.subject, Queue: e.queue})
		}
	}
	return list
}

// AppendInterest implements core.Gateways.
func (m *Manager) AppendInterest(dst []sublist.Key, acc *core.Account, subject []byte) []sublist.Key {
	for _, c := range m.Outbound() {
		dst = c.interest.appendKeys(dst, acc.Name(), subject)
	}
	return dst
}

// appendKeys is like matchingEntries, but allocates nothing.
func (w *remoteInterest) appendKeys(dst []sublist.Key, account string, subject []byte) []sublist.Key {
	w.mu.RLock()
	defer w.mu.RUnlock()
	i := w.accounts[account]
	if i == nil {
		return dst
	}
	var buf [8]*sublist.Result[*interestEntry]
	for _, r := range i.subs.AppendMatches(buf[:0], subject) {
		plain, groups := i.matchesToForward(r)
		if plain {
			dst = append(dst, sublist.Key{Subject: r.Plain[0].subject})
		}
		for _, g := range groups {
			dst = append(dst, sublist.Key{Subject: g.Members[0].subject, Queue: g.Name})
		}
	}
	return dst
}

// matchingEntries returns the subscriptions for which a message on subject is forwarded to the remote cluster. If
// subject is nil, it returns all subscriptions in the account.
func (w *remoteInterest) matchingEntries(account string, subject []byte) (list []*interestEntry) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	i := w.accounts[account]
	if i == nil {
		return nil
	}
	if subject == nil {
		return slices.Collect(maps.Values(i.entries))
	}
	r := i.subs.Match(subject)
	plain, groups := i.matchesToForward(r)
	if plain {
		list = append(list, r.Plain...)
	}
	for _, g := range groups {
		list = append(list, g.Members...)
	}
	return list
}

// AccountSummary summarizes a remote cluster's interest in one account, for monitoring.
type AccountSummary struct {
	Name   string
	Mode   string // the interest mode, spelled as in nats-server
	Plain  int    // number of subscriptions without a queue group
	Queues int    // number of queue subscriptions
}

// Accounts returns a summary of the remote cluster's interest in each account, in no particular order.
func (c *Conn) Accounts() []AccountSummary {
	c.interest.mu.RLock()
	defer c.interest.mu.RUnlock()
	var list []AccountSummary
	for name, i := range c.interest.accounts {
		list = append(list, AccountSummary{name, interestMode(i.mode.Load()).String(), len(i.entries) - i.queueCount, i.queueCount})
	}
	return list
}

// AnnouncedAccounts returns the accounts for which this server has sent its complete interest to the other cluster.
func (c *Conn) AnnouncedAccounts() []string {
	c.sentAccounts.mu.Lock()
	defer c.sentAccounts.mu.Unlock()
	return slices.Sorted(maps.Keys(c.sentAccounts.accounts))
}

// EachInterest calls f for each subscription that the remote cluster has announced.
func (c *Conn) EachInterest(f func(account, subject, queue string)) {
	c.interest.mu.RLock()
	defer c.interest.mu.RUnlock()
	for name, i := range c.interest.accounts {
		for _, v := range i.entries {
			f(name, v.subject, v.queue)
		}
	}
}
