package server_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
	"github.com/nats-io/nats.go"
)

// TestEmbedded shows the minimal set of calls that a test needs in order to embed the server.
func TestEmbedded(t *testing.T) {
	s := harness.StartWithOptions(t, &server.Options{Host: "127.0.0.1", Port: -1})
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if _, err := nc.Subscribe("greet", func(m *nats.Msg) { m.Respond([]byte("hello " + string(m.Data))) }); err != nil {
		t.Fatal(err)
	}
	response, err := nc.Request("greet", []byte("world"), 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if got := string(response.Data); got != "hello world" {
		t.Errorf("response %q", got)
	}
	if _, err := nc.Request("nobody", nil, 5*time.Second); err != nats.ErrNoResponders {
		t.Errorf("request without responder: %v", err)
	}
}

// startupWarnings starts and stops a server with the given options, and returns the warnings that it logged.
func startupWarnings(t *testing.T, opts *server.Options) []string {
	s, err := server.NewServer(opts)
	if err != nil {
		t.Fatal(err)
	}
	var log testutil.Log
	s.SetLogger(&log, false, false)
	s.Start()
	s.Shutdown()
	return slices.DeleteFunc(log.Lines(), func(line string) bool { return !strings.HasPrefix(line, "WRN ") })
}

// Plain passwords in the configuration are logged as a warning. [accounts.md 2]
func TestPlainPasswordsWarn(t *testing.T) {
	const hash = "$2a$04$sHcnzRvD6WMsIzbSnSgtlOf8gkUTUFvxTeZdFOQIeDdBUu3sTFNmy"
	for name, c := range map[string]struct {
		opts server.Options
		want int
	}{
		"nobody":   {server.Options{}, 0},
		"one":      {server.Options{Username: "u", Password: "sesame"}, 1},
		"one hash": {server.Options{Username: "u", Password: hash}, 0},
		"a list":   {server.Options{Users: []*server.User{{Username: "a", Password: hash}, {Username: "b", Password: "sesame"}}}, 1},
	} {
		c.opts.DontListen = true
		if lines := startupWarnings(t, &c.opts); len(lines) != c.want || (c.want == 1 && lines[0] != "WRN Plaintext passwords detected, use nkeys or bcrypt") {
			t.Errorf("%s: warned %q", name, lines)
		}
	}
}

// A max_payload above 8 MB is accepted, but causes a warning. [C-22]
func TestLargeMaxPayloadWarns(t *testing.T) {
	for size, want := range map[int32]int{8 << 20: 0, 8<<20 + 1: 1} {
		lines := startupWarnings(t, &server.Options{DontListen: true, MaxPayload: size})
		if len(lines) != want {
			t.Errorf("max_payload %d: warned %q", size, lines)
		}
		for _, line := range lines {
			if !strings.HasPrefix(line, "WRN Maximum payloads over 8.00 MB are generally discouraged") {
				t.Errorf("warned %q", line)
			}
		}
	}
}

// A server without sockets runs inside a testing/synctest bubble. A simulated day, with all its pings, passes
// instantly, and the client is still connected afterwards.
func TestConnectionSurvivesSimulatedDay(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		s, err := server.NewServer(&server.Options{DontListen: true})
		if err != nil {
			t.Fatal(err)
		}
		s.Start()
		nc, err := nats.Connect("", nats.InProcessServer(s))
		if err != nil {
			t.Fatal(err)
		}
		sub, err := nc.SubscribeSync("news")
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(24 * time.Hour)
		if err := nc.Publish("news", []byte("still here")); err != nil {
			t.Fatal(err)
		}
		m, err := sub.NextMsg(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		if string(m.Data) != "still here" || nc.Stats().Reconnects != 0 {
			t.Errorf("got %q after %d reconnects", m.Data, nc.Stats().Reconnects)
		}
		nc.Close()
		s.Shutdown()
	})
}

