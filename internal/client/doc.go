// Package client implements the NATS client protocol on top of core: INFO and CONNECT, publishing, subscribing, the
// verbose and pedantic modes, and the start of tracing for a client's messages.
//
// The package is a part of the server, and its API is not stable. To embed midge in a program, use package server.
//
// A [Server] creates a [Conn] for each accepted socket and runs the connection's read loop on the caller's goroutine.
// The read loop processes all protocol operations of that client. Other goroutines only send INFO to the client, or
// read the options from its CONNECT.
package client
