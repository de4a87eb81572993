package server_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/dev/testutil"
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
