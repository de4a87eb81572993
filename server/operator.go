package server

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// operatorMode holds the state of a server in operator mode, in which accounts are defined by JWTs that trusted
// operators have signed.
type operatorMode struct {
	trust          *operator.Trust   // the trusted operators
	manager        *operator.Manager // holds the accounts in use, and authenticates their users
	service        *operator.Service // receives and exchanges account JWTs; nil without a system account
	urlResolver    *resolver.URL     // nil unless the resolver type is "url"
	memoryResolver resolverStore     // store of the memory resolver, or the embedding program's resolver
}

// The default size limit and TTL of the "cache" resolver. [accounts.md 10]
const (
	defaultResolverCacheLimit = 1000
	defaultResolverCacheTTL   = time.Hour
)

// loadTrustedOperators parses the operators in the options, and sets the options that follow from their claims, such as
// the system account and the resolver. It returns nil if there are no operators. Call it before SetDefaults.
func loadTrustedOperators(opts *Options) (*operator.Trust, error) {
	if err := checkDefaultSentinelJWT(opts); err != nil || !hasOperators(opts) {
		return nil, err
	}
	t, err := newTrust(opts)
	if err != nil {
		return nil, err
	}
	if err := t.CheckOperatorAlgorithms(opts.AllowedAlgorithms); err != nil {
		return nil, err
	}
	if r, ok := opts.AccountResolver.(*DirAccResolver); ok && opts.Resolver == nil {
		set := r.settings
		opts.Resolver = &set
	}
	if opts.Resolver == nil && (opts.AccountResolver != nil || len(opts.Operators)+len(opts.TrustedOperators) == 0) {
		opts.Resolver = &conf.Resolver{Type: "memory"}
	}
	named := opts.SystemAccount
	// In operator mode, accounts are named by their public keys. Treat the default name of the system account as not
	// configured.
	if named == conf.DefaultSystemAccount {
		named = ""
	}
	switch {
	case named == "":
		named = t.SystemAccount
	case t.SystemAccount != "" && t.SystemAccount != named:
		return nil, errors.New("system_account in config and operator JWT must be identical")
	}
	opts.SystemAccount = named
	opts.NoSystemAccount = named == ""
	if opts.NoSystemAccount && opts.JetStream {
		return nil, errors.New("JetStream requires a system account: set system_account, or name one in the operator's JWT")
	}
	if t.ServerURL != "" && (opts.Resolver == nil || opts.Resolver.Type == "") {
		if opts.Resolver == nil {
			opts.Resolver = new(conf.Resolver)
		}
		opts.Resolver.Type, opts.Resolver.URL = "url", t.ServerURL+"/accounts/"
	}
	hasNATSResolver := opts.Resolver != nil && (opts.Resolver.Type == "full" || opts.Resolver.Type == "cache")
	if hasNATSResolver && named == "" {
		return nil, errors.New("using nats based account resolver - the system account needs to be specified in configuration or the operator jwt")
	}
	return t, nil
}

// newTrust builds the set of trusted operators, which the options give as decoded claims, JWTs or public keys.
func newTrust(opts *Options) (*operator.Trust, error) {
	given := opts.GivenOperators()
	if len(given) == 0 {
		return operator.NewTrust(opts.Operators, opts.TrustedKeys, Version)
	}
	if len(opts.Operators)+len(opts.TrustedKeys) > 0 {
		return nil, errors.New("conflicting options for 'TrustedKeys' and 'TrustedOperators'")
	}
	return operator.NewTrustFromClaims(given, Version)
}

// checkDefaultSentinelJWT returns an error if default_sentinel is set to a JWT that no client could connect with. It
// must be a bearer user JWT. One that has expired keeps out only the clients that depend on it, so the server still
// starts.
func checkDefaultSentinelJWT(opts *Options) error {
	if opts.DefaultSentinel == "" {
		return nil
	}
	if !hasOperators(opts) {
		return errors.New("default sentinel requires operators and accounts")
	}
	c, err := resolver.DecodeWith(jwt.DecodeUserClaims, opts.DefaultSentinel)
	switch {
	case err != nil:
		return fmt.Errorf("default sentinel JWT not valid: %w", err)
	case !c.BearerToken && !mayBeScoped(c):
		return errors.New("default sentinel must be a bearer token: clients have no key to sign with")
	}
	return nil
}

// mayBeScoped reports whether a user's rights may come from the scope of a signing key, which can make it a bearer.
func mayBeScoped(c *jwt.UserClaims) bool { return c.IssuerAccount != "" && c.HasEmptyPermissions() }

// hasOperators reports whether the server runs in operator mode, in which accounts and users are defined by JWTs.
func hasOperators(opts *Options) bool {
	return len(opts.Operators) > 0 || len(opts.TrustedOperators) > 0 || len(opts.TrustedKeys) > 0
}

