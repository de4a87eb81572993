package jetstream

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// describeStreamsRequest asks a server for the STREAM.LIST entries of some streams of an account.
type describeStreamsRequest struct {
	Account string   `json:"account"`
	Streams []string `json:"streams"`
}

// describeStreams returns the STREAM.LIST entries of the requested streams. It omits a stream unless this server is the
// one that responds to requests about it.
func (ce *clusterEngine) describeStreams(q *describeStreamsRequest) (list []*api.StreamInfo) {
	acc := ce.engine.account(q.Account)
	if acc == nil {
		return nil
	}
	for _, name := range q.Streams {
		s := acc.stream(name)
		if s == nil || !ce.isResponderFor(acc, s) {
			continue
		}
		if info := acc.streamListEntry(s); info != nil {
			list = append(list, info)
		}
	}
	return list
}

// streamListEntry returns the STREAM.LIST entry of a stream, or nil if the stream was closed.
func (acc *account) streamListEntry(s *stream.Stream) *api.StreamInfo {
	info := new(api.StreamInfo)
	if s.Describe(info, nil, nil) != nil {
		return nil
	}
	s.DescribeSources(info)
	info.Config, info.Domain = s.Config(), acc.engine.opts.Domain
	if acc.engine.clustered() {
		info.Cluster = acc.clusterInfo(s)
	}
	return info
}

// streamListEntries returns the STREAM.LIST entries of the named streams, sorted by name. It also returns the names of
// the streams whose servers did not respond.
func (acc *account) streamListEntries(names []string) (list []*api.StreamInfo, missing []string) {
	ce := acc.engine.cluster.Load()
	if ce == nil {
		for _, name := range names {
			if s := acc.stream(name); s != nil {
				// The entry is nil if the stream was deleted in the meantime.
				if info := acc.streamListEntry(s); info != nil {
					list = append(list, info)
				}
			}
		}
		return list, nil
	}
	entries := ce.collectStreamListEntries(acc, names)
	for _, name := range names {
		info := entries[name]
		if info == nil {
			missing = append(missing, name)
			info = ce.placer.DescribeMissingStream(ce.node.State(), ce.assignments.GetLive(acc.name, name))
		}
		if info != nil {
			list = append(list, info)
		}
	}
	slices.SortFunc(list, func(a, b *api.StreamInfo) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	return list, missing
}

// A stream whose leadership is moving may be described by two servers, or by none. In the latter case the servers are
// asked again every listRetryInterval, for listRetryTimeout. A leadership transfer takes a few milliseconds. The
// retries go on for as long as a server has not responded at all, because its streams may have to elect new leaders.
const (
	listRetryInterval = 10 * time.Millisecond
	listRetryTimeout  = time.Second
)

// collectStreamListEntries asks all servers for the STREAM.LIST entries of the named streams, and returns the entries
// by name. Each server is polled independently, so that one that has just failed does not delay the others.
func (ce *clusterEngine) collectStreamListEntries(acc *account, names []string) map[string]*api.StreamInfo {
	ctx, cancel := context.WithTimeout(context.Background(), rpc.Timeout)
	defer cancel()
	own := ce.engine.opts.ServerName
	servers := append(ce.node.State().OtherServers(own), own)
	c := &streamListCollector{
		names: names, retryUntil: time.Now().Add(listRetryTimeout),
		entries: make(map[string]*api.StreamInfo, len(names)), silent: slices.Clone(servers),
		mayGetLeader: func(name string) bool {
			a, st := ce.assignments.GetLive(acc.name, name), ce.node.State()
			if a != nil && !a.IsReplicated() { // a new stream is assigned before its server serves it
				return st.MissingReplicaReason(a.Members[0], meta.Key{Account: acc.name, Stream: name}) == ""
			}
			return a != nil && !a.Forming && slices.ContainsFunc(a.Members, st.IsPresent)
		},
	}
	ce.rpc.CallAll(servers, func(server string) (err error) {
		// The wait for a hung server ends when it counts as offline, so that the pages of a list do not each take
		// rpc.Timeout.
		canceled := func() bool { return ctx.Err() != nil || !ce.node.State().IsPresent(server) }
		for pending := names; len(pending) > 0 && err == nil; pending = c.namesToRetry() {
			var list []*api.StreamInfo
			q := (&describeStreamsRequest{acc.name, pending})
			if server == own {
				list = ce.describeStreams(q)
			} else {
				err = ce.rpc.Call(server, describeMethod, q, &list, canceled)
			}
			c.add(server, list)
			if c.isComplete() {
				cancel()
			}
			select {
			case <-time.After(listRetryInterval):
			case <-ctx.Done():
				return err
			case <-acc.quit:
				return err
			}
		}
		return err
	})
	return c.entries
}

// streamListCollector merges the servers' responses for one STREAM.LIST request.
type streamListCollector struct {
	names        []string
	retryUntil   time.Time
	mayGetLeader func(name string) bool

	mu      sync.Mutex
	entries map[string]*api.StreamInfo
	silent  []string // the servers that have not responded yet
}

// add records a server's response. A leader's entry takes precedence over that of a replica without a leader.
func (c *streamListCollector) add(server string, list []*api.StreamInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent = slices.DeleteFunc(c.silent, func(s string) bool { return s == server })
	for _, info := range list {
		if c.lacksLeaderLocked(info.Config.Name) {
			c.entries[info.Config.Name] = info
		}
	}
}

func (c *streamListCollector) lacksLeaderLocked(name string) bool {
	info := c.entries[name]
	return info == nil || info.Cluster == nil || info.Cluster.Leader == ""
}

// isComplete reports whether each stream has been described by its leader.
func (c *streamListCollector) isComplete() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(c.names, c.lacksLeaderLocked)
}

// namesToRetry returns the streams that the servers should be asked about again.
func (c *streamListCollector) namesToRetry() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range c.names {
		mayBeElecting := len(c.silent) > 0 && c.lacksLeaderLocked(name)
		mayBeMoving := c.entries[name] == nil && time.Now().Before(c.retryUntil)
		if (mayBeElecting || mayBeMoving) && c.mayGetLeader(name) {
			names = append(names, name)
		}
	}
	return names
}
