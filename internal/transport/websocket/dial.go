package websocket

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"time"

	"github.com/gobwas/httphead"
	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsflate"
)

// LeafPath is the suffix of the URL path that leafnodes request in the handshake. [leafnode.md 4]
const LeafPath = "/leafnode"

// DialOptions holds the options for the client side of the handshake.
type DialOptions struct {
	Compression bool // offer permessage-deflate
	NoMasking   bool // ask the server to accept unmasked frames
	Timeout     time.Duration
	MaxMessage  int64 // maximum message size in bytes, after decompression
}

// Dial performs the client side of the WebSocket handshake on nc, which is a socket or a TLS connection. It requests
// the given URL with LeafPath appended. If Dial fails, the caller must close nc.
func Dial(nc net.Conn, to *url.URL, w DialOptions) (*Conn, error) {
	if err := nc.SetDeadline(time.Now().Add(w.Timeout)); err != nil {
		return nil, err
	}
	a := connParams{side: ws.StateClientSide, masked: true, maxMessage: w.MaxMessage}
	d := ws.Dialer{OnHeader: func(key, value []byte) error {
		if w.NoMasking && http.CanonicalHeaderKey(string(key)) == noMaskingHeader && string(value) == "true" {
			a.masked = false
		}
		return nil
	}}
	if w.NoMasking {
		d.Header = ws.HandshakeHeaderHTTP{noMaskingHeader: {"true"}}
	}
	if w.Compression {
		d.Extensions = []httphead.Option{deflateParams.Option()}
	}
	u := url.URL{Scheme: to.Scheme, Host: to.Host, Path: path.Join("/", to.Path, LeafPath), RawQuery: to.RawQuery}
	head := struct {
		io.Reader
		io.Writer
	}{io.LimitReader(nc, maxHeaderBytes), nc}
	early, hs, err := d.Upgrade(head, &u)
	if early != nil {
		defer ws.PutReader(early)
	}
	if err != nil {
		return nil, err
	}
	a.deflate, err = deflateAccepted(hs.Extensions)
	if err != nil {
		return nil, err
	}
	a.readAhead, err = bufferedBytes(early)
	if err != nil {
		return nil, err
	}
	return newConn(nc, a), nc.SetDeadline(time.Time{})
}

// deflateAccepted reports whether the server has accepted compression. It returns an error if the server wants to keep
// its compression window between messages.
func deflateAccepted(chosen []httphead.Option) (bool, error) {
	for _, o := range chosen {
		var p wsflate.Parameters
		if err := p.Parse(o); err != nil {
			return false, err
		}
		if !p.ServerNoContextTakeover {
			return false, errors.New("the server wants to compress across messages")
		}
	}
	return len(chosen) > 0, nil
}

// bufferedBytes returns the bytes in r's buffer, which were read beyond the end of the handshake. r may be nil.
func bufferedBytes(r *bufio.Reader) ([]byte, error) {
	if r == nil {
		return nil, nil
	}
	return r.Peek(r.Buffered())
}
