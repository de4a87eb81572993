package client_test

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// repeatingConn is an in-memory client connection that sends the same batch repeatedly. It lets a benchmark measure the
// server's own work without the cost of a socket.
type repeatingConn struct {
	net.Conn
	first  string // sent once, at the start
	batch  []byte // returned by one Read
	rounds int    // number of times to send batch
}

func (f *repeatingConn) Read(b []byte) (n int, err error) {
	switch {
	case f.first != "":
		n = copy(b, f.first)
		f.first = f.first[n:]
	case f.rounds == 0:
		return 0, io.EOF
	case len(b) >= len(f.batch):
		n = copy(b, f.batch)
		f.rounds--
	}
	return n, nil
}

func (f *repeatingConn) Write(b []byte) (int, error)      { return len(b), nil }
func (f *repeatingConn) Close() error                     { return nil }
func (f *repeatingConn) LocalAddr() net.Addr              { return nil }
func (f *repeatingConn) RemoteAddr() net.Addr             { return nil }
func (f *repeatingConn) SetDeadline(time.Time) error      { return nil }
func (f *repeatingConn) SetReadDeadline(time.Time) error  { return nil }
func (f *repeatingConn) SetWriteDeadline(time.Time) error { return nil }

// BenchmarkPublish measures reading, checking and matching a message that has no subscriber.
func BenchmarkPublish(b *testing.B) {
	header := "NATS/1.0\r\nX-App: a\r\ntraceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n\r\n"
	payload := strings.Repeat("x", 128)
	same := fmt.Sprintf("PUB perf.a 128\r\n%s\r\n", payload)
	for name, msgs := range map[string]string{
		"same subject":   same + same,
		"other subjects": same + strings.Replace(same, "perf.a", "perf.b", 1),
		"headers":        strings.Repeat(fmt.Sprintf("HPUB perf.a %d %d\r\n%s%s\r\n", len(header), len(header)+len(payload), header, payload), 2),
	} {
		b.Run(name, func(b *testing.B) {
			f := &repeatingConn{first: quietConnect + strings.Repeat(msgs, 5000), batch: []byte(strings.Repeat(msgs, 100)), rounds: b.N/200 + 1}
			bench := newPipeServer(b, defaults())
			b.ResetTimer()
			bench.clients.Serve(f)
		})
	}
}
