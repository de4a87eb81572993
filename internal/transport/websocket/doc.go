// Package websocket carries connections in WebSocket messages [RFC 6455], for
// browsers and for leafnodes behind HTTP proxies. It is a transport: Accept and
// Dial make a net.Conn out of a socket, and nothing above it knows the
// difference. NATS ignores where messages begin and end.
//
// Frames are read and written by gobwas/ws. This package adds what untrusted peers require:
// the handshake with its deadline and its rules about origins, limits for the sizes of frames
// and of decompressed messages, and an orderly close.
package websocket
