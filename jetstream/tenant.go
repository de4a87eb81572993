package jetstream

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/group"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/layout"
	"github.com/midge-nats/midge/jetstream/origin"
	"github.com/midge-nats/midge/jetstream/stream"
)

// tenant is an account with JetStream enabled.
type tenant struct {
	// Immutable after construction.
	engine    *Engine
	account   *core.Account
	name      string
	quit      chan struct{} // closed when JetStream stops for the account
	streamEnv *stream.Env   // of its streams

	findDir sync.Once // finds dir
	dir     string    // of its file streams; use folder

	memory, disk        atomic.Int64 // bytes in use
	apiTotal, apiErrors atomic.Uint64

	// change serializes creating, updating and deleting streams. It is held during disk I/O, and taken
	// before mu.
	change    sync.Mutex
	restoring map[string]bool // names of streams that are being restored; guarded by change
	restores  group.Group

	mu      sync.RWMutex // guards the fields below
	limits  api.AccountLimits
	tiers   Tiers // nil for none; limits are those of ownTier otherwise
	streams map[string]*stream.Stream
	offline map[string]string // streams that are not served, and why
	foreign []string          // what is in the account's folder and not midge's, and why it is left alone
	subs    []*core.Subscription
}

func newTenant(e *Engine, acc *core.Account) *tenant {
	t := &tenant{
		engine: e, account: acc, name: acc.Name(), limits: api.Unlimited, quit: make(chan struct{}),
		streams: make(map[string]*stream.Stream), offline: make(map[string]string),
	}
	o := &e.opts
	t.streamEnv = &stream.Env{
		Options: stream.Options{
			FS: o.FS, Wall: o.Wall, SyncAlways: o.SyncAlways, Cipher: o.Cipher, Key: o.Key, PreviousKey: o.PreviousKey, Domain: o.Domain,
			FullAddresses: o.FullAddresses, Lifecycle: o.Lifecycle, MaxPayload: o.MaxPayload, MaxBufferedMsgs: o.MaxBufferedMsgs, MaxBufferedBytes: o.MaxBufferedBytes,
			Limits: stream.BatchLimits{MaxBatchInflightPerStream: o.Limits.MaxBatchInflightPerStream, MaxBatchInflightTotal: o.Limits.MaxBatchInflightTotal, MaxBatchSize: o.Limits.MaxBatchSize, MaxBatchTimeout: o.Limits.MaxBatchTimeout},
		},
		Account: acc, Broker: e.broker, Log: e.log, Interest: &e.interest, Batches: &e.batches, Host: t,
		Readers: origin.NewReaders(acc, e.broker, layout.ReadersFile{FS: o.FS, Dir: path.Join(o.Dir, "readers"), Folder: t.folder}),
	}
	return t
}

// limit returns the limits in force.
func (t *tenant) limit() api.AccountLimits {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.limits
}

// stream finds a stream, nil if there is none.
func (t *tenant) stream(name string) *stream.Stream {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.streams[name]
}

// registerStream makes a stream one of the account's.
func (t *tenant) registerStream(s *stream.Stream) {
	t.mu.Lock()
	t.streams[s.Name] = s
	t.mu.Unlock()
	t.engine.standby.NoteStreams()
}

// list returns the streams by name.
func (t *tenant) list() []*stream.Stream {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.SortedFunc(maps.Values(t.streams), func(a, b *stream.Stream) int { return cmp.Compare(a.Name, b.Name) })
}

// anyStream reports whether f is true of a stream. It does not sort as list does, which would
// take longest where there are thousands.
func (t *tenant) anyStream(f func(s *stream.Stream) bool) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, s := range t.streams {
		if f(s) {
			return true
		}
	}
	return false
}

// AddUsage implements stream.Host.
func (t *tenant) AddUsage(s api.Storage, by int64) {
	if s == api.MemoryStorage {
		t.memory.Add(by)
		t.engine.memory.Add(by)
		return
	}
	t.disk.Add(by)
	t.engine.disk.Add(by)
}

// stored returns how many bytes the account has on all servers.
func (t *tenant) stored(kind api.Storage) int64 {
	n, i := t.disk.Load(), 1
	if kind == api.MemoryStorage {
		n, i = t.memory.Load(), 0
	}
	if sh := t.engine.shared.Load(); sh != nil {
		n += sh.elsewhere.OfAccount(t.name)[i]
	}
	return n
}