// allowedAlgorithms returns the algorithms that JWTs may have, or nil for all.
func (s *Server) allowedAlgorithms() []string {
	return conf.ExpandAlgorithms(s.getOpts().AllowedAlgorithms)
}

// initOperatorMode creates the account manager for operator mode. The resolver is opened later, by startOperatorMode.
func (s *Server) initOperatorMode(opts *Options, trust *operator.Trust) {
	system := opts.SystemAccount
	if opts.NoSystemAccount {
		system = ""
	}
	trust.Algorithms = s.allowedAlgorithms
	s.operators = &operatorMode{trust: trust, manager: operator.New(operator.Config{
		Broker: s.broker, Trust: trust, FetchTimeout: opts.Resolver.Timeout, ServiceImports: s.withSystemServices,
		Cluster: func() string { return s.clusterNameForMappings(s.getOpts()) }, ApplyJetStreamLimits: s.applyJetStreamClaims,
		SystemAccount: system, PinnedAccounts: opts.PinnedAccounts, Sentinel: opts.DefaultSentinel,
		Mappings: func(id string, hasJetStream bool, own []subject.Mapping) []subject.Mapping {
			return withAPIMappings(s.getOpts(), id, hasJetStream, own)
		},
	})}
	s.broker.AddSubscriptionObserver(s.operators)
}

// SubscriptionChanged implements core.SubscriptionObserver.
func (o *operatorMode) SubscriptionChanged(sub *core.Subscription, delta int32) {
	if c := sub.Conn(); delta > 0 && c != nil && c.Kind().IsLink() {
		o.remoteInterestAdded(sub.Account().Name(), sub.Subject())
	}
}

// remoteInterestAdded tells the resolver of another server's subscription. Links are opened after startOperatorMode.
func (o *operatorMode) remoteInterestAdded(account, subject string) {
	if o.service != nil {
		o.service.InterestAdded(account, subject)
	}
}

// startOperatorMode opens the account resolver and loads the system account. The resolver is handed to the account
// manager only after the JWTs of resolver_preload have been stored in it.
func (s *Server) startOperatorMode() error {
	o := s.operators
	if o == nil {
		return nil
	}
	// Hold reloadMu, so that no reload is missed. If a reload comes first, its options are used here. If it comes
	// later, it finds the resolver open and updates it.
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	opts := s.getOpts()
	for _, line := range o.trust.Describe() {
		s.log.Noticef("%s", line)
	}
	if opts.AccountResolver != nil {
		o.memoryResolver.setResolver(opts.AccountResolver)
	}
	store, dir, err := s.openResolver(opts.Resolver, opts.ResolverTLS)
	if err != nil {
		return err
	}
	source := &operator.Source{Store: store, IsWebServer: o.urlResolver != nil}
	if s.system != nil {
		o.service = operator.NewService(operator.ServiceConfig{
			Broker: s.broker, Account: s.system.Account(), Manager: o.manager, Dir: dir, SyncInterval: resolverSyncInterval(opts.Resolver),
			ForgetsPushes: opts.Resolver.Type == "memory",
		})
		if dir != nil {
			source.FetchRemote = o.service.RequestToken
			source.OnFetched = o.service.ConfirmToken
		}
	}
	if err := o.manager.Open(source, opts.Resolver.Preload); err != nil {
		return err
	}
	if own, ok := opts.AccountResolver.(*DirAccResolver); ok {
		own.setStoreFunc(o.manager.UpdateAccount)
	}
	if o.service == nil {
		return nil
	}
	if err := o.manager.LoadAccount(opts.SystemAccount); err != nil {
		if dir == nil {
			return fmt.Errorf("error resolving system account: %w", err)
		}
		s.log.Warnf("System account [%s] is not known yet: %v", opts.SystemAccount, err)
	}
	return o.service.Start()
}

// resolverSyncInterval returns how often a resolver compares its JWTs with those of other servers.
func resolverSyncInterval(r *conf.Resolver) time.Duration {
	if d := cmp.Or(r.Interval, r.TTL); d > 0 {
		return d
	}
	return defaultResolverCacheTTL
}

// loadStoredAccounts loads, in the background, the accounts that have streams on this server's disk.
func (s *Server) loadStoredAccounts() {
	e := s.jetstream.Load()
	if s.operators == nil || e == nil || s.isStandby() {
		return
	}
	stored := e.StoredAccounts()
	names := make(chan string, len(stored))
	for _, name := range stored {
		names <- name
	}
	close(names)
	for range min(len(stored), maxConcurrentAccountLoads) {
		s.broker.Go("accounts with streams", func() {
			for name := range names {
				s.loadStoredAccount(name)
			}
		})
	}
}

// maxConcurrentAccountLoads is the number of accounts that loadStoredAccounts loads concurrently. The loads are
// concurrent because loading a deleted account blocks for the resolver's entire timeout.
const maxConcurrentAccountLoads = 16

