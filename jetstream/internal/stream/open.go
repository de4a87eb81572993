package stream

import (
	"errors"
	"path"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// New returns a stream whose store is not open yet. dir is the stream's directory, or "" for a memory stream on a
// standalone server.
func New(env *Env, cfg *api.StreamConfig, created time.Time, dir string) *Stream {
	s := &Stream{
		Env: env, Name: cfg.Name, quotedName: api.QuoteJSON(cfg.Name), Created: created, Dir: dir,
		ID:    layout.StreamID(env.Account.Name(), cfg.Name, created),
		inbox: newInbox(env.MaxBufferedMsgs, env.MaxBufferedBytes), quit: make(chan struct{}), done: make(chan struct{}),
		publisher: env.Broker.NewPublisher(core.KindJetStream), timer: time.NewTimer(time.Hour), clock: clock.New(env.Wall),
		shortLived: layout.ShortLivedFiles{FS: env.FS, StreamDir: dir}, constructedAt: time.Now(), entrance: new(entrance),
	}
	s.idFiles = &msgid.Files{FS: env.FS, Dir: path.Join(dir, layout.MsgsDir), Cipher: env.Cipher, Key: env.Key, PreviousKey: env.PreviousKey}
	s.clearLeaderState()
	s.clock.SetOffset(env.ClockOffset)
	s.clock.OnStep(s.followClockStep)
	s.config.Store(cfg)
	s.entrance.stream.Store(s)
	return s
}

// SaveConfig writes the configuration to disk, unless the stream has no directory.
func (s *Stream) SaveConfig(cfg *api.StreamConfig) error {
	if s.Dir == "" {
		return nil
	}
	return layout.WriteStream(s.Env.FS, s.Dir, layout.StreamMeta{Name: s.Name, Created: s.Created, Config: cfg}, s.Group)
}

// Open opens the store and recovers the stream's state from it.
func (s *Stream) Open(cfg *api.StreamConfig) error {
	st, err := s.openStore(cfg)
	if err != nil {
		return err
	}
	s.Messages = st
	s.resealConfigs()
	s.consumerEnv = consumer.Env{
		Stream: s.Name, Created: s.Created, Account: s.Env.Account, Messages: st, Clock: &s.clock, Log: s.Env.Log, FS: s.Env.FS, Dir: s.Dir,
		Interest: s.Env.Interest, Domain: s.Env.Domain,
		FullAckSubjects: s.Env.FullAckSubjects, MaxPayload: s.Env.MaxPayload,
		MaxAckPending: func() int { return s.Env.Host.MaxAckPending(s.Config()) }, Replicated: s.Replicated,
		MayStoreMarks: func() bool { return s.Env.MayStoreMarks == nil || s.Env.MayStoreMarks() },
		Clustered:     s.Env.Clustered, Strays: s.newStrayPulls(), Shared: event.Shared{OutcomesChanged: func() { s.noteOutcome(unusualOutcomeDelay) }},
	}
	s.records.Shed = func(keepBytes int64) { s.Enqueue(func() { s.shedRecords(keepBytes) }) }
	s.sourceEnv = source.Env{
		Stream: s.Name, Account: s.Env.Account, Messages: st, Clock: &s.clock, Log: s.Env.Log, Domain: s.Env.Domain,
		ConsumerCleaner: s.Env.ConsumerCleaner, InMemory: s.Dir == "",
	}
	s.log = localLog{Messages: st}
	if err := s.configure(cfg); err != nil {
		return errors.Join(err, st.Close())
	}
	s.committedConfig = cfg
	s.loadOutcomes()
	s.initLeaderState()
	if err := s.recoverMsgIDs(s.clock.ReadStreamTime()); err != nil {
		return errors.Join(err, st.Close())
	}
	s.updateUsage()
	if s.suspension == nil {
		s.Fence(core.ClusterScope)
		s.Fence(core.GatewayScope)
	}
	return nil
}

// resealConfigs encrypts the stream's configurations with the current key. After a failure, the next start tries again.
func (s *Stream) resealConfigs() {
	if s.Dir == "" {
		return
	}
	if err := layout.ResealConfigs(s.Env.FS, s.Dir); err != nil {
		s.Env.Log.Warnf("JetStream stream '%s > %s': encrypt its configuration: %v", s.Env.Account.Name(), s.Name, err)
	}
}

// openStore opens the store. That of a memory stream is a file store in memory if the stream is or was replicated.
func (s *Stream) openStore(cfg *api.StreamConfig) (store.TimedStream, error) {
	opt := s.fileOptions(cfg)
	if s.Dir == "" || (s.Memory != nil && !s.Replicated && !metafile.HasSegments(opt.FS, opt.Dir)) {
		return memory.Open(opt.Limits, cfg.FirstSeq), nil
	}
	st, err := file.Open(opt)
	if err != nil {
		return nil, err
	}
	s.logRecovery(st.Recovery())
	return st, nil
}

// The sizes for a file store in memory. They are small, because a removed message takes memory until its segment is
// freed.
const (
	memorySegmentBytes    = 1 << 20
	memoryCheckpointBytes = 8 << 20
	memoryTailBytes       = 64 << 10
)

func (s *Stream) fileOptions(cfg *api.StreamConfig) file.Options {
	o := s.Env
	opt := file.Options{
		FS: o.FS, Dir: path.Join(s.Dir, layout.MsgsDir), Limits: layout.LimitsOf(cfg), FirstSeq: cfg.FirstSeq,
		Sync: o.syncLevel(cfg), Mirror: cfg.Mirror != nil,
		Go: o.Broker.Go, MaxRollWait: file.DefaultMaxRollWait, DiskFull: s.isDiskFull, Redo: o.Redo, MemorySizes: cfg.Storage == api.MemoryStorage,
		Compress: cfg.Compression == api.S2Compression, Cipher: o.Cipher, Key: o.Key, PreviousKey: o.PreviousKey,
		MarksEnd: cfg.Storage != api.MemoryStorage, BeforeCheckpoint: s.saveMsgIDsBeforeCheckpoint,
	}
	if s.Memory != nil {
		opt.Go, opt.DiskFull = nil, nil
		opt.SegmentBytes = memorySegmentBytes
		opt.CheckpointBytes = memoryCheckpointBytes
		opt.TailBytes = memoryTailBytes
	}
	// A replica's store need not sync each commit, because the Raft log has the changes that are not synced yet.
	if s.Replicated {
		opt.Replicated = true
		opt.Sync = file.SyncInterval
		opt.Identity = s.StoreIdentity
		opt.Drain = func() func() { return s.pause.awaitForMaintenance(s.inbox.signal, s.done) }
	}
	return opt
}

// configure installs cfg and compiles its subject transforms.
func (s *Stream) configure(cfg *api.StreamConfig) error {
	s.transform, s.republish = nil, nil
	if t := cfg.SubjectTransform; t != nil {
		tr, err := api.NewTransform(*t)
		if err != nil {
			return err
		}
		s.transform = tr
	}
	if r := cfg.RePublish; r != nil {
		rp, err := newRepublishRule(r)
		if err != nil {
			return err
		}
		s.republish = rp
	}
	used := s.usedBytes.Load()
	if cfg.Replicas != s.Config().Replicas { // accounts track usage per replica count
		s.Env.Host.AddUsage(s.Config(), -used)
		s.Env.Host.AddUsage(cfg, used)
		s.unusedClaimBytes = 0
		s.releaseStorageClaims()
	}
	if f := s.FileStore(); f != nil {
		f.SetCompress(cfg.Compression == api.S2Compression)
	}
	s.configureMsgIDs(cfg)
	if !cfg.AllowMsgSchedules {
		s.scheduleIndex = nil
	}
	if s.config.Swap(cfg) != cfg && s.Env.OnConfigChange != nil {
		s.Env.OnConfigChange(s)
	}
	return nil
}

// Start starts the stream's goroutine.
func (s *Stream) Start() {
	s.limitSuspension()
	s.Env.Broker.Go("stream", s.loop)
}

// Stop stops the stream's goroutine, and waits until it has processed the items left in the inbox.
func (s *Stream) Stop() {
	s.inbox.close()
	close(s.quit)
	<-s.done
}

// IsStopped reports whether the stream has been stopped, or has halted after a panic. On such a stream, methods like
// Stream.Call fail with ErrStreamGone.
func (s *Stream) IsStopped() bool {
	_, open := s.inbox.backlog()
	return !open
}
