// Package link holds what routes, gateways and leafnodes share besides their protocols: the
// listener and the dial loop, compression, the tally of interest sent to the other server, and the
// handling of incoming messages.
//
// A new kind of link is a package like them. It needs a [core.Kind] and a group for its statistics
// in core/kind.go, and rows in core/audience.go, which say where its messages may go. Its
// connection implements [core.Peer] with [core.Operations], and [Receiver]. Its manager has an
// [Acceptor]; the server creates the manager in server/wire.go, starts it in server/server.go and
// stops it in server/stop.go. Its imports go into the table in internal/dev/lint.
package link
