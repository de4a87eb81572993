package failover

import (
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// Tracker is a server's core.Failover. It is safe for concurrent use.
type Tracker struct {
	// Immutable after construction.
	broker  *core.Broker
	index   Index
	cluster Cluster
	seed    maphash.Seed
	stop    chan struct{}

	heldBytes memlimit.Share // of all accounts' held messages
	copyBytes memlimit.Share // of all accounts' copies of requests under way
	workers   group.Group

	mu       sync.Mutex // guards the fields below; taken after a table's lock
	tables   map[*core.Account]*table
	isClosed bool
}

// New returns a tracker with no messages.
func New(b *core.Broker, index Index, cluster Cluster) *Tracker {
	return &Tracker{broker: b, index: index, cluster: cluster, seed: maphash.MakeSeed(), stop: make(chan struct{}), tables: make(map[*core.Account]*table)}
}

// Steer implements core.Failover. It is on the hot path of message handling.
func (f *Tracker) Steer(p *core.Publisher, m *core.Msg, r *sublist.Result[*core.Subscription]) core.Steering {
	info, k := f.classify(m)
	if info == nil || !m.CanHold() {
		return core.SteerOn
	}
	to := findReceivers(info, k, p.Conn(), r)
	needsNoTracking := len(m.Reply) == 0 || !to.isRemote
	if to.isLive && needsNoTracking && !m.Account.HoldsMessages() {
		return core.SteerOn
	}
	t := f.lockTable(m.Account)
	if t == nil {
		return core.SteerOn
	}
	defer t.mu.Unlock()
	s := t.ensureStreamLocked(info)
	s.addGatewayLocked(&to, k, m.Subject)
	if !p.IsReplaying(m) && s.mustHoldLocked(p.Conn(), k, m, &to) {
		return s.holdLocked(p, k, m)
	}
	return s.trackLocked(p, k, m, &to)
}

// LinkClosing implements core.Failover.
func (f *Tracker) LinkClosing(c *core.Conn) {
	if !c.Kind().IsLeafnode() {
		f.ServerLost()
		f.keepInterestOfLeafnodes(c)
		return
	}
	// Leafnodes come and go, and few lead streams.
	for _, t := range f.listTables() {
		if t.account == c.Account() {
			t.doubtRequestsOver(c)
		}
	}
}

// ServerLost puts all requests under way in doubt, whichever link they took. A leadership transfer may have moved a
// pull request to the lost server. ServerLost does not block.
func (f *Tracker) ServerLost() {
	for _, t := range f.listTables() {
		t.doubtAll()
	}
}

// IsHolding reports whether any messages are held.
func (f *Tracker) IsHolding() bool { return f.heldBytes.Used() > 0 }

// Close releases the held messages, and waits for the tracker's goroutines.
func (f *Tracker) Close() {
	f.mu.Lock()
	f.isClosed = true
	f.mu.Unlock()
	close(f.stop)
	f.workers.Wait()
	f.heldBytes.Close()
	f.copyBytes.Close()
}

func (f *Tracker) isStopping() bool { return wake.IsClosed(f.stop) }

// pause returns after d, or when the tracker is closed.
func (f *Tracker) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.stop:
	}
}

// start runs fn on a goroutine that Close waits for. It returns false if the tracker is closed.
func (f *Tracker) start(name string, fn func()) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.isClosed {
		f.workers.Go(name, fn)
	}
	return !f.isClosed
}

// lockTable returns the account's table with its lock held, or nil if the tracker is closed.
func (f *Tracker) lockTable(acc *core.Account) *table {
	for {
		t, _ := acc.ResponseObserver().(*table)
		if t == nil {
			t = f.ensureTable(acc)
		}
		if t == nil {
			return nil
		}
		t.mu.Lock()
		if !t.isRetired {
			return t
		}
		t.mu.Unlock()
	}
}

func (f *Tracker) ensureTable(acc *core.Account) *table {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isClosed {
		return nil
	}
	t := f.tables[acc]
	if t == nil {
		t = newTable(f, acc)
		f.tables[acc] = t
		acc.SetResponseObserver(t)
		f.workers.Go("jetstream requests under way", t.run)
	}
	return t
}

func (f *Tracker) removeTable(t *table) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.tables, t.account)
	t.account.SetResponseObserver(nil)
}

func (f *Tracker) listTables() []*table {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.tables))
}

func (f *Tracker) hash(subject []byte) uint64 { return maphash.Bytes(f.seed, subject) }
