package server_test

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// noticeHook is a logger that calls do on the logging goroutine when the server logs the given notice.
type noticeHook struct {
	testutil.Log
	notice string
	do     func()
}

func (l *noticeHook) Noticef(format string, v ...any) {
	l.Log.Noticef(format, v...)
	if format == l.notice {
		l.do()
	}
}

// newUnstartedServer returns a server without listeners that is shut down when the test ends.
func newUnstartedServer(t *testing.T, opts server.Options) *server.Server {
	t.Helper()
	opts.DontListen = true
	s, err := server.NewServer(&opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Shutdown)
	return s
}

func TestSecondStartLeavesServerRunning(t *testing.T) {
	s := newUnstartedServer(t, server.Options{})
	s.Start()
	s.Start()
	if !s.Running() || s.StartError() != nil {
		t.Errorf("running: %v, start error: %v", s.Running(), s.StartError())
	}
}

// The shutdown at the end of lame duck mode waits for Start, so that it closes everything that Start opens.
func TestLameDuckWhileStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUnstartedServer(t, server.Options{})
		log := &noticeHook{notice: "Starting nats-server", do: func() {
			go s.LameDuckShutdown()
			synctest.Wait()
		}}
		s.SetLogger(log, false, false)
		s.Start()
		s.WaitForShutdown()
		if lines := log.Lines(); !strings.HasSuffix(lines[len(lines)-1], "Server Exiting..") {
			t.Errorf("the server went on starting after its shutdown: %q", lines)
		}
	})
}

func TestReloadDisablesJetStreamWhileStarting(t *testing.T) {
	opts := server.Options{DontListen: true, JetStream: true, StoreDir: t.TempDir()}
	s := newUnstartedServer(t, opts)
	s.SetLogger(&noticeHook{notice: "Starting JetStream", do: func() {
		opts.JetStream = false
		if err := s.ReloadOptions(&opts); err != nil {
			t.Error(err)
		}
	}}, false, false)
	s.Start()
	if !s.Running() || s.JetStreamEnabled() || s.JetStreamIsLeader() {
		t.Errorf("running: %v, JetStream: %v, leader: %v", s.Running(), s.JetStreamEnabled(), s.JetStreamIsLeader())
	}
}

// A logger from SetLogger stays, even after a reload has replaced its levels.
func TestReloadsKeepCustomLogger(t *testing.T) {
	opts := server.Options{DontListen: true}
	s, log := newUnstartedServer(t, opts), new(testutil.Log)
	s.SetLogger(log, false, false)
	s.Start()
	for _, option := range []*bool{&opts.Debug, &opts.LogJSON} {
		*option = true
		if err := s.ReloadOptions(&opts); err != nil {
			t.Fatal(err)
		}
	}
	s.Shutdown()
	if !log.Has("Server Exiting") {
		t.Errorf("the log ends early: %q", log.Lines())
	}
}

func TestReloadChangesLogFormat(t *testing.T) {
	opts := server.Options{DontListen: true, LogFile: filepath.Join(t.TempDir(), "log")}
	s := newUnstartedServer(t, opts)
	s.ConfigureLogger()
	s.Start()
	opts.LogJSON = true
	if err := s.ReloadOptions(&opts); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(opts.LogFile)
	if err != nil {
		t.Fatal(err)
	}
	isJSON := func(line string) bool { return strings.HasPrefix(line, "{") }
	if !slices.ContainsFunc(strings.Split(string(text), "\n"), isJSON) {
		t.Errorf("no JSON line in\n%s", text)
	}
}

// A server does not start if any of its ports is taken, and the error names the address. [E-5]
func TestStartFailsOnTakenPort(t *testing.T) {
	const host = "127.0.0.1"
	taken, err := net.Listen("tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	for name, opts := range map[string]server.Options{
		"monitoring":             {Port: -1, HTTPHost: host, HTTPPort: port},
		"profiling":              {Port: -1, ProfPort: port},
		"websocket":              {Port: -1, Websocket: server.WebsocketOpts{Host: host, Port: port, NoTLS: true}},
		"cluster":                {Port: -1, Cluster: server.ClusterOpts{Name: "C", Host: host, Port: port}},
		"gateway":                {Port: -1, Gateway: server.GatewayOpts{Name: "C", Host: host, Port: port}},
		"leafnode":               {Port: -1, LeafNode: server.LeafNodeOpts{Host: host, Port: port}},
		"client, with JetStream": {Port: port, JetStream: true, StoreDir: t.TempDir()},
	} {
		t.Run(name, func(t *testing.T) {
			opts.Host, opts.NoSigs = host, true
			s, err := server.NewServer(&opts)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Shutdown()
			s.Start()
			if err := s.StartError(); err == nil || !strings.Contains(err.Error(), taken.Addr().String()) || s.Running() {
				t.Errorf("running: %v, start error: %v", s.Running(), err)
			}
		})
	}
}

// A server that has been shut down cannot be started again, and StartError says why.
func TestStartAfterShutdown(t *testing.T) {
	s := newUnstartedServer(t, server.Options{})
	s.Start()
	s.Shutdown()
	s.Start()
	if err := s.StartError(); err == nil || !strings.Contains(err.Error(), "started before") || s.Running() {
		t.Errorf("running: %v, start error: %v", s.Running(), err)
	}
}

// A program that configures otlp without linking the exporter is warned that no spans are exported.
func TestOTLPWithoutExporterWarns(t *testing.T) {
	for off, want := range map[bool]int{false: 1, true: 0} {
		lines := startupWarnings(t, &server.Options{DontListen: true, OTLP: &conf.OTLP{Off: off}})
		if len(lines) != want || (want == 1 && !strings.Contains(lines[0], "No spans are exported")) {
			t.Errorf("off: %v, warnings: %q", off, lines)
		}
	}
}
