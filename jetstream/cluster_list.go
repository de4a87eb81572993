package jetstream

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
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

// streamListEntries returns the STREAM.LIST entries of the named streams, sorted by name. It also returns the names of the
// streams whose servers did not respond.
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
			info = ce.placer.DescribeOfflineStream(ce.node.State(), ce.assignments.GetLive(acc.name, name))
		}
		if info != nil {
			list = append(list, info)
		}
	}
	slices.SortFunc(list, func(a, b *api.StreamInfo) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	return list, missing
}

// A stream whose leadership is moving may be described by two servers, or by none. In the latter case the servers are asked
// again every listRetryInterval, for at most listRetryTimeout. A leadership transfer takes a few milliseconds.
const (
	listRetryInterval = 10 * time.Millisecond
	listRetryTimeout  = time.Second
)

// collectStreamListEntries asks all servers for the STREAM.LIST entries of the named streams, and returns the entries by name.
func (ce *clusterEngine) collectStreamListEntries(acc *account, names []string) map[string]*api.StreamInfo {
	entries := make(map[string]*api.StreamInfo, len(names))
	var mu sync.Mutex
	add := func(list []*api.StreamInfo) {
		mu.Lock()
		defer mu.Unlock()
		for _, info := range list {
			if old := entries[info.Config.Name]; old == nil || old.Cluster == nil || old.Cluster.Leader == "" {
				entries[info.Config.Name] = info
			}
		}
	}
	for deadline := time.Now().Add(listRetryTimeout); ; {
		q := &describeStreamsRequest{acc.name, names}
		add(ce.describeStreams(q))
		ce.rpc.CallAll(ce.node.State().OtherServers(ce.engine.opts.ServerName), func(server string) error {
			var part []*api.StreamInfo
			err := ce.rpc.Call(server, describeMethod, q, &part, nil)
			add(part)
			return err
		})
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			a := ce.assignments.GetLive(acc.name, name)
			return entries[name] != nil || !a.IsReplicated() || a.Forming || !slices.ContainsFunc(a.Members, ce.node.State().IsPresent)
		})
		if len(names) == 0 || time.Now().After(deadline) || !acc.sleep(listRetryInterval) {
			return entries
		}
	}
}
