package meter

import (
	"sync"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
)

// The limits on what an account's closed connections have counted.
const (
	maxDepartedSamples = 256  // with their instances
	maxDepartedFlows   = 2000 // without
)

// Account has an account's share of the budget, and what its closed connections have counted. It is safe for concurrent
// use.
type Account struct {
	budget         *Budget
	flows, buckets share

	mu       sync.Mutex // guards the fields below
	samples  []flows.Sample
	departed map[flows.Key]*departedFlow
}

// departedFlow keeps the place of a flow whose clients come and go, and has the counts that Account.samples has no room
// for.
type departedFlow struct {
	sample *flows.Sample // nil if there are none
	usedAt mono.Time
}

// Init must precede all other use.
func (a *Account) Init(b *Budget) {
	a.budget = b
	a.flows.all, a.flows.limit = &b.flows, maxFlowBytes
	a.buckets.all, a.buckets.limit = &b.buckets, maxBucketBytes
}

// hasRoomForFlows reports whether flows may take n more bytes.
func (a *Account) hasRoomForFlows(n int, hasFailures bool) bool {
	return a.flows.hasRoom(n, flows.WithReserve(a.flows.capacity(), hasFailures)) && !a.budget.lacksMemory.Load()
}

func (a *Account) hasRoomForBuckets(n int) bool {
	return a.buckets.hasRoom(n*bucketBytes, a.buckets.capacity()) && !a.budget.lacksMemory.Load()
}

// Keep keeps the last samples of a connection until the next Take.
func (a *Account) Keep(samples []flows.Sample, now mono.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range samples {
		f := a.ensureDepartedLocked(&s)
		f.usedAt = now
		switch {
		case len(a.samples) < maxDepartedSamples && a.hasRoomForFlows(flowBytes, false):
			a.samples = append(a.samples, s)
			a.flows.add(flowBytes)
		case f.sample == nil:
			s.Instance = flows.Instance{}
			f.sample = &s
		default:
			f.sample.Add(&s)
		}
	}
}

// ensureDepartedLocked returns the place for s. If there is no room, it gives s a coarser key.
func (a *Account) ensureDepartedLocked(s *flows.Sample) *departedFlow {
	hasFailures := s.Counts.HasFailures()
	isFull := len(a.departed) >= flows.WithReserve(maxDepartedFlows, hasFailures) || !a.hasRoomForFlows(flowBytes, hasFailures)
	if a.departed[s.Key] == nil && isFull && len(a.departed) >= freeFlows {
		s.Key, s.Pattern = s.Key.RestOfAccount(), flows.Pattern{}
	}
	if a.departed == nil {
		a.departed = make(map[flows.Key]*departedFlow)
	}
	if a.departed[s.Key] == nil {
		a.departed[s.Key] = new(departedFlow)
		a.flows.add(flowBytes)
	}
	return a.departed[s.Key]
}

// Take appends what has been kept to samples, and forgets it.
func (a *Account) Take(samples []flows.Sample, now mono.Time) []flows.Sample {
	a.mu.Lock()
	defer a.mu.Unlock()
	samples = append(samples, a.samples...)
	a.flows.add(-flowBytes * len(a.samples))
	a.samples = nil
	for key, f := range a.departed {
		if f.sample != nil {
			samples = append(samples, *f.sample)
			f.sample = nil
		} else if now.Sub(f.usedAt) > maxIdleTime {
			delete(a.departed, key)
			a.flows.add(-flowBytes)
		}
	}
	return samples
}
