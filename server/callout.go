package server

import (
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/callout"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// newAuthenticator creates the authenticator for clients. Depending on the options, it checks the configured users,
// verifies JWTs in operator mode, or calls an auth callout service.
func (s *Server) newAuthenticator(opts *Options, trust *operator.Trust) (core.Authenticator, error) {
	asker, err := callout.NewRequester(callout.Config{
		Broker: s.broker, SigningKey: s.id.signer, CurveKey: s.id.curveKey, Server: s.calloutServerID,
		Timeout: func() time.Duration { return seconds(s.getOpts().AuthTimeout) },
		OnRefused: func(acc *core.Account, c *core.Conn, reason string) {
			if s.system != nil {
				s.system.PublishCalloutRefusal(acc, c, reason)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	s.calloutRequester = asker
	if trust == nil {
		s.callout = callout.NewConfigAuthenticator(s.auth, asker, s.compileAuthCallout(opts))
		return s.callout, nil
	}
	s.initOperatorMode(opts, trust)
	s.operators.manager.SetCalloutFunc(func(c *core.Conn, req *protocol.Connect, d operator.CalloutAccount, admit func(*jwt.UserClaims) (*core.Grant, error)) (*core.Grant, error) {
		return asker.Authorize(c, req, callout.AuthService{Account: d.Account, Issuer: d.ID, XKey: d.XKey, UserClaims: d.UserClaims, MaySign: d.MaySign}, admit)
	})
	return s.operators.manager, nil
}

// compileAuthCallout compiles the auth_callout block. It returns nil if there is none.
func (s *Server) compileAuthCallout(opts *Options) *callout.Rules {
	b := opts.AuthCallout
	if b == nil {
		return nil
	}
	return &callout.Rules{
		Issuer: b.Issuer, Account: s.broker.Account(b.Account), ExemptUsers: b.AuthUsers, XKey: b.XKey, AllowedAccounts: b.AllowedAccounts,
		IsConfigured: func(account string) bool { return isConfiguredAccount(s.getOpts(), account) },
	}
}

// calloutServerID returns the description of this server that is sent to auth callout services.
func (s *Server) calloutServerID() jwt.ServerID {
	opts := s.getOpts()
	return jwt.ServerID{Name: s.Name(), Host: opts.Host, ID: s.ID(), Version: Version, Cluster: s.ClusterName(), Tags: opts.Tags}
}

// reloadCallout applies a changed auth_callout block.
func (s *Server) reloadCallout(next *Options) {
	if s.callout != nil {
		s.callout.Apply(s.compileAuthCallout(next))
	}
}

// denyAuthRequestPublish adds a restriction to the permissions in g after a reload has recomputed them: users in the auth
// callout service's account may not publish authorization requests.
func (s *Server) denyAuthRequestPublish(g *core.Grant) *core.Grant {
	if s.callout == nil {
		return g
	}
	next, err := s.callout.DenyAuthRequests(g, nil)
	// An error is not expected: DenyAuthRequests only adds one denied subject to permissions that have already
	// compiled.
	if err != nil {
		s.log.Errorf("Permissions of %q: %v", g.User, err)
		return g
	}
	return next
}
