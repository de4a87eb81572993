// Package client is the client protocol on top of core: INFO and CONNECT, publishing, subscribing, verbose and
// pedantic responses, and where a client's message begins to be traced.
//
// It is a part of the server, and its names may change: programs embed package server.
//
// A [Server] makes a [Conn] of each accepted socket and serves it on the
// caller's goroutine. Everything a Conn does with operations happens on that
// read loop; other goroutines only send INFO, or look at what it announced.
package client
