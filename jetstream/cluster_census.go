package jetstream

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
)

// A census asks all servers for the sizes of their streams; see cluster_allowance.go. The census of an account also
// tells them the sizes of the streams that this server leads, and counts only if a majority responds. Any two
// majorities share a server. So if a stream's leader does not respond, another server recalls the size at which that
// leader's allowance began. [JC-60]

const (
	// censusMethod carries a censusRequest, and recallMethod a recallRequest. Both return a list of streamSize.
	censusMethod = "census"
	recallMethod = "recall"
	// censusTimeout is how long a census waits for a server that it can do without.
	censusTimeout = time.Second
)

// censusRequest asks for the sizes of a server's replicas.
type censusRequest struct {
	Account string       `json:"account,omitempty"` // "" for all accounts
	Led     []streamSize `json:"led,omitempty"`     // the account's streams that the sender leads
}

// recallRequest asks for the sizes that the leaders of some streams have last told a server.
type recallRequest struct {
	Account string   `json:"account"`
	Streams []string `json:"streams"`
}

// streamSize is the size of a stream's replica on one server.
type streamSize struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
	ID      string `json:"id"`
	Bytes   int64  `json:"bytes"`
	Leads   bool   `json:"leads,omitempty"`
}

func (s *streamSize) key() meta.Key { return meta.Key{Account: s.Account, Stream: s.Stream} }

// census is the size that all replicas have once they have caught up with their leaders. It is immutable.
type census struct {
	*censusTotals
	taken time.Time
	// cutOffWith is the number of servers that were online, if too few have responded. Otherwise it is 0.
	cutOffWith int
}

// censusTotals are the sums of a census.
type censusTotals struct {
	byTier   rpc.UsageMeter             // tier 0 counts every replica, and the others count each stream once
	byServer map[string]rpc.StoredBytes // of the servers that are online, for a census of all accounts
}

// addStream counts a stream. The replicas on offline servers count for the account, because they catch up when they
// return.
func (t *censusTotals) addStream(a *meta.Assignment, bytes int64, st *cluster.State) {
	cfg := a.StreamConfig
	for _, server := range a.Members {
		if st.IsPresent(server) {
			stored := t.byServer[server]
			stored[rpc.StorageIndex(cfg.Storage)] += bytes
			t.byServer[server] = stored
		}
	}
	t.byTier.AddToTier(0, cfg.Storage, bytes*int64(len(a.Members)))
	t.byTier.AddToTier(replicasOf(cfg), cfg.Storage, bytes)
}

// censusTaker is a census in progress.
type censusTaker struct {
	cluster *clusterEngine
	account string // "" for all accounts

	mu     sync.Mutex // guards the fields below while servers are being asked
	silent []string   // the servers that have not responded, whether they are online or not
	sizes  map[meta.Key]streamSize
}

// takeCensus asks all online servers for the sizes of an account's streams, or of all streams if the name is "".
func (ce *clusterEngine) takeCensus(account string) *census {
	own := ce.engine.opts.ServerName
	before := ce.node.State()
	servers := ce.listKnownServers()
	t := &censusTaker{cluster: ce, account: account, silent: slices.Clone(servers), sizes: make(map[meta.Key]streamSize)}
	t.record(own, ce.listStreamSizes(account, false))
	q := &censusRequest{Account: account}
	if account != "" {
		q.Led = slices.DeleteFunc(ce.listStreamSizes(account, true), func(s streamSize) bool { return !s.Leads })
		ce.leaderSizes.remember(q.Led, &ce.assignments)
	}
	t.ask(before.OtherServers(own), censusMethod, q, func() bool { return t.isCutOff(len(servers)) })

	c := &census{censusTotals: &censusTotals{byServer: make(map[string]rpc.StoredBytes)}}
	if t.isCutOff(len(servers)) {
		c.cutOffWith = max(min(len(before.Present), len(ce.node.State().Present)), 1)
		return c
	}
	if account != "" && len(t.silent) > 0 {
		t.recall(slices.DeleteFunc(before.OtherServers(own), t.isSilent))
	}
	st := ce.node.State()
	for k, s := range t.sizes {
		if a := ce.assignments.GetLive(k.Account, k.Stream); a != nil {
			c.addStream(a, s.Bytes, st)
		}
	}
	c.taken = time.Now()
	return c
}

// countWithOfflineServers returns the usage that the account's limits apply to while a server is offline, and otherwise
// an empty meter. Without it, a full account would seem to have room. [JC-60]
func (acc *account) countWithOfflineServers() *rpc.UsageMeter {
	ce := acc.engine.cluster.Load()
	if ce == nil {
		return new(rpc.UsageMeter)
	}
	st := ce.node.State()
	if !slices.ContainsFunc(st.Members, func(server string) bool { return !st.IsPresent(server) }) {
		return new(rpc.UsageMeter)
	}
	return &ce.takeCensus(acc.name).byTier
}

