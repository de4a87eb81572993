// Package websocket carries connections in WebSocket messages [RFC 6455], for browsers and for leafnodes behind HTTP
// proxies. It is only a transport: Accept and Dial wrap a socket in a net.Conn, which the layers above use like any
// other. The NATS protocol ignores WebSocket message boundaries.
//
// Frames are read and written by gobwas/ws. This package adds the protections that are needed against untrusted
// peers: a handshake with a deadline and origin checks, size limits for frames and for decompressed messages, and an
// orderly close.
package websocket
