package server

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/callout"
	"github.com/midge-nats/midge/internal/core"
	"github.com/nats-io/jwt/v2"
)

// newCalloutRequester creates the sender of requests to auth callout services.
func (s *Server) newCalloutRequester() (*callout.Requester, error) {
	return callout.NewRequester(callout.Config{
		Broker: s.broker, SigningKey: s.id.signer, CurveKey: s.id.curveKey, Server: s.calloutServerID, Algorithms: s.allowedAlgorithms,
		Timeout: func() time.Duration { return seconds(s.getOpts().AuthTimeout) },
		OnRefused: func(acc *core.Account, c *core.Conn, reason string) {
			if s.system != nil {
				s.system.PublishCalloutRefusal(acc, c, reason)
			}
		},
	})
}

// compileAuthCallout compiles the auth_callout block. It returns nil if there is none.
func (s *Server) compileAuthCallout(opts *Options) *auth.CalloutRules {
	b := opts.AuthCallout
	if b == nil {
		return nil
	}
	block := &callout.Block{Issuer: b.Issuer, Account: s.broker.Account(b.Account), XKey: b.XKey, FindAccount: s.findConfiguredAccount}
	return &auth.CalloutRules{
		Service: s.calloutRequester.ForBlock(block), Account: block.Account, AuthUsers: b.AuthUsers, DelegatedAccounts: b.AllowedAccounts,
	}
}

// findConfiguredAccount returns the named account, or nil if the current options do not define it. The broker also
// keeps the accounts that a reload has removed.
func (s *Server) findConfiguredAccount(name string) *core.Account {
	opts := s.getOpts()
	isListed := slices.ContainsFunc(opts.Accounts, func(a *Account) bool { return a.Name == name })
	if !isListed && name != core.GlobalAccount && name != opts.SystemAccount {
		return nil
	}
	return s.broker.LookupAccount(name)
}

// calloutServerID returns the description of this server that is sent to auth callout services.
func (s *Server) calloutServerID() jwt.ServerID {
	opts := s.getOpts()
	return jwt.ServerID{Name: s.Name(), Host: opts.Host, ID: s.ID(), Version: Version, Cluster: s.ClusterName(), Tags: opts.Tags}
}
