package auth

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
)

// User holds what the configuration or a JWT says about a user. It is immutable.
type User struct {
	// Name is the user's name or public nkey. It is empty for a token, and for a peer that needs no credentials.
	Name string
	// Passwords holds the accepted passwords, plain or as bcrypt hashes. Only a route or gateway has more than one. It
	// is empty if no password is checked, as for an nkey.
	Passwords []string
	// NeedsCertificate is set if nothing but a certificate identifies the user: it has no password, and some listener
	// maps certificates to it.
	NeedsCertificate bool

	Account     *core.Account
	Permissions *access.Permissions // nil allows everything
	// ConnectionTypes lists the types of connection that the user may use, such as STANDARD. An empty list allows
	// every type.
	ConnectionTypes []string
	// ProxyRequired is set if the user may connect through a trusted proxy only.
	ProxyRequired bool

	// JWT is nil for a user of the configuration.
	JWT *UserJWT
}

// UserJWT holds what only a JWT says about a user.
type UserJWT struct {
	DisplayName string
	Limits      core.UserLimits
	Expires     time.Time // zero if the user never expires
	Shown       *core.UserToken
	// Claims belongs to the package that has verified the JWT, which uses it to check the user again.
	Claims any
}

// allowsTypeOf reports whether the user may use the type of connection that c has.
func (u *User) allowsTypeOf(c *core.Conn) bool { return u.AllowsType(connectionType(c)) }

// AllowsType reports whether the user may use a type of connection, such as STANDARD.
func (u *User) AllowsType(typ string) bool {
	if len(u.ConnectionTypes) == 0 {
		return true
	}
	return slices.ContainsFunc(u.ConnectionTypes, func(t string) bool { return strings.EqualFold(t, typ) })
}

// connectionType returns the type of a connection as it is written in a user's list of allowed connection types, such
// as STANDARD or WEBSOCKET.
func connectionType(c *core.Conn) string {
	web := netx.IsWebSocket(c.Transport())
	switch host, _ := c.RemoteHost(); {
	case c.MQTT() != nil && web:
		return "MQTT_WS"
	case c.MQTT() != nil:
		return "MQTT"
	case !c.Kind().IsClient() && web:
		return "LEAFNODE_WS"
	case !c.Kind().IsClient():
		return "LEAFNODE"
	case web:
		return "WEBSOCKET"
	case host == "":
		return "IN_PROCESS"
	}
	return "STANDARD"
}
