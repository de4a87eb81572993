package server

import (
	"slices"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
)

// configuredLogins lists the credentials that the listeners for clients and leafnodes accept. Those of routes and
// gateways are left out, because a client could test guesses of them by looking whether its name is hidden.
func configuredLogins(opts *Options) *core.Logins {
	l := core.NewLogins()
	for _, token := range []string{opts.Authorization, opts.Websocket.Token, opts.MQTT.Token} {
		l.AddToken(token, auth.IsBcrypt(token))
	}
	l.AddUser(opts.Username, opts.Password)
	l.AddUser(opts.Websocket.Username, opts.Websocket.Password)
	l.AddUser(opts.MQTT.Username, opts.MQTT.Password)
	l.AddUser(opts.LeafNode.Username, opts.LeafNode.Password)
	for _, u := range slices.Concat(opts.Users, opts.LeafNode.Users) {
		l.AddUser(u.Username, u.Password)
	}
	return l
}
