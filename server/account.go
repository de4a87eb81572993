package server

import (
	"errors"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// JetStreamAccountLimits limit what an account may store; -1 means unlimited.
type JetStreamAccountLimits = conf.JetStreamLimits

var (
	errNoAccount         = errors.New("account missing")
	errJetStreamDisabled = errors.New("jetstream not enabled")
)

// LookupAccount finds an account by its name or, in operator mode, by its public key. In operator mode the account is
// fetched from the resolver if necessary. The result is a copy: changing its fields has no effect, but its methods
// act on the running account.
func (s *Server) LookupAccount(name string) (*Account, error) {
	opts := s.getOpts()
	found := &Account{Name: name}
	isBuiltIn := name == core.GlobalAccount || (!opts.NoSystemAccount && name == opts.SystemAccount)
	if hasOperators(opts) {
		if !s.operators.manager.HasSource() || s.operators.manager.LoadAccount(name) != nil {
			return nil, errNoAccount
		}
	} else if !isBuiltIn {
		found = nil
	}
	for _, a := range opts.Accounts {
		if a.Name == name {
			copied := *a
			found = &copied
		}
	}
	if found == nil {
		return nil, errNoAccount
	}
	found.Bind(runningAccount{s, name})
	return found, nil
}

// GlobalAccount returns the account of clients that the configuration assigns to no other account.
func (s *Server) GlobalAccount() *Account {
	if acc, err := s.LookupAccount(core.GlobalAccount); err == nil {
		return acc
	}
	return &Account{Name: core.GlobalAccount} // in operator mode, no client uses this account
}

// SystemAccount returns the system account, in which the server publishes events and offers services, or nil if there
// is none.
func (s *Server) SystemAccount() *Account {
	acc := s.systemAccount()
	if acc == nil {
		return nil
	}
	found, err := s.LookupAccount(acc.Name())
	if err != nil {
		return nil
	}
	return found
}

// runningAccount implements conf.RunningAccount. It applies changes to an account of a running server.
type runningAccount struct {
	server *Server
	name   string
}

// EnableJetStream implements conf.RunningAccount.
func (a runningAccount) EnableJetStream(limits *JetStreamAccountLimits) error {
	s := a.server
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	e := s.jetstream.Load()
	opts := s.getOpts()
	acc := s.broker.Account(a.name)
	if e == nil {
		return errJetStreamDisabled
	}
	l := api.Unlimited
	if limits != nil {
		l = *limitsFromConfig(limits)
	}
	s.runtimeLimits.Store(a.name, &l)
	defer s.enableMQTTPersistence(acc)
	if err := e.EnableAccount(acc, l, nil); err != nil || hasOperators(opts) {
		return err
	}
	st, err := s.compileAccounts(opts)
	if err != nil {
		return err
	}
	// Apply the accounts again, so that this account gets its imports of the JetStream API.
	return s.applyAccounts(st, nil)
}

// Share implements conf.RunningAccount. It adds the export e or the import im to the account, whichever is not nil.
func (a runningAccount) Share(e *conf.Export, im *conf.Import) error {
	s := a.server
	s.reloadMu.Lock()
	defer s.reloadMu.Unlock()
	opts := s.getOpts()
	if hasOperators(opts) {
		return errors.New("the exports and imports of an operator's account are in its claims")
	}
	next := *opts
	next.Accounts = slices.Clone(opts.Accounts)
	cloneAccountForEdit(&next, a.name).Add(e, im)
	if im != nil {
		if _, err := s.LookupAccount(im.Account); err != nil {
			return err
		}
		cloneAccountForEdit(&next, im.Account)
	}
	if problems := conf.CheckImports(next.Accounts); len(problems) > 0 {
		return errors.New(problems[0].Text)
	}
	st, err := s.compileAccounts(&next)
	if err != nil {
		return err
	}
	s.options.Store(&next)
	return s.applyAccounts(st, nil)
}

// cloneAccountForEdit replaces the named account in opts with a copy, and returns the copy for the caller to modify. If
// opts does not list the account, which is possible for the global and the system account, it is added.
func cloneAccountForEdit(opts *Options, name string) *Account {
	i := slices.IndexFunc(opts.Accounts, func(a *Account) bool { return a.Name == name })
	if i < 0 {
		opts.Accounts = append(opts.Accounts, &Account{Name: name})
		if name == core.GlobalAccount {
			opts.Accounts[len(opts.Accounts)-1].Mappings = opts.Mappings
		}
		return opts.Accounts[len(opts.Accounts)-1]
	}
	own := *opts.Accounts[i]
	opts.Accounts[i] = &own
	return &own
}
