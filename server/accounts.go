package server

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/trace"
)

// compiledAccounts is the compiled form of the options for accounts. It is built completely before any of it is
// applied, so that a reload changes either everything or nothing.
type compiledAccounts struct {
	accounts []compiledAccount
	removed  []*core.Account // the accounts that a reload removes
}

// compiledAccount is the compiled configuration of one account.
type compiledAccount struct {
	account        *core.Account
	mappings       *subject.Mappings
	tracing        *core.Tracing
	traceView      trace.View
	limits         core.AccountLimits
	exports        []*core.Export
	streamImports  []*core.StreamImport
	serviceImports []*core.ServiceImport
	authUsers      []string // of the auth callout, if its service is in this account
}

// accountPositions remembers where each account is in the options. A start or reload looks up every account, which
// would otherwise take quadratic time. A position is checked before it is used, so the options may change at any time.
type accountPositions struct {
	byName atomic.Pointer[map[string]int]
}

// find returns the named account, or nil if there is none.
func (p *accountPositions) find(accounts []*conf.Account, name string) *conf.Account {
	if m := p.byName.Load(); m != nil {
		if i := (*m)[name]; i < len(accounts) && accounts[i].Name == name {
			return accounts[i]
		}
	}
	if !slices.ContainsFunc(accounts, func(a *conf.Account) bool { return a.Name == name }) {
		return nil
	}
	m := make(map[string]int, len(accounts))
	for i, a := range accounts {
		m[a.Name] = i
	}
	p.byName.Store(&m)
	return accounts[m[name]]
}

// compileAccounts compiles the options for accounts. It creates accounts that do not exist yet, but does
// not modify existing accounts.
func (s *Server) compileAccounts(opts *Options) (*compiledAccounts, error) {
	if _, _, err := parseClientAdvertise(opts, 0); err != nil {
		return nil, err
	}
	st := new(compiledAccounts)
	global := compiledAccount{account: s.broker.Account(core.GlobalAccount), limits: core.Unlimited}
	// The cluster name is needed because a mapping's destination may be restricted to one cluster.
	cluster := s.clusterNameForMappings(opts)
	var err error
	global.mappings, err = s.compileMappings(opts, core.GlobalAccount, opts.Mappings, cluster)
	if err != nil {
		return nil, err
	}
	st.accounts = append(st.accounts, global)
	if !opts.NoSystemAccount {
		system := compiledAccount{account: s.broker.Account(opts.SystemAccount), limits: core.Unlimited}
		system.mappings, err = subject.NewMappings(domainMappings(opts, opts.SystemAccount), cluster)
		if err != nil {
			return nil, err
		}
		configured := slices.ContainsFunc(opts.Accounts, func(a *conf.Account) bool { return a.Name == opts.SystemAccount })
		if !configured && !hasOperators(opts) {
			st.accounts = append(st.accounts, system)
		}
	}
	for _, a := range opts.Accounts {
		as, err := s.buildAccount(opts, a, cluster)
		if err != nil {
			return nil, fmt.Errorf("account %q: %w", a.Name, err)
		}
		st.accounts = append(st.accounts, as)
	}
	for i, a := range st.accounts {
		if b := opts.AuthCallout; b != nil && b.Account == a.account.Name() {
			st.accounts[i].authUsers = b.AuthUsers
		}
	}
	if err := s.buildImports(st, opts.Accounts); err != nil {
		return nil, err
	}
	return st, nil
}

// listRemovedAccounts returns the accounts that are in old, but not in st.
func (s *Server) listRemovedAccounts(old *Options, st *compiledAccounts) (removed []*core.Account) {
	stays := make(map[*core.Account]bool, len(st.accounts))
	for _, a := range st.accounts {
		stays[a.account] = true
	}
	for _, a := range old.Accounts {
		if acc := s.broker.Account(a.Name); !stays[acc] {
			removed = append(removed, acc)
		}
	}
	return removed
}

