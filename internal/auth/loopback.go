package auth

import (
	"net"
	"slices"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// LoopbackUser is the user of the system account that a development server without authentication gives to watches and
// EXPLAIN requests from its own host. [D-27]
type LoopbackUser struct {
	User
	// ClientNames are the connection names with which a client asks for this user. Unlike a user name, a connection
	// name means nothing to other servers, so the commands can always send it.
	ClientNames []string
	// IsLocal reports whether the client of a connection runs on this host.
	IsLocal func(net.Conn) bool
}

// admits reports whether the connection asks for this user, and may have it. u may be nil.
//
// Only a direct connection to the client port qualifies. A WebSocket may have been opened by any web page, and the
// source address in a PROXY header proves nothing.
func (u *LoopbackUser) admits(c *core.Conn, req *protocol.Connect) bool {
	if u == nil || !slices.Contains(u.ClientNames, req.Name) {
		return false
	}
	nc := c.Transport()
	return connectionType(c) == "STANDARD" && !netx.HasProxyHeader(nc) && u.IsLocal(nc)
}
