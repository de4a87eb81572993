package jetstream

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// Leaders on several servers fill the same account, and the same servers. The periodic usage reports are too slow to
// stop them at a limit. So the streams that a server leads may grow by only an allowance: an equal share of a tenth of
// the limit. Then the server takes a census, in which it asks all servers for the sizes of their streams, and the
// allowance starts again. What a server does not know of is thus at most the other servers' allowances. A server that
// is cut off from the others gets no new allowance, because they go on without knowing of its growth. [JC-60]

const (
	// allowanceDivisor is the limit divided by the allowances of all servers together.
	allowanceDivisor = 10
	// censusLifetime is how long a census is a reason to refuse messages. Space may have been freed since.
	censusLifetime = 500 * time.Millisecond
)

// allowance tracks the growth of the streams that this server leads, either in one account or in all of them.
type allowance struct {
	last atomic.Pointer[census] // nil before the first census
	// growth is the change since the last census began. spent is the same, but does not fall below zero: another server
	// may have taken the space that was freed.
	growth, spent [api.MaxReplicas + 1][2]atomic.Int64 // by tier, then by rpc.StorageIndex

	mu      sync.Mutex
	running chan struct{} // closed when the census in progress ends; nil if there is none
}

func (a *allowance) add(tier int, kind api.Storage, by int64) {
	a.growth[tier][rpc.StorageIndex(kind)].Add(by)
	addAboveZero(&a.spent[tier][rpc.StorageIndex(kind)], by)
}

// usedBytes returns the usage of an account's tier according to the last census and the growth since, or 0 before the
// first census.
func (a *allowance) usedBytes(tier int, kind api.Storage) int64 {
	last := a.last.Load()
	if last == nil {
		return 0
	}
	return last.byTier.BytesInTier(tier).ForStorage(kind) + a.growth[min(tier, api.MaxReplicas)][rpc.StorageIndex(kind)].Load()
}

func addAboveZero(n *atomic.Int64, by int64) {
	for old := n.Load(); !n.CompareAndSwap(old, max(old+by, 0)); {
		old = n.Load()
	}
}

// startCensus starts a census of an account, or of all if the name is "", unless one is in progress. It returns a
// channel that is closed when that census ends.
func (a *allowance) startCensus(ce *clusterEngine, account string) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.running != nil {
		return a.running
	}
	done := make(chan struct{})
	a.running = done
	ce.engine.broker.Go("jetstream census", func() {
		defer close(done)
		a.replaceCensus(func() *census { return ce.takeCensus(account) })
		a.mu.Lock()
		defer a.mu.Unlock()
		a.running = nil
	})
	return done
}

// replaceCensus installs the result of take, and keeps only the growth since take was called. If the server is cut
// off, the previous sizes and all growth remain.
func (a *allowance) replaceCensus(take func() *census) {
	var growth, spent [api.MaxReplicas + 1]rpc.StoredBytes
	for tier := range growth {
		for kind := range growth[tier] {
			growth[tier][kind], spent[tier][kind] = a.growth[tier][kind].Load(), a.spent[tier][kind].Load()
		}
	}
	next := take()
	if next.cutOffWith > 0 {
		if last := a.last.Load(); last != nil {
			next.censusTotals = last.censusTotals
		}
		a.last.Store(next)
		return
	}
	a.last.Store(next)
	for tier := range growth {
		for kind := range growth[tier] {
			a.growth[tier][kind].Add(-growth[tier][kind])
			addAboveZero(&a.spent[tier][kind], -spent[tier][kind])
		}
	}
}

func replicasOf(c *api.StreamConfig) int { return min(max(c.Replicas, 1), api.MaxReplicas) }

// AddGrowth records that a stream which this server leads has grown, or shrunk if by is negative. It implements
// stream.allowanceHost.
func (acc *account) AddGrowth(c *api.StreamConfig, by int64) {
	if !acc.engine.clustered() {
		return
	}
	acc.allowance.add(0, c.Storage, by*int64(replicasOf(c)))
	acc.allowance.add(replicasOf(c), c.Storage, by)
	if c.Replicas > 1 {
		acc.engine.allowance.add(0, c.Storage, by)
	}
}

// shareOf returns one server's allowance under a limit. The servers that are offline keep theirs, because they may be
// running.
func shareOf(limit int64, st *cluster.State) int64 {
	return limit / allowanceDivisor / int64(max(len(st.Members), len(st.Present), 1))
}

// maintainAllowance starts the censuses that no publish starts: those of a server that is cut off, and those that tell
// the other servers of a change such as a purge. Call it periodically.
func (acc *account) maintainAllowance(ce *clusterEngine) {
	if last := acc.allowance.last.Load(); (last != nil && last.cutOffWith > 0) || acc.hasUntoldChange(ce.node.State()) {
		acc.allowance.startCensus(ce, acc.name)
	}
}

// hasUntoldChange reports whether the streams that this server leads have grown or shrunk by half an allowance since
// the last census.
func (acc *account) hasUntoldChange(st *cluster.State) bool {
	for replicas := 1; replicas <= api.MaxReplicas; replicas++ {
		l, tier := acc.limitsOf(replicas)
		for _, kind := range []api.Storage{api.MemoryStorage, api.FileStorage} {
			growth := acc.allowance.growth[tier][rpc.StorageIndex(kind)].Load()
			if limit := l.Bytes(kind); limit >= 0 && max(growth, -growth) > shareOf(limit, st)/2 {
				return true
			}
		}
	}
	return false
}

