package core

// This file keeps secrets out of the text by which a peer identifies itself. Names appear in logs, events, traces and
// monitoring, and people do enter a token as a user name or client ID. [C-23]

import (
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/protocol"
)

// minDistinctSecretBytes is the length from which a password is not expected to occur in a name by chance.
const minDistinctSecretBytes = 8

// Logins lists the configured credentials of clients and leafnodes, so that a secret is recognized in a name. It must
// not change once it has been passed to SetLogins.
type Logins struct {
	users, secrets map[string]bool
	hasHashedToken bool
}

// NewLogins returns an empty list.
func NewLogins() *Logins {
	return &Logins{users: make(map[string]bool), secrets: make(map[string]bool)}
}

// AddUser adds a user and its password.
func (l *Logins) AddUser(name, password string) {
	if name != "" {
		l.users[name] = true
	}
	if len(password) >= minDistinctSecretBytes {
		l.secrets[password] = true
	}
}

// AddToken adds an authentication token, or the hash of one.
func (l *Logins) AddToken(token string, hashed bool) {
	if token != "" {
		l.secrets[token], l.hasHashedToken = true, l.hasHashedToken || hashed
	}
}

// SetLogins replaces the configured credentials that ShownName looks for.
func (b *Broker) SetLogins(l *Logins) { b.logins.Store(l) }

// ShownName returns a name that a peer has chosen, without JWTs, seeds, private keys, configured secrets, and the
// credentials in the peer's CONNECT o, which may be nil.
func (b *Broker) ShownName(name string, o *protocol.Connect) string {
	switch l := b.logins.Load(); {
	case name == "", l != nil && l.users[name]:
		return name
	case l != nil && l.secrets[name]:
		return redact.Placeholder
	}
	if o != nil {
		for _, secret := range [...]string{o.Pass, o.Token} {
			if len(secret) >= minDistinctSecretBytes || (secret == name && name != o.User) {
				name = strings.ReplaceAll(name, secret, redact.Placeholder)
			}
		}
	}
	return redact.Keys(name)
}

// ShownUser is like ShownName, for the user name in o.
func (b *Broker) ShownUser(o *protocol.Connect) string {
	if o == nil || o.ShownUser() == "" {
		return ""
	}
	if l := b.logins.Load(); l != nil && l.mayBeSecret(o) {
		return redact.Placeholder
	}
	return b.ShownName(o.User, o)
}

// mayBeSecret reports whether the user name in o may be a secret that cannot be recognized by itself: a password that
// was swapped with the name, or a token of which the server has only the hash.
func (l *Logins) mayBeSecret(o *protocol.Connect) bool {
	return !l.users[o.User] && (l.users[o.Pass] || l.hasHashedToken)
}

// ShownUser returns the user name that the peer has sent, without secrets and truncated. Unlike Grant.User, it has not
// been verified.
func (c *Conn) ShownUser() string { return redact.Truncate(c.broker.ShownUser(c.connect.Load())) }

// ShownSoftware returns the language and version that the peer has sent, without secrets and truncated.
func (c *Conn) ShownSoftware() (lang, version string) {
	o := c.connect.Load()
	if o == nil {
		return "", ""
	}
	return redact.Truncate(c.broker.ShownName(o.Lang, o)), redact.Truncate(c.broker.ShownName(o.Version, o))
}
