package catalog

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Catalog holds the streams of one account on this server. It is safe for concurrent use.
type Catalog struct {
	// Immutable after construction.
	srv     *Server
	account string
	env     *stream.Env
	onLead  func(s *stream.Stream, rep *replica.Replica)
	// markInUse calls the onUse function of NewCatalog, the first time only.
	markInUse func()
	// Dir returns the account's directory, which is the parent of the streams' directories.
	Dir func() string

	// standaloneTurn takes the place of entry.turn on a standalone server. There is no meta leader to compare the
	// subjects and limits of new streams, so all changes of the account take turns.
	standaloneTurn longlock.Mutex
	changed        wake.Signal // notified at the end of each Change, and of Load
	isLoading      atomic.Bool // changes wait until Load has found the streams on disk
	isStopped      atomic.Bool

	mu          sync.RWMutex // guards the fields below, and those of the entries; not held during I/O or calls into a stream
	entries     map[string]*entry
	ignoredDirs map[string]string // the directories that midge leaves alone, and why
	// See index.go.
	configs         meta.ConfigIndex    // of the open streams
	withOfflineDirs map[*entry]struct{} // the entries that are offline or shadow a directory
}

// NewCatalog returns an empty catalog for the account of env, and sets the callbacks in env. onLead is called on a
// stream's goroutine when this server begins to lead the stream. onUse is called once, when the account first needs
// periodic work: before the first Change, which in a cluster also follows the assignment of a stream to other servers,
// or if there are consumers to delete at origins.
func (srv *Server) NewCatalog(env *stream.Env, onLead func(s *stream.Stream, rep *replica.Replica), onUse func()) *Catalog {
	c := &Catalog{srv: srv, account: env.Account.Name(), env: env, onLead: onLead, entries: make(map[string]*entry), ignoredDirs: make(map[string]string)}
	c.withOfflineDirs, c.markInUse = make(map[*entry]struct{}), sync.OnceFunc(onUse)
	c.Dir = sync.OnceValue(c.chooseAccountDir)
	env.OnHalt = c.recordHalt
	env.OnConfigChange = c.recordConfigChange
	return c
}

// Stream returns an open stream, or nil if there is none.
func (c *Catalog) Stream(name string) *stream.Stream {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if e := c.entries[name]; e != nil {
		return e.stream
	}
	return nil
}

// Streams returns the open streams in no particular order.
func (c *Catalog) Streams() []*stream.Stream {
	c.mu.RLock()
	defer c.mu.RUnlock()
	list := make([]*stream.Stream, 0, len(c.entries))
	for _, e := range c.entries {
		if e.stream != nil {
			list = append(list, e.stream)
		}
	}
	return list
}

func (c *Catalog) names() []string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Collect(maps.Keys(c.entries))
}

// Replica returns this server's replica of a stream, or nil if the stream is unreplicated or nil.
func (c *Catalog) Replica(s *stream.Stream) *replica.Replica {
	if cl := c.srv.cluster.Load(); cl != nil && s != nil {
		return cl.Replicas.FindByStream(s)
	}
	return nil
}

// Assignment returns the assignment of a stream, even if the stream was deleted, or nil if there is none.
func (c *Catalog) Assignment(name string) *meta.Assignment {
	return c.srv.assignment(meta.Key{Account: c.account, Stream: name})
}

// EachConfig calls f with the configuration of each stream of the account, on any server, until f returns false.
func (c *Catalog) EachConfig(f func(cfg *api.StreamConfig) bool) {
	if cl := c.srv.cluster.Load(); cl != nil {
		cl.Assignments.Each(c.account, func(_ string, a *meta.Assignment) bool { return f(a.StreamConfig) })
		return
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, e := range c.entries {
		if e.stream != nil && !f(e.stream.Config()) {
			return
		}
	}
}

// ResumeSources starts the mirrors and sources of the streams that Load has opened. They send API requests, so the
// engine must already be serving the API.
func (c *Catalog) ResumeSources() {
	for _, s := range c.Streams() {
		if c.Replica(s) == nil { // the sources of a replicated stream are started by its leader
			s.StartSources()
		}
	}
	if c.env.ConsumerCleaner.EnableDeletion() {
		c.markInUse()
	}
}

// Stop closes the streams, after their running changes have ended. No stream is opened afterwards.
func (c *Catalog) Stop() {
	c.isStopped.Store(true)
	group.ForEach("close stream", c.names(), maxParallelCloses, func(name string) { c.do(name, (*Change).closeForShutdown) })
}

// maxParallelCloses is how many streams Stop closes at once. Each waits for the disk, and a file system can combine
// their syncs.
const maxParallelCloses = 32

func (ch *Change) closeForShutdown() {
	if s := ch.stream; s != nil {
		if err := ch.close(s, shutDown); err != nil {
			ch.logf(ch.srv.log.Errorf, ": close: %v", err)
		}
	}
	ch.setAbsent()
}