// standing is how a claim relates to one allowance and its limit.
type standing struct {
	isHalfSpent, isSpent bool
	exceedsLimit         bool // according to the last census
	isOutdated           bool // the last census is older than censusLifetime; set only with exceedsLimit
	isCutOff             bool // the allowance is spent, and too few servers respond to get a new one
}

// needsCensus reports whether a census must end before the claim is decided.
func (s standing) needsCensus() bool { return s.isSpent || s.isOutdated }

// assess returns the standing of more bytes in a tier. The function room returns how many bytes were free at a census.
func (a *allowance) assess(tier int, kind api.Storage, more, limit int64, st *cluster.State, room func(*census) int64) (s standing) {
	// The census is read last, because replaceCensus reduces the growth after it has installed the next one.
	growth, spent := a.growth[tier][rpc.StorageIndex(kind)].Load()+more, a.spent[tier][rpc.StorageIndex(kind)].Load()+more
	c, share := a.last.Load(), shareOf(limit, st)
	if c != nil && c.cutOffWith > 0 && len(st.Present) <= c.cutOffWith {
		// Waiting for a census is pointless until another server is online. maintainAllowance goes on trying.
		return standing{exceedsLimit: growth > room(c), isCutOff: spent > share}
	}
	if c != nil && growth > room(c) {
		return standing{exceedsLimit: true, isOutdated: c.cutOffWith > 0 || time.Since(c.taken) > censusLifetime}
	}
	return standing{isHalfSpent: spent > share/2, isSpent: spent > share}
}

// assessAccount returns the standing of size more bytes, besides the claimed ones, under the account's limit.
func (acc *account) assessAccount(ce *clusterEngine, c *api.StreamConfig, size int64) standing {
	l, tier := acc.limitsOf(c.Replicas)
	limit := l.Bytes(c.Storage)
	if limit < 0 {
		return standing{}
	}
	more := size + acc.claimedBytes.BytesInTier(tier).ForStorage(c.Storage)
	if tier == 0 {
		more = size * int64(replicasOf(c))
		for n := 1; n <= api.MaxReplicas; n++ {
			more += int64(n) * acc.claimedBytes.BytesInTier(n).ForStorage(c.Storage)
		}
	}
	return acc.allowance.assess(min(tier, api.MaxReplicas), c.Storage, more, limit, ce.node.State(), func(last *census) int64 {
		return limit - last.byTier.BytesInTier(tier).ForStorage(c.Storage)
	})
}

// assessServers is like assessAccount, for the limits of the servers that hold a replicated stream.
func (acc *account) assessServers(ce *clusterEngine, c *api.StreamConfig, size int64) standing {
	if c.Replicas <= 1 {
		return standing{}
	}
	a := ce.assignments.GetLive(acc.name, c.Name)
	if a == nil {
		return standing{}
	}
	st := ce.node.State()
	limit := st.Room(a.Members, c.Storage, func(string) int64 { return 0 })
	more := size + acc.engine.claimedBytes(c.Storage).Load()
	return acc.engine.allowance.assess(0, c.Storage, more, limit, st, func(last *census) int64 {
		return st.Room(a.Members, c.Storage, func(server string) int64 { return last.byServer[server].ForStorage(c.Storage) })
	})
}

// PollAllowance reports whether a claim of size bytes can be decided without AwaitAllowance. It starts the next census
// early, so that a stream rarely waits for one. It implements stream.allowanceHost.
func (acc *account) PollAllowance(c *api.StreamConfig, size int64) bool {
	ce := acc.engine.cluster.Load()
	if ce == nil {
		return true
	}
	ofAccount, ofServers := acc.assessAccount(ce, c, size), acc.assessServers(ce, c, size)
	if ofAccount.isHalfSpent {
		acc.allowance.startCensus(ce, acc.name)
	}
	if ofServers.isHalfSpent {
		acc.engine.allowance.startCensus(ce, "")
	}
	return !ofAccount.needsCensus() && !ofServers.needsCensus()
}

// AwaitAllowance waits for the censuses that a claim of size bytes needs. Afterwards the claim may exceed the
// allowance, because one message can be larger than that. It implements stream.allowanceHost.
func (acc *account) AwaitAllowance(c *api.StreamConfig, size int64) {
	ce := acc.engine.cluster.Load()
	// A census that is in progress may have begun before the allowance was spent, so a second one may be needed.
	for round := 0; ce != nil && round < 2; round++ {
		if acc.assessAccount(ce, c, size).needsCensus() {
			<-acc.allowance.startCensus(ce, acc.name)
		}
		if acc.assessServers(ce, c, size).needsCensus() {
			<-acc.engine.allowance.startCensus(ce, "")
		}
	}
}

// checkCensus returns an error if size more bytes would exceed a limit according to the last census, or an allowance
// that cannot be renewed.
func (acc *account) checkCensus(c *api.StreamConfig, size int64) *api.Error {
	ce := acc.engine.cluster.Load()
	if ce == nil {
		return nil
	}
	switch ofAccount := acc.assessAccount(ce, c, size); {
	case acc.assessServers(ce, c, size).exceedsLimit:
		return api.ErrInsufficientResources
	case ofAccount.exceedsLimit:
		return api.ErrAccountResourcesExceeded
	case ofAccount.isCutOff:
		return api.ErrClusterNotAvail
	}
	return nil
}
