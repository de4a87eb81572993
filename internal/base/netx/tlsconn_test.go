package netx

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// tightSocket accepts a set number of bytes without blocking. Its blocking writes wait until the test opens it.
type tightSocket struct {
	net.Conn
	room      int
	isDiscard bool
	open      chan struct{}
	deadline  time.Time
}

func (s *tightSocket) TryWrite(b []byte) (int, error) {
	if s.isDiscard {
		return len(b), nil
	}
	n := min(len(b), s.room)
	s.room -= n
	return s.Conn.Write(b[:n])
}

func (s *tightSocket) SetWriteDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *tightSocket) Write(b []byte) (int, error) {
	var late <-chan time.Time
	if !s.deadline.IsZero() {
		late = time.After(time.Until(s.deadline))
	}
	select {
	case <-s.open:
		return s.Conn.Write(b)
	case <-late:
		return 0, os.ErrDeadlineExceeded
	}
}

// tlsPair returns a server on a tightSocket that is not open, and a function that returns what its client has read up
// to the end.
func tlsPair(t *testing.T, room int) (*TLSConn, *tightSocket, func() ([]byte, error)) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	socket := &tightSocket{Conn: near, room: room, open: make(chan struct{})}
	close(socket.open)
	var received []byte
	ended := make(chan error, 1)
	go func() {
		var err error
		received, err = io.ReadAll(tls.Client(far, &tls.Config{InsecureSkipVerify: true}))
		ended <- err
	}()
	server := TLSServer(socket, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}})
	if err := Handshake(server, time.Minute); err != nil {
		t.Fatal(err)
	}
	socket.open = make(chan struct{})
	return server, socket, func() ([]byte, error) {
		err := <-ended
		return received, err
	}
}

// Wherever the socket fills up, the peer gets each byte once. Text whose record is not wholly sent does not count as
// written.
func TestTLSWriteContinuesTryWrite(t *testing.T) {
	text := bytes.Repeat([]byte("0123456789"), 500) // a new connection sends this as several records
	for _, room := range []int{0, 1, 5, 700, 1208, 3000, len(text), 2 * len(text)} {
		server, socket, received := tlsPair(t, room)
		n, err := server.TryWrite(text)
		fits := room > len(text)
		if err != nil || n != map[bool]int{true: len(text)}[fits] {
			t.Fatalf("room for %d bytes: wrote %d, %v", room, n, err)
		}
		rest := append(bytes.Clone(text[n:]), "end"...)
		if !fits {
			socket.room = 1 << 20
			if n, err := server.TryWrite(rest); n != 0 || err != nil {
				t.Fatalf("room for %d bytes: the second try wrote %d, %v", room, n, err)
			}
		}
		close(socket.open)
		if n, err := server.Write(rest); n != len(rest) || err != nil {
			t.Fatalf("room for %d bytes: wrote %d of the remaining %d, %v", room, n, len(rest), err)
		}
		server.Close()
		if got, err := received(); string(got) != string(text)+"end" || err != nil {
			t.Errorf("room for %d bytes: the peer has read %d bytes, %v", room, len(got), err)
		}
	}
}

// A reader that stalls within a record makes the write time out, and does not delay the close.
func TestTLSReaderStallsWithinRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, _, received := tlsPair(t, 10)
		text := []byte("a message")
		if n, err := server.TryWrite(text); n != 0 || err != nil {
			t.Fatalf("wrote %d, %v", n, err)
		}
		began := time.Now()
		if err := server.SetWriteDeadline(began.Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		if n, err := server.Write(text); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d, %v", n, err)
		}
		server.Close()
		if took := time.Since(began); took != time.Second {
			t.Errorf("closed after %v", took)
		}
		if got, err := received(); len(got) > 0 || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the peer has read %q, %v", got, err)
		}
	})
}

// The goroutine that reads may block in a write of its own, with the lock of the tls.Conn. TryWrite must not wait for
// that.
func TestTLSTryWriteBesideBlockedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, socket, received := tlsPair(t, 1<<20)
		go func() {
			if _, err := server.Conn.Write([]byte("first")); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		if n, err := server.TryWrite([]byte("second")); n != 0 || err != nil {
			t.Errorf("wrote %d, %v", n, err)
		}
		close(socket.open)
		synctest.Wait()
		server.Close()
		if got, _ := received(); string(got) != "first" {
			t.Errorf("the peer has read %q", got)
		}
	})
}

func TestTLSTryWriteLeavesMuchToAnotherGoroutine(t *testing.T) {
	server, socket, _ := tlsPair(t, 1<<20)
	if n, err := server.TryWrite(make([]byte, maxTryEncrypt+1)); n != 0 || err != nil || socket.room != 1<<20 {
		t.Errorf("wrote %d, %v; the socket has taken %d bytes", n, err, 1<<20-socket.room)
	}
}

func TestTLSTryWriteAllocatesNothing(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector allocates")
	}
	server, socket, _ := tlsPair(t, 0)
	socket.isDiscard = true
	text := make([]byte, 128)
	allocs := testing.AllocsPerRun(1000, func() {
		if n, err := server.TryWrite(text); n != len(text) || err != nil {
			t.Fatalf("wrote %d, %v", n, err)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}