// ask sends a request to servers, and records their responses. It waits beyond censusTimeout while isNeeded returns
// true.
func (t *censusTaker) ask(servers []string, method string, q any, isNeeded func() bool) {
	ce, deadline := t.cluster, time.Now().Add(censusTimeout)
	ce.rpc.CallAll(servers, func(server string) error {
		var list []streamSize
		err := ce.rpc.Call(server, method, q, &list, func() bool {
			return ce.hasLeftCluster() || !ce.node.State().IsPresent(server) || (time.Now().After(deadline) && !isNeeded())
		})
		if !errors.Is(err, rpc.ErrNoResponse) {
			if t.account != "" {
				ce.leaderSizes.remember(list, &ce.assignments)
			}
			t.record(server, list)
		}
		return err
	})
}

// record notes a server's response.
func (t *censusTaker) record(server string, list []streamSize) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.silent = slices.DeleteFunc(t.silent, func(name string) bool { return name == server })
	for _, s := range list {
		// A leader is ahead of its followers, whether the stream grows or shrinks.
		old := t.sizes[s.key()]
		outranks := s.Leads && !old.Leads
		if outranks || (s.Leads == old.Leads && s.Bytes > old.Bytes) {
			t.sizes[s.key()] = s
		}
	}
}

func (t *censusTaker) isSilent(server string) bool { return slices.Contains(t.silent, server) }

// isCutOff reports whether the silent servers could fill the account without knowing of this census. One silent server
// is never enough, or a cluster of two would stop whenever a server is down.
func (t *censusTaker) isCutOff(numServers int) (yes bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.account == "" || len(t.silent) <= 1 || 2*len(t.silent) < numServers {
		return false
	}
	t.cluster.assignments.Each(t.account, func(_ string, a *meta.Assignment) bool {
		numSilent := 0
		for _, server := range a.Members {
			if t.isSilent(server) {
				numSilent++
			}
		}
		yes = 2*numSilent > len(a.Members)
		return !yes
	})
	return yes
}

// recall adds what this server and the given ones remember of the streams whose leaders may be among the silent
// servers.
func (t *censusTaker) recall(servers []string) {
	ce, q := t.cluster, &recallRequest{Account: t.account}
	ce.assignments.Each(t.account, func(name string, a *meta.Assignment) bool {
		if !t.sizes[meta.Key{Account: t.account, Stream: name}].Leads && slices.ContainsFunc(a.Members, t.isSilent) {
			q.Streams = append(q.Streams, name)
		}
		return true
	})
	if len(q.Streams) > 0 {
		t.record(ce.engine.opts.ServerName, ce.recallSizes(q))
		t.ask(servers, recallMethod, q, func() bool { return false })
	}
}

// serveCensus handles another server's censusRequest.
func (ce *clusterEngine) serveCensus(q *censusRequest) ([]streamSize, *api.Error) {
	ce.leaderSizes.remember(q.Led, &ce.assignments)
	return ce.listStreamSizes(q.Account, true), nil
}

// listStreamSizes returns the sizes of this server's replicas in an account, or in all if the name is "". If withClaims
// is set, the sizes include the messages that are accepted but not stored yet.
func (ce *clusterEngine) listStreamSizes(account string, withClaims bool) (list []streamSize) {
	for _, acc := range ce.engine.selectAccountsInUse(account) {
		for _, s := range acc.catalog.Streams() {
			bytes, claimed := s.StorageUsage()
			if withClaims {
				bytes += claimed
			}
			rep := acc.replica(s)
			leads := rep == nil || rep.Leadership().Leads
			list = append(list, streamSize{Account: acc.name, Stream: s.Name, ID: s.ID, Bytes: bytes, Leads: leads})
		}
	}
	return list
}

// selectAccountsInUse returns the named account if it has JetStream, or all accounts in use if the name is "".
func (e *Engine) selectAccountsInUse(name string) []*account {
	if name == "" {
		return e.accountsInUse()
	}
	if acc := e.account(name); acc != nil {
		return []*account{acc}
	}
	return nil
}

// leaderSizes holds the size that each stream's leader has last told this server. The zero value is empty.
type leaderSizes struct {
	mu      sync.Mutex // guards the fields below
	sizes   map[meta.Key]streamSize
	numKept int // when the deleted streams were last removed
}

// remember keeps those sizes of a list that come from leaders.
func (l *leaderSizes) remember(list []streamSize, assignments *meta.Assignments) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sizes == nil {
		l.sizes = make(map[meta.Key]streamSize)
	}
	if len(l.sizes) > 2*l.numKept {
		maps.DeleteFunc(l.sizes, func(k meta.Key, _ streamSize) bool { return assignments.GetLive(k.Account, k.Stream) == nil })
		l.numKept = len(l.sizes)
	}
	for _, s := range list {
		if s.Leads {
			l.sizes[s.key()] = s
		}
	}
}

// recallSizes handles a recallRequest. The sizes are not marked as a leader's, because a follower may have grown beyond
// them.
func (ce *clusterEngine) recallSizes(q *recallRequest) (list []streamSize) {
	l := &ce.leaderSizes
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range q.Streams {
		s, isKnown := l.sizes[meta.Key{Account: q.Account, Stream: name}]
		if a := ce.assignments.GetLive(q.Account, name); isKnown && a != nil && a.ID == s.ID {
			s.Leads = false
			list = append(list, s)
		}
	}
	return list
}
