package link

import (
	"net/url"
	"sync"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Credentials are the user and password of a route or gateway.
type Credentials struct{ User, Password string }

// CredentialsOf returns the user and password in a URL. They are empty if the URL has none.
func CredentialsOf(u *url.URL) Credentials {
	password, _ := u.User.Password()
	return Credentials{u.User.Username(), password}
}

// Login remembers the credentials that an outgoing connection has sent. The other server closes the link once it no
// longer accepts those credentials, so when a reload changes them, the link sends the new credentials in another
// CONNECT.
type Login struct {
	mu              sync.Mutex
	hasSent         bool // a CONNECT has been sent
	sentCredentials Credentials
}

// SendConnect sends the CONNECT that newConnect returns, unless its credentials equal the ones that were sent last.
// newConnect is called under a lock, so that with concurrent calls the newest credentials are sent last. SendConnect
// reports whether the peer is trusted; nothing is sent to an untrusted peer.
func (l *Login) SendConnect(c *core.Conn, newConnect func() *protocol.LinkConnect, trust TrustCheck) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := newConnect()
	// Check trust after calling newConnect, so that the check uses options at least as new as the credentials.
	if !trust.KeepIfTrusted(c) {
		return false
	}
	if next := (Credentials{h.User, h.Pass}); !l.hasSent || l.sentCredentials != next {
		l.hasSent, l.sentCredentials = true, next
		c.Send(h.Marshal())
	}
	return true
}

// TrustCheck is a function that reports whether the current options trust the certificate of a link's peer, and closes the
// link if they do not. It is called after the TLS handshake, because a reload may have changed the options during the
// handshake.
type TrustCheck func(*core.Conn) bool

// KeepIfTrusted calls t and reports whether the link c stays open. A nil TrustCheck accepts every link.
func (t TrustCheck) KeepIfTrusted(c *core.Conn) bool { return t == nil || t(c) }
