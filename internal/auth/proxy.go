package auth

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// The errors for a connection that bypasses a required proxy, and for one that comes through an untrusted proxy.
var (
	errProxyRequired   = &protocol.Error{Text: protocol.ErrAuthorization.Text, Close: true, Reason: protocol.ProxyRequired}
	errProxyNotTrusted = &protocol.Error{Text: protocol.ErrAuthorization.Text, Close: true, Reason: protocol.ProxyNotTrusted}
)

// verifyProxy reports whether a trusted proxy has signed the nonce. Another's signature is an error, unless no proxy is
// trusted at all. [accounts.md 3]
func (p *Policy) verifyProxy(c *core.Conn, claim *protocol.Connect) (bool, error) {
	if claim.ProxySig == "" || len(p.TrustedProxies) == 0 {
		return false, nil
	}
	hasSigned := func(key string) bool { return VerifyNonce(c, key, claim.ProxySig) == nil }
	if !slices.ContainsFunc(p.TrustedProxies, hasSigned) {
		return false, errProxyNotTrusted
	}
	return true, nil
}
