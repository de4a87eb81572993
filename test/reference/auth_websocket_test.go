package reference_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/gobwas/ws"
)

// webSocket is a stream of bytes in binary frames.
type webSocket struct {
	net.Conn
	in     *bufio.Reader
	unread []byte // of the last frame
}

// upgrade makes the WebSocket handshake.
func upgrade(c net.Conn, path, cookie string) (net.Conn, error) {
	request := "GET " + path + " HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n"
	if cookie != "" {
		request += "Cookie: " + cookie + "\r\n"
	}
	if path == "/mqtt" {
		request += "Sec-WebSocket-Protocol: mqtt\r\n"
	}
	fmt.Fprint(c, request+"\r\n")
	in := bufio.NewReader(c)
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return nil, errors.New(response.Status)
	}
	return &webSocket{Conn: c, in: in}, nil
}

func (w *webSocket) Write(p []byte) (int, error) {
	_, err := w.Conn.Write(ws.MustCompileFrame(ws.MaskFrame(ws.NewBinaryFrame(p))))
	return len(p), err
}

func (w *webSocket) Read(p []byte) (int, error) {
	for len(w.unread) == 0 {
		frame, err := ws.ReadFrame(w.in)
		if err != nil {
			return 0, err
		}
		if frame.Header.OpCode == ws.OpClose {
			return 0, io.EOF
		}
		w.unread = frame.Payload
	}
	n := copy(p, w.unread)
	w.unread = w.unread[n:]
	return n, nil
}
