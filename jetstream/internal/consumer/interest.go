package consumer

import (
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
)

// InterestNotifier notifies push consumers when their deliver subjects gain or lose subscribers, and consumers with
// many waiting pulls when any subject of their account does. All consumers of a server share one InterestNotifier. Its
// zero value is ready to use.
type InterestNotifier struct {
	Changed wake.Signal // notified when any subject of any account gains or loses subscribers

	mu      sync.RWMutex // guards the fields below
	watched map[deliverSubject][]*Consumer
	pulled  map[string]map[*Consumer]struct{} // by account; see watchPulls
}

// deliverSubject identifies the deliver subject of push consumers within an account.
type deliverSubject struct{ account, subject string }

// watch registers a consumer to be notified when its deliver subject gains or loses subscribers. Calling the returned
// function ends the notifications.
func (i *InterestNotifier) watch(c *Consumer) (stop func()) {
	key := deliverSubject{c.env.Account.Name(), c.cfg.DeliverSubject}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.watched == nil {
		i.watched = make(map[deliverSubject][]*Consumer)
	}
	i.watched[key] = append(i.watched[key], c)
	return func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		list := i.watched[key]
		if at := slices.Index(list, c); at >= 0 {
			list = slices.Delete(list, at, at+1)
		}
		i.watched[key] = list
		if len(list) == 0 {
			delete(i.watched, key)
		}
	}
}

// watchPulls makes the next change of interest in the account of c schedule a scan of its pulls.
func (i *InterestNotifier) watchPulls(c *Consumer) {
	account := c.env.Account.Name()
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.pulled == nil {
		i.pulled = make(map[string]map[*Consumer]struct{})
	}
	if i.pulled[account] == nil {
		i.pulled[account] = make(map[*Consumer]struct{})
	}
	i.pulled[account][c] = struct{}{}
}

// unwatchPulls undoes watchPulls.
func (i *InterestNotifier) unwatchPulls(c *Consumer) {
	account := c.env.Account.Name()
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.pulled[account], c)
	if len(i.pulled[account]) == 0 {
		delete(i.pulled, account)
	}
}

// takePulled removes and returns the consumers of an account that have called watchPulls.
func (i *InterestNotifier) takePulled(account string) map[*Consumer]struct{} {
	i.mu.RLock()
	isEmpty := i.pulled[account] == nil
	i.mu.RUnlock()
	if isEmpty {
		return nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	consumers := i.pulled[account]
	delete(i.pulled, account)
	return consumers
}

// findOther returns another push consumer of this server that has the deliver subject of c, or nil.
func (i *InterestNotifier) findOther(c *Consumer) *Consumer {
	i.mu.RLock()
	defer i.mu.RUnlock()
	for _, other := range i.watched[deliverSubject{c.env.Account.Name(), c.cfg.DeliverSubject}] {
		if other != c {
			return other
		}
	}
	return nil
}

// SubscriptionChanged is called when a client or another server adds or removes a subscription.
func (i *InterestNotifier) SubscriptionChanged(s *core.Subscription) {
	i.RemoteInterestChanged(s.Account().Name(), s.Subject())
}

// RemoteInterestChanged is called when another cluster gains or loses interest in a subject of an account. An empty
// subject means that the interest in any subject may have changed.
func (i *InterestNotifier) RemoteInterestChanged(account, subject string) {
	i.Changed.Notify()
	for _, c := range i.consumers(account, subject) {
		c.stream.Enqueue(c.push.checkInterest)
	}
	for c := range i.takePulled(account) {
		c.stream.Enqueue(c.pulls.scheduleScan)
	}
}

// consumers returns an account's push consumers that deliver to subject, or all of them if subject is empty.
func (i *InterestNotifier) consumers(account, subject string) (list []*Consumer) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	if subject != "" {
		return slices.Clone(i.watched[deliverSubject{account, subject}])
	}
	for key, consumers := range i.watched {
		if key.account == account {
			list = append(list, consumers...)
		}
	}
	return list
}
