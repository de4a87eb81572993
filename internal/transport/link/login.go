package link

import (
	"net/url"
	"sync"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// Credentials are the user and password of a route or gateway.
type Credentials struct{ User, Password string }

// CredentialsOf returns the credentials in a URL, which may have none.
func CredentialsOf(u *url.URL) Credentials {
	password, _ := u.User.Password()
	return Credentials{u.User.Username(), password}
}

// Login remembers the credentials that a dialed connection has presented. The other server closes a link once
// those become invalid, so after a reload the link presents its new ones in another CONNECT.
type Login struct {
	mu        sync.Mutex
	sent      bool
	presented Credentials
}

// Present sends the CONNECT that hello returns, unless the connection has presented the same
// credentials last. hello runs under a lock, so that concurrent calls leave the newest
// credentials in force. Present reports whether the peer is trusted; if not, it gets nothing.
func (l *Login) Present(c *core.Conn, hello func() *protocol.LinkConnect, trust Trust) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := hello()
	if !trust.Keeps(c) { // after hello, so that the verdict is no older than the credentials
		return false
	}
	if next := (Credentials{h.User, h.Pass}); !l.sent || l.presented != next {
		l.sent, l.presented = true, next
		c.Send(h.Marshal())
	}
	return true
}

// Trust closes a link unless the current options trust the peer's certificate, and reports whether
// they do. It is called after the TLS handshake, during which a reload may have happened.
type Trust func(*core.Conn) bool

// Keeps calls t. A nil Trust keeps every link.
func (t Trust) Keeps(c *core.Conn) bool { return t == nil || t(c) }
