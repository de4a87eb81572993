// Package link contains the code that routes, gateways and leafnodes share: the listener and the dial loop,
// compression, counting the interest that is sent to the other server, and the handling of incoming messages.
//
// To add a new kind of link, write a package like route, gateway or leafnode. Add a [core.Kind] and a statistics
// group in internal/core/kind.go, and add rows to internal/core/audience.go, which define where messages from the link
// may be delivered. The link's connection type implements [core.Peer] with [core.OpDispatcher], and [Receiver]. The
// link's manager has an [Acceptor]; the server creates the manager in server/wire.go, starts it in server/server.go and
// stops it in server/stop.go. Add the package to the layers and the wire protocols in internal/testkit/lint.
package link
