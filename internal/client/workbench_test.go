package client_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/client"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/logging"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/domain"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/internal/trace/record/report"
	"github.com/midge-nats/midge/internal/trace/record/response"
	"github.com/midge-nats/midge/internal/trace/record/watchserver"
	"github.com/midge-nats/midge/protocol"
)

// testServer is a test server: a broker with the client protocol. Clients connect through a loopback listener or, in
// synctest bubbles, through pipes.
type testServer struct {
	t       testing.TB
	group   *group.Group
	broker  *core.Broker
	watches *watchserver.Engine
	clients *client.Server
	addr    string // empty without listener
	log     *testutil.Log

	// Set by tests before the first connection.
	grant  func(*protocol.Connect) (*core.Grant, error)
	system *core.Account

	mu     sync.Mutex
	closed map[uint64]protocol.CloseReason
}

// Authenticate calls the test's grant function if one is set, and otherwise admits every client to the global account.
func (b *testServer) Authenticate(_ *core.Conn, req *protocol.Connect) (*core.Grant, error) {
	b.mu.Lock()
	grant := b.grant
	b.mu.Unlock()
	if grant != nil {
		return grant(req)
	}
	return &core.Grant{Account: b.broker.Account(core.GlobalAccount)}, nil
}

// regrant replaces the authentication function. It is safe to call while connections are open.
func (b *testServer) regrant(grant func(*protocol.Connect) (*core.Grant, error)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grant = grant
}

// Opened does nothing.
func (b *testServer) Opened(*core.Conn) {}

// LeftAccount does nothing.
func (b *testServer) LeftAccount(*core.Account) {}

// Closed records why the connection was closed.
func (b *testServer) Closed(c *core.Conn, reason protocol.CloseReason) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed[c.ID()] = reason
}

// waitCloseReason waits until a connection has ended and returns why.
func (b *testServer) waitCloseReason(cid uint64) string {
	b.t.Helper()
	for began := time.Now(); time.Since(began) < 10*time.Second; <-time.After(time.Millisecond) {
		b.mu.Lock()
		r, ended := b.closed[cid]
		b.mu.Unlock()
		if ended {
			return r.String()
		}
	}
	return "still open"
}

// defaults returns settings as a server without configuration has them.
func defaults() *client.Settings {
	return &client.Settings{
		MaxPayload: 1 << 20, MaxControlLine: 4096, MaxPending: 64 << 20, WriteDeadline: 10 * time.Second,
		PingInterval: 2 * time.Minute, MaxPingsOut: 2,
	}
}

// newPipeServer makes a bench without listener.
func newPipeServer(t testing.TB, s *client.Settings) *testServer {
	t.Helper()
	b := &testServer{t: t, group: new(group.Group), log: new(testutil.Log), closed: make(map[uint64]protocol.CloseReason)}
	log := logging.New(b.log)
	log.SetLevels(true, true)
	b.broker = core.New(b.group, log)
	b.broker.SetConnObserver(b)
	b.broker.SetWitness(notice.Witness{})
	reports := report.NewExchange(b.broker)
	domain.Attach(reports)
	b.watches = watchserver.New(reports, response.NewTracer(reports))
	info := func(i *protocol.Info) { *i = protocol.Info{ServerID: "ID", ServerName: "test", Version: "2.15.2"} }
	b.clients = client.NewServer(b.broker, b, info, func() *core.Account { return b.system }, s)
	t.Cleanup(func() {
		b.broker.CloseAll(protocol.ServerShutdown)
		b.group.Wait()
	})
	return b
}

func newTestServer(t testing.TB, s *client.Settings) *testServer {
	t.Helper()
	b := newPipeServer(t, s)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b.addr = l.Addr().String()
	b.group.Go("accept", func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			b.group.Go("client", func() { b.clients.Serve(nc) })
		}
	})
	t.Cleanup(func() { l.Close() })
	return b
}

// rawClient is a minimal client that reads and writes raw protocol lines.
type rawClient struct {
	t    testing.TB
	b    *testServer
	nc   net.Conn
	r    *bufio.Reader
	info protocol.Info // the first INFO received
}

