package catalog

import (
	"sync/atomic"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file keeps the totals and indexes that spare requests a visit to every entry. Only reindexLocked changes them,
// and it runs after every change of an entry or of its stream's configuration.

// reindexLocked brings all that is derived from an entry up to date.
func (c *Catalog) reindexLocked(e *entry) {
	var cfg *api.StreamConfig
	if e.stream != nil {
		cfg = e.stream.Config()
	}
	c.configs.Set(e.name, cfg)
	if e.why != nil || len(e.shadowed) > 0 {
		c.withOfflineDirs[e] = struct{}{}
	} else {
		delete(c.withOfflineDirs, e)
	}
	for i, kind := range reservedKinds {
		n := max(maxBytesIn(kind, cfg), maxBytesIn(kind, e.reserved))
		c.srv.reservedBytes[i].Add(n - e.countedBytes[i])
		e.countedBytes[i] = n
	}
}

// recordConfigChange is stream.Env.OnConfigChange.
func (c *Catalog) recordConfigChange(s *stream.Stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[s.Name]; e != nil {
		c.reindexLocked(e)
	}
}

// reservedKinds has the storage type of each element of reservedTotals and entry.countedBytes.
var reservedKinds = [...]api.Storage{api.FileStorage, api.MemoryStorage}

type reservedTotals [len(reservedKinds)]atomic.Int64

func maxBytesIn(kind api.Storage, cfg *api.StreamConfig) int64 {
	if cfg == nil || cfg.Storage != kind {
		return 0
	}
	return max(cfg.MaxBytes, 0)
}

// ReservedBytes returns the sum of max_bytes of the streams on this server, including what running changes have
// reserved.
func (srv *Server) ReservedBytes(kind api.Storage) int64 {
	if kind == api.MemoryStorage {
		return srv.reservedBytes[1].Load()
	}
	return srv.reservedBytes[0].Load()
}

// readConfigs calls read with the index of the account's streams on all servers.
func (c *Catalog) readConfigs(read func(x *meta.ConfigIndex)) {
	if cl := c.srv.cluster.Load(); cl != nil {
		cl.Assignments.ReadConfigs(c.account, read)
		return
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	read(&c.configs)
}

// StreamNames returns the sorted names of the account's streams, on any server, that have a subject in common with
// filter. An empty filter selects all streams.
func (c *Catalog) StreamNames(filter string) (names []string) {
	c.readConfigs(func(x *meta.ConfigIndex) { names = x.Names(filter) })
	return names
}

// OverlapsOtherStream reports whether another stream's subjects overlap those of cfg.
func (c *Catalog) OverlapsOtherStream(cfg *api.StreamConfig) (yes bool) {
	c.readConfigs(func(x *meta.ConfigIndex) { yes = x.OverlapsOtherStream(cfg) })
	return yes
}

// CountStreams returns the number of the account's streams, on any server, that count against the same limits as a
// stream with the given replica count.
func (c *Catalog) CountStreams(by api.Accounting, replicas int) (n int) {
	c.readConfigs(func(x *meta.ConfigIndex) { n = x.CountTogether(by, replicas) })
	return n
}
