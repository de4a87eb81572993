package link

import (
	"net/url"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Credentials are the user and password of a route or gateway.
type Credentials struct{ User, Password string }

// CredentialsOf returns the user and password in a URL. They are empty if the URL has none.
func CredentialsOf(u *url.URL) Credentials {
	password, _ := u.User.Password()
	return Credentials{u.User.Username(), password}
}

// Authenticate logs in the server at the other end of a route or gateway. Such a server gets no grant, because it is
// trusted with all accounts.
func Authenticate(a core.Authenticator, c *core.Conn, connect *protocol.LinkConnect) error {
	if _, err := a.Authenticate(c, &connect.Connect); err != nil {
		c.Broker().Log().Debugf("%s - %v", c, err)
		return protocol.ErrAuthorization
	}
	return nil
}

// Login remembers the credentials that an outgoing link has sent, so that the link can send another CONNECT when a
// reload changes them. Otherwise the other server would close the link as soon as it stops accepting the old
// credentials.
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
	// Check trust only now, so that credentials from a reloaded configuration are never sent to a server that this
	// configuration no longer trusts.
	if !trust.KeepIfTrusted(c) {
		return false
	}
	if next := (Credentials{h.User, h.Pass}); !l.hasSent || l.sentCredentials != next {
		l.hasSent, l.sentCredentials = true, next
		c.Send(h.Marshal())
	}
	return true
}

// TrustCheck reports whether the current configuration trusts the certificate of the server at the other end of a link.
// If not, it closes the link. The check follows the TLS handshake, because a reload during the handshake may have
// changed which certificates are trusted.
type TrustCheck func(*core.Conn) bool

// KeepIfTrusted calls t and reports whether the link c stays open. A nil TrustCheck accepts every link.
func (t TrustCheck) KeepIfTrusted(c *core.Conn) bool { return t == nil || t(c) }
