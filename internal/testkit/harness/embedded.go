package harness

import (
	"fmt"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// embedded is a server inside the test process.
type embedded struct {
	srv      *server.Server
	config   configFile
	log      *logBuffer
	ports    server.Ports
	stopOnce sync.Once
	done     chan struct{} // closed when the server has shut down
}

// StartEmbedded starts a server inside the test. It reads its configuration as
// the binary does.
func StartEmbedded(t testing.TB, config string) Server {
	t.Helper()
	return StartPrepared(t, config, func(*server.Server) {})
}

// StartPrepared is like StartEmbedded, and calls prepare before the server starts.
func StartPrepared(t testing.TB, config string, prepare func(*server.Server)) Server {
	t.Helper()
	e := &embedded{config: configFile{path: filepath.Join(t.TempDir(), "server.conf"), showsRecords: true}, log: &logBuffer{}, done: make(chan struct{})}
	e.config.write(t, config)
	opts, _, err := conf.Load(e.config.path)
	if err != nil {
		t.Fatalf("configuration: %v", err)
	}
	e.srv, err = newServer(opts)
	if err != nil {
		t.Fatalf("new server: %v", err)
	}
	e.srv.SetLogger(newLogger(e.log), false, false)
	prepare(e.srv)
	e.srv.Start()
	go func() {
		defer close(e.done)
		e.srv.WaitForShutdown()
	}()
	t.Cleanup(func() {
		e.Stop(t)
		showLogOnFailure(t, e)
	})
	if !e.srv.ReadyForConnections(timeout) {
		t.Fatalf("the server did not start: %v", e.srv.StartError())
	}
	e.ports = *e.srv.PortsInfo(timeout)
	return e
}

// StartWithOptions starts an embedded server from opts rather than from a configuration file.
func StartWithOptions(t testing.TB, opts *server.Options) *server.Server {
	t.Helper()
	s, err := newServer(opts)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(timeout) {
		t.Fatalf("%q is not ready: %v", opts.ServerName, s.StartError())
	}
	return s
}

func (e *embedded) URL() string           { return "nats://" + e.Addr() }
func (e *embedded) Addr() string          { return firstHostPort(e.ports.Nats) }
func (e *embedded) ClusterAddr() string   { return firstHostPort(e.ports.Cluster) }
func (e *embedded) LeafAddr() string      { return firstHostPort(e.ports.LeafNodes) }
func (e *embedded) WebSocketURL() string  { return first(e.ports.WebSocket) }
func (e *embedded) MonitorURL() string    { return "http://" + firstHostPort(e.ports.Monitoring) }
func (e *embedded) Done() <-chan struct{} { return e.done }
func (e *embedded) IsEmbedded() bool      { return true }
func (e *embedded) Log() string           { return e.log.String() }

// Reload rewrites the configuration file and has the server read it.
func (e *embedded) Reload(t testing.TB, config string) {
	t.Helper()
	e.config.write(t, config)
	if err := e.srv.Reload(); err != nil {
		t.Fatalf("reload: %v", err)
	}
}

// LameDuck begins lame duck mode, which ends on its own or by Stop.
func (e *embedded) LameDuck(testing.TB) { go e.srv.LameDuckShutdown() }

// Stop shuts the server down and waits until all its goroutines have exited.
func (e *embedded) Stop(t testing.TB) {
	t.Helper()
	e.stopOnce.Do(func() { go e.srv.Shutdown() })
	select {
	case <-e.done:
	case <-time.After(timeout):
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // writing to a Builder cannot fail
		t.Errorf("the server did not stop within %v; goroutines:\n%s", timeout, &stacks)
	}
}

// InProcessOption returns the nats.go option that connects to an embedded server without a socket. It returns false if
// the server runs in a separate process.
func InProcessOption(srv Server) (nats.Option, bool) {
	e, ok := srv.(*embedded)
	if !ok {
		return nil, false
	}
	return nats.InProcessServer(e.srv), true
}

// newLogger returns a logger that writes each line to buf with its level in brackets, as the binary does. Tests read
// buf, which unlike a testutil.Log never drops lines.
func newLogger(buf *logBuffer) *testutil.Log {
	return &testutil.Log{OnLine: func(line string) {
		level, text, _ := strings.Cut(line, " ")
		_, _ = fmt.Fprintf(buf, "[%s] %s\n", level, strings.TrimRight(text, "\n")) // writing to a buffer cannot fail
	}}
}