// Refuses implements Host. [J-25]
func (t *tenant) Refuses(s api.Storage, size int64) *api.Error {
	if t.engine.isFull(s, size) {
		return api.ErrInsufficientResources
	}
	if l := t.limit(); l.Bytes(s) >= 0 && t.stored(s)+size > l.Bytes(s) {
		return api.ErrAccountResourcesExceeded
	}
	return nil
}

// reserved adds up what streams have reserved.
func (t *tenant) reserved(s api.Storage) int64 {
	n := int64(0)
	t.eachConfig(func(c *api.StreamConfig) bool {
		if c.Storage == s && c.MaxBytes > 0 {
			n += c.MaxBytes
		}
		return true
	})
	return n
}

// reservedHere adds up what streams on this server have reserved.
func (t *tenant) reservedHere(s api.Storage) int64 {
	n := int64(0)
	for _, st := range t.list() {
		if c := st.Config(); c.Storage == s && c.MaxBytes > 0 {
			n += c.MaxBytes
		}
	}
	return n
}

// stop ends the account's streams.
func (t *tenant) stop() {
	close(t.quit)
	t.restores.Wait()
	t.change.Lock()
	defer t.change.Unlock()
	t.mu.Lock()
	streams := t.streams
	t.streams = make(map[string]*stream.Stream)
	subs := t.subs
	t.subs = nil
	t.mu.Unlock()
	for _, sub := range subs {
		t.account.Unhandle(sub)
	}
	for _, s := range streams {
		t.leaveGroup(s, false)
		s.StopServing()
		s.EndPulls()
		s.Stop()
		if err := s.Messages.Close(); err != nil {
			t.engine.log.Errorf("JetStream close '%s > %s': %v", t.name, s.Name, err)
		}
		s.ReturnQuota()
	}
}

// usage returns what the account holds on all servers. [jetstream-api.md 4]
func (t *tenant) usage() api.Usage {
	u := t.usageHere()
	if t.engine.shared.Load() == nil {
		return u
	}
	other := t.usageElsewhere()
	u.Memory, u.Storage, u.Consumers = u.Memory+other.Memory, u.Storage+other.Storage, u.Consumers+other.Consumers
	u.ReservedMemory, u.ReservedStorage = uint64(t.reserved(api.MemoryStorage)), uint64(t.reserved(api.FileStorage))
	u.Streams = 0
	t.eachConfig(func(*api.StreamConfig) bool { u.Streams++; return true })
	return u
}

// usageHere returns what the account holds on this server.
func (t *tenant) usageHere() api.Usage {
	u := api.Usage{
		Memory: uint64(max(t.memory.Load(), 0)), Storage: uint64(max(t.disk.Load(), 0)), Limits: t.limit(),
		ReservedMemory: uint64(t.reservedHere(api.MemoryStorage)), ReservedStorage: uint64(t.reservedHere(api.FileStorage)),
	}
	for _, s := range t.list() {
		u.Streams++
		u.Consumers += s.NumVisible()
	}
	return u
}

// NoteRefused implements stream.Host.
func (t *tenant) NoteRefused(why error) { t.engine.reserve.Refuse(why) }

// FreeReserve implements Host.
func (t *tenant) FreeReserve() bool { return t.engine.reserve.Release() }

// serve subscribes to $JS.API.> in the account itself; see ignoreRequest.
func (t *tenant) serve() error {
	sub, err := t.account.HandlePrivate(api.Prefix+">", t.engine.ignoreRequest)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subs = append(t.subs, sub)
	return nil
}

// newStream makes a new stream, which has a folder, if it needs one, and no store yet.
func (t *tenant) newStream(cfg *api.StreamConfig) (*stream.Stream, error) {
	dir := ""
	if cfg.Storage == api.FileStorage || cfg.Replicas > 1 { // copies have to find what they had
		var err error
		if dir, err = t.findFolder(cfg.Name); err != nil {
			return nil, err
		}
	}
	return stream.New(t.streamEnv, cfg, time.Now().UTC(), dir), nil
}
