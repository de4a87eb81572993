// Package client implements the NATS client protocol on top of core: INFO and CONNECT, publishing, subscribing, the
// verbose and pedantic modes, and the start of tracing for a client's messages.
//
// It is a part of the server, and its names may change: programs embed package server.
//
// A [Server] creates a [Conn] for each accepted socket and serves it on the caller's goroutine. All operations of a
// Conn are processed on that read loop. Other goroutines only send INFO to the client, or read the options from its
// CONNECT.
package client
