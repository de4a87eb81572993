// Package link holds what routes, gateways and leafnodes share besides their protocols: the
// listener and the dial loop, compression, the tally of interest sent to the other server, and the
// handling of incoming messages.
//
// A new kind of link is a package like them. It needs a [core.Kind] in core/kind.go and its rows in
// core/audience.go, which say where its messages may go; a connection that implements [core.Peer]
// with [core.Operations], and [Receiver]; and a manager with an [Acceptor], which the server
// creates in server/wire.go.
package link
