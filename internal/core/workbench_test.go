package core

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/protocol"
)

// bench is a test fixture: a broker whose connections use in-memory sockets. The test takes the place of their read
// loops, and publishes and subscribes on their behalf.
type bench struct {
	t      testing.TB
	group  *group.Group
	broker *Broker
	log    *testutil.Log
}

func newBench(t testing.TB) *bench {
	b := &bench{t: t, group: new(group.Group), log: new(testutil.Log)}
	b.broker = New(b.group, b.log)
	return b
}

// awaitWrites waits until everything queued has been written.
func (b *bench) awaitWrites() { b.group.Wait() }

// benchConn is a connection of the bench.
type benchConn struct {
	*Conn
	bench *bench
	sock  *fakeSocket
	peer  *fakePeer
}

// join returns a new connection of the given kind that has been admitted to an account. An empty name selects the
// global account.
func (b *bench) join(kind Kind, account string, rules ...access.Rules) *benchConn {
	b.t.Helper()
	m := b.unauthenticatedConn(kind)
	if account == "" {
		account = GlobalAccount
	}
	if err := m.Admit(b.grant(account, rules...)); err != nil {
		b.t.Fatal(err)
	}
	return m
}

// unauthenticatedConn returns a new connection that has not been authenticated.
func (b *bench) unauthenticatedConn(kind Kind) *benchConn {
	m := &benchConn{bench: b, sock: newFakeSocket(), peer: new(fakePeer)}
	m.Conn = b.broker.NewConn(m.sock, kind, m.peer)
	m.peer.OpDispatcher = NewOpDispatcher(m.Conn, protocol.Client, m.peer)
	m.SetDeliveryOptions(true, true)
	m.SetInputLimits(1<<20, 4096)
	return m
}

func (b *bench) grant(account string, rules ...access.Rules) *Grant {
	b.t.Helper()
	g := &Grant{Account: b.broker.Account(account)}
	for _, r := range rules {
		p, err := access.NewPermissions(r)
		if err != nil {
			b.t.Fatal(err)
		}
		g.Permissions = p
	}
	return g
}

// sub subscribes. The words argument has the form of the arguments of SUB: subject [queue] sid.
func (m *benchConn) sub(words string) {
	m.bench.t.Helper()
	if err := m.trySub(words); err != nil {
		m.bench.t.Fatalf("SUB %s: %v", words, err)
	}
}

func (m *benchConn) trySub(words string) error {
	f := bytes.Fields([]byte(words))
	if len(f) == 2 {
		return m.Subscribe(f[0], nil, f[1])
	}
	return m.Subscribe(f[0], f[1], f[2])
}

// pubInBatch publishes without ending the batch.
func (m *benchConn) pubInBatch(subject, reply, payload string) (delivered bool) {
	p := m.Publisher()
	msg := p.PushFrame()
	msg.Account = m.Account()
	msg.Subject, msg.Wire = []byte(subject), []byte(payload+crlf)
	msg.SizeText = strconv.AppendInt(nil, int64(len(payload)), 10)
	if reply != "" {
		msg.Reply = []byte(reply)
	}
	p.CountReceived(msg.Account, msg.Size())
	delivered = p.Publish(msg)
	p.PopFrame()
	return delivered
}

// pub publishes one message in a batch of its own.
func (m *benchConn) pub(subject, payload string) (delivered bool) {
	delivered = m.pubInBatch(subject, "", payload)
	m.Publisher().EndBatch()
	return delivered
}

// takeReceived returns what was written since the last call: each message as
// "sid subject payload", other lines as they are.
func (m *benchConn) takeReceived() []string {
	m.bench.t.Helper()
	m.bench.awaitWrites()
	return parseMessages(m.bench.t, m.sock.take())
}

// expectReceived fails the test unless the messages written to the connection since the last check equal want.
func (m *benchConn) expectReceived(want ...string) {
	m.bench.t.Helper()
	if got := m.takeReceived(); !slices.Equal(got, want) {
		m.bench.t.Fatalf("%s got %q, want %q", m.Conn, got, want)
	}
}

// parseMessages reads MSG and HMSG from a stream of bytes.
func parseMessages(t testing.TB, stream []byte) (list []string) {
	t.Helper()
	for len(stream) > 0 {
		line, rest, ok := bytes.Cut(stream, []byte(crlf))
		if !ok {
			t.Fatalf("half a line %q", stream)
		}
		f := strings.Fields(string(line))
		if f[0] != "MSG" && f[0] != "HMSG" {
			list, stream = append(list, string(line)), rest
			continue
		}
		n, err := strconv.Atoi(f[len(f)-1])
		if err != nil || len(rest) < n+2 || string(rest[n:n+2]) != crlf {
			t.Fatalf("bad message %.100q", stream)
		}
		list = append(list, fmt.Sprintf("%s %s %s", f[2], f[1], rest[:n]))
		stream = rest[n+2:]
	}
	return list
}

