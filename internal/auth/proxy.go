package auth

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// The errors for a connection that bypasses a required proxy, and for one that comes through an untrusted proxy.
var (
	errProxyRequired   = &protocol.Error{Text: protocol.ErrAuthorization.Text, Close: true, Reason: protocol.ProxyRequired}
	errProxyNotTrusted = &protocol.Error{Text: protocol.ErrAuthorization.Text, Close: true, Reason: protocol.ProxyNotTrusted}
)

// ProxyAuthenticator wraps the authenticator Next and adds two checks: a proxy signature in a CONNECT must be from a
// trusted proxy, and a user with ProxyRequired must connect through a trusted proxy. [accounts.md 3]
type ProxyAuthenticator struct {
	Next        core.Authenticator
	TrustedKeys func() []string // public keys of the trusted proxies
}

// Authenticate implements core.Authenticator.
func (p *ProxyAuthenticator) Authenticate(c *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	return p.AuthenticateWith(c, req, func() (*core.Grant, error) { return p.Next.Authenticate(c, req) })
}

// AuthenticateWith is like Authenticate, but calls the function admit instead of p.Next. It ignores proxy signatures if
// no trusted proxies are configured.
func (p *ProxyAuthenticator) AuthenticateWith(c *core.Conn, req *protocol.Connect, admit func() (*core.Grant, error)) (*core.Grant, error) {
	keys, trusted := p.TrustedKeys(), false
	if req.ProxySig != "" && len(keys) > 0 {
		for _, key := range keys {
			trusted = trusted || VerifyNonce(c, key, req.ProxySig) == nil
		}
		if !trusted {
			return nil, errProxyNotTrusted
		}
	}
	g, err := admit()
	if err == nil && g.ProxyRequired && !trusted {
		return nil, errProxyRequired
	}
	return g, err
}