// buildAccount compiles an account's limits, tracing and subject mappings.
func (s *Server) buildAccount(opts *Options, a *conf.Account, cluster string) (compiledAccount, error) {
	as := compiledAccount{account: s.broker.Account(a.Name), limits: core.Unlimited, traceView: a.TraceView}
	if l := a.Limits; l != nil {
		subs, payload := int64(l.MaxSubs), l.MaxPayload
		if a.Pos == (conf.Pos{}) { // in a program's options, 0 is a field that was left out
			subs, payload = cmp.Or(subs, -1), cmp.Or(payload, -1)
		}
		as.limits = core.NewAccountLimits(int64(l.MaxConn), int64(l.MaxLeafs), subs, payload)
	}
	if a.TraceDest != "" {
		as.tracing = &core.Tracing{Dest: a.TraceDest, Sampling: a.TraceSampling}
	}
	var err error
	as.mappings, err = s.compileMappings(opts, a.Name, a.Mappings, cluster)
	return as, err
}

// compileMappings compiles an account's configured mappings, together with those of the JetStream API.
func (s *Server) compileMappings(opts *Options, account string, configured []*conf.Mapping, cluster string) (*subject.Mappings, error) {
	var rules []subject.Mapping
	for _, m := range configured {
		r := subject.Mapping{Source: m.Source}
		for _, d := range m.Destinations {
			r.Dests = append(r.Dests, subject.MappingDest{Subject: d.Subject, Percent: int(d.Weight), Cluster: d.Cluster})
		}
		rules = append(rules, r)
	}
	hasJetStream := s.jetStreamLimits(opts, account) != nil
	return subject.NewMappings(withAPIMappings(opts, account, hasJetStream, rules), cluster)
}

// defaultPermissions returns the permissions that a user of the account gets if the user has none configured. If a is
// nil, it returns the server-wide default.
func defaultPermissions(opts *Options, a *conf.Account) *conf.Permissions {
	if a == nil {
		return opts.DefaultPermissions
	}
	return a.DefaultPermissions
}

// accountOf returns the running account for a configured account, or the global account if a is nil.
func (s *Server) accountOf(a *conf.Account) *core.Account {
	if a == nil {
		return s.broker.Account(core.GlobalAccount)
	}
	return s.broker.Account(a.Name)
}

// compilePermissions compiles configured permissions. It returns nil if p is nil.
func compilePermissions(p *conf.Permissions) (*access.Permissions, error) {
	if p == nil {
		return nil, nil
	}
	var r access.Rules
	if p.Publish != nil {
		r.PublishAllow, r.PublishDeny = p.Publish.Allow, p.Publish.Deny
	}
	if p.Subscribe != nil {
		r.SubscribeAllow, r.SubscribeDeny = p.Subscribe.Allow, p.Subscribe.Deny
	}
	if p.Response != nil {
		r.Responses = &access.Responses{Max: p.Response.MaxMsgs, Expires: p.Response.Expires}
	}
	return access.NewPermissions(r)
}

// applyAccounts applies the compiled options to the running accounts, in one step with recheck, which may be nil; see
// core.Broker.ApplyChange. recheck has to call applyLimits.
func (s *Server) applyAccounts(st *compiledAccounts, recheck func() []core.GrantChange) error {
	var changes []core.AccountChange
	for _, a := range st.accounts {
		a.account.SetExports(a.exports) // first, because only an exporter passes changes on to the watches of other accounts
		services, err := s.withSystemServices(a.account, a.serviceImports, s.hasConfiguredJetStream(a.account))
		if err != nil {
			return err
		}
		changes = append(changes, core.AccountChange{
			Account: a.account, Mappings: a.mappings, StreamImports: a.streamImports, ServiceImports: services,
		})
	}
	for _, removed := range st.removed {
		removed.SetExports(nil)
		changes = append(changes, core.AccountChange{Account: removed})
	}
	return s.broker.ApplyChange(changes, func() []core.GrantChange {
		for _, a := range st.accounts {
			a.account.SetAuthUsers(a.authUsers)
			a.account.SetTraceView(a.traceView)
			a.account.SetTracing(a.tracing)
		}
		if recheck == nil {
			st.applyLimits()
			return nil
		}
		return recheck()
	})
}

func (st *compiledAccounts) applyLimits() {
	for _, a := range st.accounts {
		a.account.SetLimits(a.limits)
	}
}

// withSystemServices returns the given service imports of acc, preceded by the imports that every account gets from the
// system account.
func (s *Server) withSystemServices(acc *core.Account, services []*core.ServiceImport, hasJetStream bool) ([]*core.ServiceImport, error) {
	if s.system == nil {
		return services, nil
	}
	own, err := s.system.ServiceImports(acc)
	if err != nil {
		return nil, err
	}
	streams, err := s.jetStreamImports(acc, services, hasJetStream)
	return append(append(own, streams...), services...), err
}