// loadStoredAccount loads an account that has streams on this server. Such an account must be loaded even without local
// clients, because its clients may be connected to other servers.
func (s *Server) loadStoredAccount(id string) {
	if !nkeys.IsValidPublicAccountKey(id) { // a name in a request, or lost+found after a file system check has put streams there
		return
	}
	err := s.operators.manager.LoadAccountQuietly(id)
	if err == nil {
		s.failedAccounts.Delete(id)
	} else if _, told := s.failedAccounts.LoadOrStore(id, true); !told { // warn only once, since the reconciler retries
		s.log.Warnf("JetStream account [%s]: %v: its streams are offline until its JWT is pushed; if it was deleted, "+
			"\"nats server account purge %[1]s\" removes them", id, err)
	}
}

// openResolver opens the store of account JWTs. The result dir is nil unless the resolver keeps the JWTs in a
// directory. tlsConfig is the TLS configuration for a URL resolver; nil selects the system's root certificates.
func (s *Server) openResolver(r *conf.Resolver, tlsConfig *tls.Config) (store operator.Store, dir *resolver.Dir, err error) {
	switch r.Type {
	case "url":
		timeout := r.Timeout
		if timeout <= 0 {
			timeout = resolver.DefaultURLTimeout
		}
		u := resolver.NewURL(r.URL, timeout, tlsConfig)
		s.operators.urlResolver = u
		return u, nil, u.CheckReachable()
	case "full", "cache":
		set := resolver.Settings{
			Dir: r.Dir, Cache: r.Type == "cache", Limit: r.Limit, TTL: r.TTL, AllowDelete: r.AllowDelete, HardDelete: r.HardDelete,
		}
		if set.Cache {
			set.Limit, set.TTL = cmp.Or(r.Limit, defaultResolverCacheLimit), cmp.Or(r.TTL, defaultResolverCacheTTL)
			// A cache has no option for this, and must not go on serving an account that the operator has deleted.
			set.AllowDelete, set.HardDelete = true, true
		}
		if own, ok := s.getOpts().AccountResolver.(*DirAccResolver); ok && own.dir.Path() == r.Dir {
			return own.dir, own.dir, nil
		}
		dir, ignored, err := resolver.Open(set)
		if err != nil {
			return nil, nil, err
		}
		for _, err := range ignored {
			s.log.Warnf("Ignored: %v", err)
		}
		abs, err := filepath.Abs(r.Dir)
		if err != nil {
			return nil, nil, err
		}
		s.log.Noticef("Managing all jwt in exclusive directory %s", abs)
		return dir, dir, nil
	}
	return &s.operators.memoryResolver, nil, nil
}

// checkOperatorReload returns an error unless the server can switch to the operators in trust, which is nil for none.
func (s *Server) checkOperatorReload(next *Options, trust *operator.Trust) error {
	var err error
	switch {
	case (s.operators == nil) != (trust == nil):
		err = errors.New("moving to or from operator mode requires a restart")
	case trust != nil:
		err = s.operators.manager.CheckReload(trust, next.Resolver.Preload)
	}
	if err != nil {
		return fmt.Errorf("config reload not supported for TrustedOperators: %w", err)
	}
	return nil
}

// reloadOperatorMode applies the operators' keys, the pinned accounts, the JWTs of resolver_preload and the allowed
// algorithms. If any accounts are pinned, only their users may connect.
func (s *Server) reloadOperatorMode(old, next *Options, trust *operator.Trust) {
	o := s.operators
	if o == nil {
		return
	}
	o.manager.SetPinnedAccounts(next.PinnedAccounts)
	var memory *MemAccResolver // stays nil for a resolver of the embedding program, which manages its own contents
	if next.Resolver.Type == "memory" {
		memory, _ = o.memoryResolver.get().(*MemAccResolver)
	}
	o.manager.Reload(trust, next.Resolver.Preload, memory)
	if !slices.Equal(old.AllowedAlgorithms, next.AllowedAlgorithms) {
		o.manager.RecheckAlgorithms()
	}
}

// stopOperatorMode stops the account manager and the account resolver.
func (s *Server) stopOperatorMode() {
	o := s.operators
	if o == nil {
		return
	}
	o.manager.Stop()
	if o.service != nil {
		o.service.Stop()
	}
	if o.urlResolver != nil {
		o.urlResolver.Close()
	}
}

// accountJWT returns an account's JWT, or "" if the server is not in operator mode.
func (s *Server) accountJWT(id string) string {
	if s.operators == nil {
		return ""
	}
	return s.operators.manager.Token(id)
}

// checkOperators returns an error for each trusted operator that has expired. [M-5]
func (s *Server) checkOperators() []error {
	if s.operators == nil {
		return nil
	}
	return s.operators.manager.Trust.CheckOperators(time.Now())
}
