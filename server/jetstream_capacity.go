package server

import (
	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/api"
)

// capacityOf returns the storage limits and the tags that the options give JetStream.
func capacityOf(opts *Options) jetstream.Capacity {
	c := jetstream.Capacity{
		MaxMemory: opts.JetStreamMaxMemory, MaxStore: max(opts.JetStreamMaxStore, 0), Tags: opts.Tags,
		NoMemoryStore: opts.HasNoMemoryStore(), NoFileStore: opts.HasNoFileStore(),
	}
	if c.MaxMemory <= 0 {
		c.MaxMemory = defaultMemoryStore()
	}
	return c
}

// defaultMemoryStore returns the default of max_memory_store: 75 % of the machine's memory or of GOMEMLIMIT, or what
// fits into the container, whichever is smallest.
func defaultMemoryStore() int64 {
	return min(totalMemoryBytes()/4*3, memlimit.StorableBytes())
}

// reloadJetStreamCapacity applies the reloaded limits, server tags and feature flags to JetStream. [C-18]
func (s *Server) reloadJetStreamCapacity(next *Options) {
	if e := s.jetstream.Load(); e != nil {
		e.SetCapacity(capacityOf(next))
		e.SetLimits(api.AssetLimits(next.JetStreamLimits))
		e.SetFullAckSubjects(next.FeatureFlags[ackV2Flag])
	}
}
