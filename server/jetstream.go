package server

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// diskReserveBytes is the disk space that is reserved so that messages can still be removed when the disk is full.
const diskReserveBytes = 4 << 20

// newJetStream creates the JetStream engine. It returns nil if JetStream is disabled, or if there is no system
// account, which the JetStream API needs.
func (s *Server) newJetStream(opts *Options) *jetstream.Engine {
	if !opts.JetStream {
		return nil
	}
	if opts.NoSystemAccount {
		s.log.Errorf("JetStream is disabled: its API needs a system account")
		return nil
	}
	o := jetstream.Options{
		Dir: s.effectiveStoreDir(opts), Capacity: capacityOf(opts), Domain: opts.JetStreamDomain,
		SyncInterval: opts.SyncInterval, SyncAlways: syncsAlways(opts), Strict: opts.JetStreamStrict || opts.ConfigFile == "",
		Limits: api.AssetLimits(opts.JetStreamLimits), ServerName: s.Name(), TraceLifecycle: opts.JetStreamLifecycle, MaxPayload: int64(opts.MaxPayload),
		ReserveBytes: diskReserveBytes, OnClaimChange: s.system.PublishStatsz, FullAckSubjects: opts.FeatureFlags[ackV2Flag],
		MaxRequests: int(opts.JetStreamRequestQueueLimit), MaxInfoRequests: int(opts.JetStreamInfoQueueLimit),
		MaxBufferedMsgs: opts.StreamMaxBufferedMsgs, MaxBufferedBytes: int(opts.StreamMaxBufferedSize),
		Restart: func() { s.broker.Go("restart JetStream", s.restartJetStream) }, ClockOffset: s.clockOffset, WallClock: s.simulatedClock,
	}
	o.FS, o.FreeBytes = findDisk(o.Dir)
	if s.simulatedDisk != nil {
		o.FS = s.simulatedDisk
		o.FreeBytes = nil
		o.ReserveBytes = 0
	}
	if s.isInSandbox() {
		o.FS, o.ReserveBytes = vfs.NoSyncFS{}, 0
	}
	if s.isMemoryOnly(opts) {
		o.MemoryOnly = true
		o.FS = vfs.NewMem()
		o.FreeBytes = nil
		o.ReserveBytes = 0
	}
	if hasLinks(opts) && isJetStreamClustered(opts) {
		o.ClusterSize = opts.JetStreamClusterSize
		o.ClusterName = s.clusterNameForLeafnodes(opts)
		o.UniqueTag = opts.JetStreamUniqueTag
		o.CountServers = func() int { return s.countJetStreamServers(s.getOpts()) }
		if s.routes != nil {
			o.AwaitInterest = s.routes.AwaitInterestPropagation
		}
	}
	if hasOperators(opts) {
		o.LoadAccount = s.loadStoredAccount
	}
	o.Cipher, o.Key, o.PreviousKey = storeKeys(opts)
	return jetstream.New(s.broker, s.broker.Account(opts.SystemAccount), o)
}

// storeKeys returns the cipher and the keys of all that the server stores. They are zero without encryption.
func storeKeys(opts *Options) (_ file.Cipher, key, previousKey []byte) {
	switch {
	case opts.JetStreamKey == "":
		return file.NoCipher, nil, nil
	case opts.JetStreamCipher == "aes":
		return file.AESGCM, []byte(opts.JetStreamKey), []byte(opts.JetStreamOldKey)
	}
	return file.ChaCha, []byte(opts.JetStreamKey), []byte(opts.JetStreamOldKey)
}

// findDisk returns the file system for a store directory, and a function that reports the free space in bytes. It is
// a variable so that tests can replace it.
var findDisk = func(string) (vfs.FS, func(dir string) int64) {
	return vfs.OS{}, func(dir string) int64 { return freeDiskBytes(nearestExistingDir(dir)) }
}

// ackV2Flag is the feature flag for version 2 of the acknowledgement subjects. [J-110]
const ackV2Flag = "js_ack_fc_v2"

