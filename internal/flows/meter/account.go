package meter

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
)

// The limits of an account on one server. Each account has its own, so that none can take the room of another.
const (
	maxAccountFlows   = 20_000 // on all connections, of about 300 bytes each
	maxAccountBuckets = 32_768 // of Requests, of 272 bytes each

	maxDepartedSamples = 256  // of closed connections, with their instances
	maxDepartedFlows   = 2000 // of closed connections, without
)

// Account has the budget of an account's meters, and what its closed connections have counted. The zero value is
// ready, and it is safe for concurrent use.
type Account struct {
	numFlows, numBuckets atomic.Int32
	lacksMemory          atomic.Bool

	mu       sync.Mutex // guards the fields below
	samples  []flows.Sample
	departed map[flows.Key]*departedFlow
}

// departedFlow keeps the place of a flow whose clients come and go, and has the counts that Account.samples has no room
// for.
type departedFlow struct {
	counts    flows.Counts
	hasCounts bool
	usedAt    mono.Time
}

// SetLacksMemory sets whether the server is short of memory. The meters then grow only by what each gets for free. They
// cannot ask for themselves, because the answer may wait for a garbage collection.
func (a *Account) SetLacksMemory(lacks bool) { a.lacksMemory.Store(lacks) }

func (a *Account) hasRoomForFlow() bool {
	return a.numFlows.Load() < maxAccountFlows && !a.lacksMemory.Load()
}

func (a *Account) hasRoomForBuckets(n int) bool {
	return int(a.numBuckets.Load())+n <= maxAccountBuckets && !a.lacksMemory.Load()
}

// Keep keeps the last samples of a connection until the next Take.
func (a *Account) Keep(samples []flows.Sample, now mono.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range samples {
		if a.departed[s.Key] == nil && len(a.departed) >= maxDepartedFlows {
			s.Key = flows.Key{Account: s.Key.Account, Role: s.Key.Role, Client: flows.Other, Subject: flows.Other}
		}
		f := a.departed[s.Key]
		if f == nil {
			if a.departed == nil {
				a.departed = make(map[flows.Key]*departedFlow)
			}
			f = new(departedFlow)
			a.departed[s.Key] = f
		}
		f.usedAt = now
		if len(a.samples) < maxDepartedSamples {
			a.samples = append(a.samples, s)
			continue
		}
		f.counts.Add(s.Counts)
		f.hasCounts = true
	}
}

// Take appends what has been kept to samples, and forgets it.
func (a *Account) Take(samples []flows.Sample, now mono.Time) []flows.Sample {
	a.mu.Lock()
	defer a.mu.Unlock()
	samples = append(samples, a.samples...)
	a.samples = nil
	for key, f := range a.departed {
		if f.hasCounts {
			samples = append(samples, flows.Sample{Key: key, Counts: f.counts})
			f.counts, f.hasCounts = flows.Counts{}, false
		} else if now.Sub(f.usedAt) > maxIdleTime {
			delete(a.departed, key)
		}
	}
	return samples
}
