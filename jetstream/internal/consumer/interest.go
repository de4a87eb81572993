package consumer

import (
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
)

// InterestNotifier notifies push consumers and mirrors when a subject gains or loses subscribers, and consumers with
// many waiting pulls when any subject of their account does. All streams of a server share one InterestNotifier. Its
// zero value is ready to use.
type InterestNotifier struct {
	Changed wake.Signal // notified when any subject of any account gains or loses subscribers

	mu      sync.RWMutex // guards the fields below
	watched map[watchedSubject][]*watcher
	pulled  map[string]map[*Consumer]struct{} // by account; see watchPulls
}

// watchedSubject identifies a subject within an account.
type watchedSubject struct{ account, subject string }

type watcher struct {
	notify   func()    // must not block
	consumer *Consumer // nil unless the subject is its deliver subject
}

// Watch calls notify, which must not block, when exactly this subject of an account gains or loses subscribers. Calling
// the returned function ends the notifications.
func (i *InterestNotifier) Watch(account, subject string, notify func()) (stop func()) {
	return i.add(watchedSubject{account, subject}, &watcher{notify: notify})
}

// watch registers a consumer to be notified when its deliver subject gains or loses subscribers. Calling the returned
// function ends the notifications.
func (i *InterestNotifier) watch(c *Consumer) (stop func()) {
	notify := func() { c.stream.Enqueue(c.push.checkInterest) }
	return i.add(watchedSubject{c.env.Account.Name(), c.cfg.DeliverSubject}, &watcher{notify, c})
}

func (i *InterestNotifier) add(key watchedSubject, w *watcher) (stop func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.watched == nil {
		i.watched = make(map[watchedSubject][]*watcher)
	}
	i.watched[key] = append(i.watched[key], w)
	return func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		list := i.watched[key]
		if at := slices.Index(list, w); at >= 0 {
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
	for _, other := range i.watched[watchedSubject{c.env.Account.Name(), c.cfg.DeliverSubject}] {
		if other.consumer != nil && other.consumer != c {
			return other.consumer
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
	for _, w := range i.listWatchers(account, subject) {
		w.notify()
	}
	for c := range i.takePulled(account) {
		c.stream.Enqueue(c.pulls.scheduleScan)
	}
}

// listWatchers returns the watchers of a subject in an account, or of all its subjects if subject is empty.
func (i *InterestNotifier) listWatchers(account, subject string) (list []*watcher) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	if subject != "" {
		return slices.Clone(i.watched[watchedSubject{account, subject}])
	}
	for key, watchers := range i.watched {
		if key.account == account {
			list = append(list, watchers...)
		}
	}
	return list
}