// syncsAlways reports whether messages are synced to disk before they are acknowledged. That is the default, which
// applies if sync_interval is not set.
func syncsAlways(opts *Options) bool { return opts.SyncAlways || opts.SyncInterval == 0 }

// nearestExistingDir returns dir if it exists, and otherwise its nearest existing ancestor.
func nearestExistingDir(dir string) string {
	for {
		if _, err := os.Stat(dir); err == nil || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// jetStreamLimits returns the JetStream limits of the named account, or nil if the account may not use JetStream.
// Limits set at run time by Account.EnableJetStream take precedence over the options. If the options do not enable
// JetStream for any account, the global account has JetStream without limits.
func (s *Server) jetStreamLimits(opts *Options, name string) *api.AccountLimits {
	if l, ok := s.runtimeLimits.Load(name); ok {
		return l.(*api.AccountLimits)
	}
	if a := s.accountPositions.find(opts.Accounts, name); a != nil && a.JetStream != nil {
		return limitsFromConfig(a.JetStream)
	}
	if name == core.GlobalAccount && !slices.ContainsFunc(opts.Accounts, func(a *conf.Account) bool { return a.JetStream != nil }) {
		l := api.Unlimited
		return &l
	}
	return nil
}

// limitsFromConfig converts an account's configured JetStream limits to the type that the JetStream API uses.
func limitsFromConfig(l *conf.JetStreamLimits) *api.AccountLimits {
	return &api.AccountLimits{
		MaxMemory: l.MaxMemory, MaxStore: l.MaxStore, MaxStreams: l.MaxStreams, MaxConsumers: l.MaxConsumers,
		MaxAckPending: l.MaxAckPending, MemoryMaxStreamBytes: l.MemoryMaxStreamBytes, StoreMaxStreamBytes: l.StoreMaxStreamBytes,
		MaxBytesRequired: l.MaxBytesRequired,
	}
}

// enableJetStream enables JetStream for the accounts that may use it, and disables it for
// the others.
func (s *Server) enableJetStream(opts *Options) error {
	e := s.jetstream.Load()
	if e == nil {
		return nil
	}
	if hasOperators(opts) {
		s.jwtLimits.Range(func(acc, l any) bool {
			s.applyJetStreamClaims(acc.(*core.Account), l.(*jwt.OperatorLimits))
			return true
		})
		return nil
	}
	names := []string{core.GlobalAccount}
	for _, a := range opts.Accounts {
		names = append(names, a.Name)
	}
	for _, name := range names {
		l := s.jetStreamLimits(opts, name)
		if l == nil || name == opts.SystemAccount {
			e.DisableAccount(name)
			continue
		}
		if err := e.EnableAccount(s.broker.Account(name), *l, nil); err != nil {
			return err
		}
		s.enableMQTTPersistence(s.broker.Account(name))
	}
	return nil
}

// disableJetStream disables JetStream for the accounts that have lost it in opts, or have been removed.
func (s *Server) disableJetStream(opts *Options) {
	e := s.jetstream.Load()
	if e == nil || hasOperators(opts) {
		return
	}
	for _, name := range e.EnabledAccounts() {
		if s.jetStreamLimits(opts, name) == nil {
			e.DisableAccount(name)
		}
	}
}

// applyJetStreamClaims applies the JetStream limits from an account's JWT claims. If l is nil, it disables JetStream
// for the account.
func (s *Server) applyJetStreamClaims(acc *core.Account, l *jwt.OperatorLimits) {
	if l != nil {
		s.jwtLimits.Store(acc, l)
	} else {
		s.jwtLimits.Delete(acc)
	}
	e := s.jetstream.Load()
	if e == nil {
		return
	}
	if l == nil {
		e.DisableAccount(acc.Name())
		return
	}
	var tiers jetstream.Tiers
	for name, tier := range l.JetStreamTieredLimits {
		if tiers == nil {
			tiers = make(jetstream.Tiers)
		}
		tiers[name] = limitsFromClaims(&tier)
	}
	if err := e.EnableAccount(acc, limitsFromClaims(&l.JetStreamLimits), tiers); err != nil {
		s.log.Errorf("JetStream for account [%s]: %v", acc.Name(), err)
	}
	s.enableMQTTPersistence(acc)
}

// limitsFromClaims converts the JetStream limits of an account's JWT claims. For some fields the claims use 0 to mean
// unlimited, which becomes -1.
func limitsFromClaims(l *jwt.JetStreamLimits) api.AccountLimits {
	return api.AccountLimits{
		MaxMemory: l.MemoryStorage, MaxStore: l.DiskStorage, MaxStreams: int(l.Streams), MaxConsumers: int(l.Consumer),
		MaxAckPending: int(cmp.Or(l.MaxAckPending, -1)), MemoryMaxStreamBytes: cmp.Or(l.MemoryMaxStreamBytes, -1),
		StoreMaxStreamBytes: cmp.Or(l.DiskMaxStreamBytes, -1), MaxBytesRequired: l.MaxBytesRequired,
	}
}

// jetStreamExport is the system account's service export of the JetStream API.
var jetStreamExport = &core.Export{Subject: "$JS.API.>", IsService: true}

// hasConfiguredJetStream reports whether the options enable JetStream for an account. JetStream itself may run on this
// server or on another one.
func (s *Server) hasConfiguredJetStream(acc *core.Account) bool {
	return !hasOperators(s.getOpts()) && s.jetStreamLimits(s.getOpts(), acc.Name()) != nil
}

// jetStreamImports returns the service imports through which acc reaches the JetStream API in the system account. The
// API may be served by this server or by another one. An account without JetStream gets no such imports if this
// server has no JetStream, or if the account already imports the API from another account.
func (s *Server) jetStreamImports(acc *core.Account, services []*core.ServiceImport, hasJetStream bool) ([]*core.ServiceImport, error) {
	if s.system == nil || acc == s.system.Account() {
		return nil, nil
	}
	borrows := func(im *core.ServiceImport) bool { return subject.Matches("$JS.API.INFO", im.Local) }
	if !hasJetStream && (s.jetstream.Load() == nil || slices.ContainsFunc(services, borrows)) {
		return nil, nil
	}
	var list []*core.ServiceImport
	for _, subj := range api.Imported {
		im, err := core.NewServiceImport(s.system.Account(), subj, subj, true, jetStreamExport)
		if err != nil {
			return nil, err
		}
		list = append(list, im)
	}
	return list, nil
}

// domainMappings returns the subject mappings that translate this server's domain prefix, $JS.<domain>.API, to the
// plain subjects of the JetStream API, of key-value buckets and of object stores. The system account gets a single
// mapping for the whole API. [J-122] [leafnode.md 10]
func domainMappings(opts *Options, account string) []subject.Mapping {
	d := opts.JetStreamDomain
	if !opts.JetStream || d == "" {
		return nil
	}
	prefix := "$JS." + d + ".API."
	to := func(rest, dest string) subject.Mapping {
		return subject.Mapping{Source: prefix + rest, Dests: []subject.MappingDest{{Subject: dest, Percent: 100}}}
	}
	if account == opts.SystemAccount {
		return []subject.Mapping{to(">", "$JS.API.>")}
	}
	list := []subject.Mapping{to("$KV.>", "$KV.>"), to("$OBJ.>", "$OBJ.>"), to("INFO", "$JS.API.INFO")}
	for _, part := range []string{"STREAM.>", "CONSUMER.>", "DIRECT.>", "META.>", "SERVER.>", "ACCOUNT.>"} {
		list = append(list, to(part, "$JS.API."+part))
	}
	return list
}

// jetStreamObserver forwards subscription changes to the current JetStream engine, if there is one. The indirection is
// needed because a reload may enable or disable JetStream.
type jetStreamObserver struct{ server *Server }

// SubscriptionChanged implements core.SubscriptionObserver.
func (w jetStreamObserver) SubscriptionChanged(sub *core.Subscription, delta int32) {
	if e := w.server.jetstream.Load(); e != nil {
		e.SubscriptionChanged(sub, delta)
	}
}

// toggleJetStream starts or stops the JetStream engine if a reload changes whether JetStream is enabled. It runs before
// the reload changes anything else, so that the reload can be rejected if the store cannot be opened. enableJetStream
// updates the accounts afterwards. [C-17]
func (s *Server) toggleJetStream(old, next *Options) error {
	if old.JetStream == next.JetStream {
		return nil
	}
	if !next.JetStream {
		if e := s.jetstream.Swap(nil); e != nil {
			e.Stop()
		}
		return nil
	}
	s.jetstream.Store(s.newJetStream(next))
	return s.startJetStreamAtRuntime(next)
}

// startJetStreamAtRuntime starts a newly created engine while the server is already running. If it fails, JetStream is
// left disabled.
func (s *Server) startJetStreamAtRuntime(opts *Options) error {
	wait, err := false, s.checkDisks(opts)
	if err == nil {
		err = s.prepareStoreDir(opts)
	}
	if err == nil {
		wait, err = s.resumeJetStreamOrStandby(opts)
	}
	if err == nil && wait {
		err = s.startJetStreamUnlessStandby(opts)
	}
	if err != nil {
		s.jetstream.Store(nil)
	}
	return err
}

// restartJetStream stops the engine and starts a new one, which reopens all streams.
func (s *Server) restartJetStream() {
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	opts := s.getOpts()
	select {
	case <-s.stopping:
		return
	default:
	}
	e := s.jetstream.Swap(nil)
	if e == nil {
		return // a reload has turned JetStream off
	}
	e.Stop()
	s.jetstream.Store(s.newJetStream(opts))
	// Enable the accounts before the engine starts, or early requests would fail as if their accounts had no JetStream.
	err := s.enableJetStream(opts)
	if err == nil {
		err = s.startJetStreamAtRuntime(opts)
	}
	if err != nil {
		s.log.Errorf("Restart JetStream: %v", err)
	}
}

// startJetStream starts the engine, which recovers the streams on disk before it serves any requests.
func (s *Server) startJetStream(opts *Options) error {
	s.log.Noticef("Starting JetStream")
	s.logDefaultStoreDir(opts)
	e := s.jetstream.Load()
	if e == nil {
		return nil // a reload has disabled JetStream while the server was starting
	}
	if err := e.Start(); err != nil || s.isMemoryOnly(opts) {
		return err
	}
	s.startDiskRecord()
	s.recordDefaultStoreDirUser(opts)
	if err := vfs.CheckLocks(layout.FindStateDir(vfs.OS{}, s.effectiveStoreDir(opts))); err != nil {
		s.log.Warnf("JetStream: %v: make sure that no other server, and no \"midge store\", uses %s at the same time", err, s.effectiveStoreDir(opts))
	}
	sync := `always: acknowledged messages are on stable storage (tests are faster with sync_interval: "2m")`
	if !syncsAlways(opts) {
		sync = opts.SyncInterval.String() + ": a power cut may lose what was acknowledged since"
	}
	s.log.Noticef("  Store Directory: %q", s.effectiveStoreDir(opts))
	s.log.Noticef("  Sync Interval:   %s", sync)
	return nil
}

// engineForMonitoring returns the JetStream engine for monitoring, or nil if JetStream is disabled.
func (s *Server) engineForMonitoring() monitor.JetStreamSource {
	if e := s.jetstream.Load(); e != nil {
		return e
	}
	return nil
}

// announcesJetStream reports whether this server tells other servers that it has JetStream. The result is false on
// standby. It is also false if the server has routes or gateways but runs JetStream unclustered, because the other
// servers would then treat it as a member of their meta group.
func (s *Server) announcesJetStream(opts *Options) bool {
	clustered := opts.Cluster.Port != 0 || opts.Gateway.Name != ""
	return opts.JetStream && (!clustered || isJetStreamClustered(opts)) && !s.isStandby()
}

// jetStreamFlags returns the JetStream capability flags that this server announces, or 0 if it does not announce
// JetStream.
func (s *Server) jetStreamFlags(opts *Options) int {
	if !s.announcesJetStream(opts) {
		return 0
	}
	return system.JetStreamFlags
}