// connect returns a socket to the server.
func (b *testServer) connect() net.Conn {
	b.t.Helper()
	if b.addr == "" {
		server, client := net.Pipe()
		b.group.Go("client", func() { b.clients.Serve(server) })
		b.t.Cleanup(func() { client.Close() })
		return client
	}
	nc, err := net.Dial("tcp", b.addr)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { nc.Close() })
	return nc
}

// wrapConn wraps the socket nc in a test client.
func (b *testServer) wrapConn(nc net.Conn) *rawClient {
	return &rawClient{t: b.t, b: b, nc: nc, r: bufio.NewReader(nc)}
}

// dial connects, reads INFO, and then sends the text in first.
func (b *testServer) dial(first string) *rawClient {
	b.t.Helper()
	w := b.wrapConn(b.connect())
	w.info = w.readInfo()
	w.send(first)
	return w
}

// readInfo expects INFO.
func (w *rawClient) readInfo() (info protocol.Info) {
	w.t.Helper()
	line := w.line()
	text, ok := strings.CutPrefix(line, "INFO ")
	if !ok {
		w.t.Fatalf("got %q, want INFO", line)
	}
	if err := json.Unmarshal([]byte(text), &info); err != nil {
		w.t.Fatal(err)
	}
	return info
}

func (w *rawClient) send(text string) {
	w.t.Helper()
	if _, err := io.WriteString(w.nc, text); err != nil {
		w.t.Fatal(err)
	}
}

// next returns the next line, or false if the connection has ended. A connection reset also counts as the end, because
// it means that the server closed the socket with input unread.
func (w *rawClient) next() (string, bool) {
	w.t.Helper()
	w.nc.SetReadDeadline(time.Now().Add(30 * time.Second)) // fails on a pipe that the server has closed
	line, err := w.r.ReadString('\n')
	switch {
	case err == nil:
		return line, true
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
		return line, false
	}
	w.t.Fatalf("read: %v after %q", err, line)
	return "", false
}

func (w *rawClient) line() string {
	w.t.Helper()
	line, ok := w.next()
	if !ok {
		w.t.Fatalf("end after %q", line)
	}
	return line
}

// expectLines reads one line for each argument, and fails the test if they differ.
func (w *rawClient) expectLines(lines ...string) {
	w.t.Helper()
	for _, want := range lines {
		if got := w.line(); got != want+"\r\n" {
			w.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// expectClose expects the given lines, and then expects the server to close the connection for the given reason.
func (w *rawClient) expectClose(reason string, lines ...string) {
	w.t.Helper()
	w.expectLines(lines...)
	if line, more := w.next(); more || line != "" {
		w.t.Fatalf("got %q, want the end", line)
	}
	if got := w.b.waitCloseReason(w.info.ClientID); got != reason {
		w.t.Fatalf("closed for %q, want %q", got, reason)
	}
}

// expectNothingMore checks that the server has sent nothing more, by sending PING and expecting PONG as the next line.
func (w *rawClient) expectNothingMore() {
	w.t.Helper()
	w.send("PING\r\n")
	w.expectLines("PONG")
}

// crlf replaces each "|" in text with CRLF.
func crlf(text string) string { return strings.ReplaceAll(text, "|", "\r\n") }

// dialAndExpect sends text on a new connection and expects the response want. In both, "|" stands for CRLF. In want,
// "INFO" matches any INFO line, and a final "EOF reason" means that the server closes the connection for that reason.
// Without EOF, the server must send nothing after want.
func (b *testServer) dialAndExpect(text, want string) {
	b.t.Helper()
	w := b.dial("")
	w.sendAndExpect(text, want)
}

func (w *rawClient) sendAndExpect(text, want string) {
	w.t.Helper()
	w.send(crlf(text))
	lines, reason, ends := strings.Cut(want, "EOF ")
	for line := range strings.SplitAfterSeq(lines, "|") {
		if line == "" {
			continue
		}
		got := w.line()
		if strings.HasPrefix(got, "INFO {") {
			got = "INFO\r\n"
		}
		if got != crlf(line) {
			w.t.Fatalf("%s\ngot  %q\nwant %q of %s", text, got, line, want)
		}
	}
	if ends {
		w.expectClose(reason)
		return
	}
	w.expectNothingMore()
}

const quietConnect = "CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,\"no_responders\":true}\r\n"

func digits(n int) string { return fmt.Sprint(n) }