// closeReasonText waits for pending writes and returns the reason why the connection was closed, or "open" if it is
// still open.
func (m *benchConn) closeReasonText() string {
	m.bench.awaitWrites()
	reason, closed := m.Closed()
	if !closed {
		return "open"
	}
	return reason.String()
}

// fakePeer is a minimal protocol handler for a test connection. It implements only PING and PONG.
type fakePeer struct {
	OpDispatcher
	mu     sync.Mutex
	closed []protocol.CloseReason
	ops    int
}

// HandleOp handles PING and PONG, returns an error for SUB and UNSUB, and counts all other operations.
func (p *fakePeer) HandleOp(op protocol.Op, _ *protocol.Parser) error {
	switch op {
	case protocol.OpPing:
		p.conn.HandlePing()
	case protocol.OpPong:
		p.conn.HandlePong()
	case protocol.OpSub:
		return protocol.ErrInvalidSubject
	case protocol.OpUnsub:
		return io.ErrUnexpectedEOF
	default:
		p.ops++
	}
	return nil
}

// Regrant does nothing.
func (p *fakePeer) Regrant(*Grant) {}

// HandleParseError does nothing.
func (p *fakePeer) HandleParseError(error, *protocol.Parser) {}

// Closed records the reason.
func (p *fakePeer) Closed(r protocol.CloseReason) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = append(p.closed, r)
}

// fakeSocket is an in-memory socket. By default it accepts every write. After a call to hold, a write that exceeds the
// allowed bytes blocks until the socket is released or closed, or the write deadline passes.
type fakeSocket struct {
	onClose func() // optional; set before the socket is used

	mu           sync.Mutex
	changed      chan struct{} // closed and replaced with each change
	written      []byte
	allowedBytes int // bytes that Write still accepts; negative for no limit
	closed       bool
	deadline     time.Time
	fail         error
}

func newFakeSocket() *fakeSocket { return &fakeSocket{changed: make(chan struct{}), allowedBytes: -1} }

func (s *fakeSocket) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
	close(s.changed)
	s.changed = make(chan struct{})
}

// take returns what was written since the last call.
func (s *fakeSocket) take() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.written
	s.written = nil
	return b
}

// blockWritesAfter makes writes block after n more bytes.
func (s *fakeSocket) blockWritesAfter(n int) { s.change(func() { s.allowedBytes = n }) }

// release makes the socket accept all writes again.
func (s *fakeSocket) release() { s.change(func() { s.allowedBytes = -1 }) }

// failWrites makes every further write fail.
func (s *fakeSocket) failWrites(err error) { s.change(func() { s.fail = err }) }

func (s *fakeSocket) Write(b []byte) (n int, err error) {
	for {
		s.mu.Lock()
		can := len(b)
		if s.allowedBytes >= 0 {
			can = min(can, s.allowedBytes)
			s.allowedBytes -= can
		}
		changed := s.changed
		closed := s.closed
		deadline := s.deadline
		fail := s.fail
		if fail == nil && !closed {
			s.written = append(s.written, b[:can]...)
			n, b = n+can, b[can:]
		}
		s.mu.Unlock()
		switch {
		case fail != nil:
			return n, fail
		case closed:
			return n, net.ErrClosed
		case len(b) == 0:
			return n, nil
		}
		var late <-chan time.Time
		if !deadline.IsZero() {
			timer := time.NewTimer(time.Until(deadline))
			defer timer.Stop()
			late = timer.C
		}
		select {
		case <-changed:
		case <-late:
			return n, os.ErrDeadlineExceeded
		}
	}
}

func (s *fakeSocket) Read([]byte) (int, error) { return 0, io.EOF }
func (s *fakeSocket) Close() error {
	if s.onClose != nil {
		s.onClose()
	}
	s.change(func() { s.closed = true })
	return nil
}

func (s *fakeSocket) LocalAddr() net.Addr  { return nil }
func (s *fakeSocket) RemoteAddr() net.Addr { return nil }

func (s *fakeSocket) SetDeadline(time.Time) error     { return nil }
func (s *fakeSocket) SetReadDeadline(time.Time) error { return nil }
func (s *fakeSocket) SetWriteDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = t
	return nil
}

func (s *fakeSocket) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// advanceClock waits for d, which advances the fake clock of a synctest bubble.
func advanceClock(d time.Duration) { <-time.After(d) }