// A client that connects as soon as the port opens is served. The server must not open the port earlier and close it
// again, not even to check whether another server is using it.
func TestFirstConnectionIsServed(t *testing.T) {
	var g group.Group
	defer g.Wait()
	for range 5 {
		port := harness.FreePort(t)
		s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: port, JetStream: true, StoreDir: t.TempDir(), NoSigs: true})
		if err != nil {
			t.Fatal(err)
		}
		g.Go("start", s.Start)
		var nc net.Conn
		for begun := time.Now(); nc == nil; {
			nc, err = net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
			if err != nil && time.Since(begun) > time.Minute {
				t.Fatal(err)
			}
		}
		info := make([]byte, 4)
		if _, err := io.ReadFull(nc, info); err != nil || string(info) != "INFO" {
			t.Errorf("the first connection gets %q, %v", info, err)
		}
		nc.Close()
		if !s.ReadyForConnections(time.Minute) {
			t.Error("not ready")
		}
		s.Shutdown()
	}
}

// A server does not start if its port options are invalid or its pid file cannot be written. The only valid negative
// port is -1, which selects a free port. [C-8] [C-21]
func TestStartFailsOnInvalidPortsOrPidFile(t *testing.T) {
	for want, opts := range map[string]*server.Options{
		"invalid port": {Host: "127.0.0.1", Port: -2},
		"can't specify both HTTP (-1) and HTTPs (-1) ports": {DontListen: true, HTTPPort: -1, HTTPSPort: -1},
		"TLS cert and key required for HTTPS":               {DontListen: true, HTTPSPort: -1},
		"Could not write pidfile: open ":                    {DontListen: true, PidFile: filepath.Join(t.TempDir(), "no", "pid")},
	} {
		s, err := server.NewServer(opts)
		if err != nil {
			t.Fatal(err)
		}
		s.Start()
		if err := s.StartError(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("start: %v, want %s", err, want)
		}
		s.Shutdown()
	}
}

// NewServer rejects an invalid client_advertise address. In contrast, a server that cannot write its ports file still
// starts. [C-8] [C-13]
func TestInvalidAdvertiseAndUnwritablePortsFile(t *testing.T) {
	if _, err := server.NewServer(&server.Options{DontListen: true, ClientAdvertise: "host:b"}); err == nil ||
		!strings.Contains(err.Error(), "client_advertise") {
		t.Errorf("it advertises host:b: %v", err)
	}
	s, err := server.NewServer(&server.Options{DontListen: true, PortsFileDir: filepath.Join(t.TempDir(), "no"), ClientAdvertise: "host"})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if err := s.StartError(); err != nil {
		t.Error(err)
	}
}

// After the log file has been moved, ReopenLogFile creates a new file and writes exactly one "re-opened" notice to it.
// [C-15]
func TestLogFileReopens(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot rename an open file")
	}
	name := filepath.Join(t.TempDir(), "log")
	s, err := server.NewServer(&server.Options{DontListen: true, LogFile: name, Logtime: true})
	if err != nil {
		t.Fatal(err)
	}
	s.ConfigureLogger()
	s.Start()
	defer s.Shutdown()
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	s.ReopenLogFile()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Count(string(text), "File log re-opened") != 1 {
		t.Errorf("the new file says %q", text)
	}
}

// Shutdown may be called twice, and on a server that was never started. WaitForShutdown then returns.
func TestShutdownTwice(t *testing.T) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, HTTPPort: -1})
	if err != nil {
		t.Fatal(err)
	}
	s.Shutdown()
	s.Shutdown()
	s.WaitForShutdown()
}

// The profiling port serves pprof profiles, and PortsInfo lists it like the other ports. [C-9: prof_port]
func TestProfiling(t *testing.T) {
	s := harness.StartWithOptions(t, &server.Options{DontListen: true, Host: "127.0.0.1", ProfPort: -1})
	p := s.PortsInfo(time.Minute)
	if p == nil || len(p.Profile) != 1 {
		t.Fatalf("ports %+v", p)
	}
	resp, err := http.Get(p.Profile[0] + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || !strings.HasPrefix(string(text), "goroutine profile: total ") {
		t.Errorf("profile %.80q, %v", text, err)
	}
}

// A server that is ready says so even if the time to wait has run out, as a short one may on a busy machine.
func TestReadyServerIsReadyWithoutWaiting(t *testing.T) {
	s, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal(s.StartError())
	}
	for i := range 100 {
		if !s.ReadyForConnections(0) {
			t.Fatalf("call %d reports that the server is not ready", i)
		}
	}
}
