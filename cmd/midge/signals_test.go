package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/process"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// fakeServer records the calls that the signal handler makes, and the handler's log output.
type fakeServer struct {
	testutil.Log
	calls     chan string
	reloadErr error
}

func newFakeServer(reloadErr error) *fakeServer {
	f := &fakeServer{calls: make(chan string, 16), reloadErr: reloadErr}
	f.OnLine = func(line string) { f.calls <- line }
	return f
}

func (f *fakeServer) DrainAndShutdown() { f.calls <- "shutdown" }
func (f *fakeServer) LameDuckShutdown() { f.calls <- "lame duck" }
func (f *fakeServer) ReopenLogFile()    { f.calls <- "reopen" }
func (f *fakeServer) Reload() error     { f.calls <- "reload"; return f.reloadErr }

// Varz returns an empty result.
func (f *fakeServer) Varz(*server.VarzOptions) (*server.Varz, error) { return new(server.Varz), nil }

// Each signal is logged under Go's name for it and triggers the corresponding action. [C-15]
func TestSignals(t *testing.T) {
	for _, c := range []struct {
		name    string
		signals []os.Signal
		err     error
		want    string
	}{
		{"int", []os.Signal{syscall.SIGINT}, nil, `INF Trapped "interrupt" signal; shutdown`},
		{"term", []os.Signal{syscall.SIGTERM}, nil, `INF Trapped "terminated" signal; shutdown`},
		{"usr1", []os.Signal{process.Reopen}, nil, `INF Trapped "user defined signal 1" signal; reopen`},
		{"hup", []os.Signal{syscall.SIGHUP}, nil, `INF Trapped "hangup" signal; reload`},
		{"hup refused", []os.Signal{syscall.SIGHUP}, errors.New("no"),
			`INF Trapped "hangup" signal; reload`},
		{"term does not cut lame duck short", []os.Signal{process.LameDuck, syscall.SIGTERM, process.LameDuck}, nil,
			`INF Trapped "user defined signal 2" signal; lame duck; INF Trapped "terminated" signal; INF Trapped "user defined signal 2" signal`},
		{"int ends lame duck", []os.Signal{process.LameDuck, syscall.SIGINT}, nil,
			`INF Trapped "user defined signal 2" signal; lame duck; INF Trapped "interrupt" signal; shutdown`},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFakeServer(c.err)
			g := new(group.Group)
			h := &signalHandler{server: f, log: f, group: g}
			for _, sig := range c.signals {
				h.handleSignal(sig)
				g.Wait() // so that the calls are in the same order as the signals
			}
			close(f.calls)
			if got := strings.Join(slices.Collect(drain(f.calls)), "; "); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func drain(calls <-chan string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for c := range calls {
			if !yield(c) {
				return
			}
		}
	}
}

// systemd is notified when a reload begins, with its start time, and again when it ends.
func TestReloadNotifiesServiceManager(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	f := newFakeServer(nil)
	t.Setenv("NOTIFY_SOCKET", socket)
	h := &signalHandler{server: f, log: f, group: new(group.Group)}
	h.handleSignal(syscall.SIGHUP)

	b := make([]byte, 256)
	n, err := manager.Read(b)
	var micros int64
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(string(b[:n]), "RELOADING=1\nMONOTONIC_USEC=%d", &micros); err != nil || micros <= 0 {
		t.Errorf("first state %q: %v", b[:n], err)
	}
	n, err = manager.Read(b)
	if err != nil || string(b[:n]) != "READY=1" {
		t.Errorf("second state %q, %v", b[:n], err)
	}
}

// The server keeps running if the service manager is not listening.
func TestNotifyWithoutManager(t *testing.T) {
	f := newFakeServer(nil)
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "gone"))
	h := &signalHandler{server: f, log: f, group: new(group.Group)}
	h.notifySystemd(daemon.SdNotifyReady)
	if got := <-f.calls; !strings.HasPrefix(got, "ERR notify service manager: ") {
		t.Errorf("log: %s", got)
	}
}

type hangingServer struct{ stopped, overdue chan struct{} }

func (h hangingServer) WaitForShutdown()             { <-h.stopped }
func (h hangingServer) StopOverdue() <-chan struct{} { return h.overdue }

// The process does not wait for a shutdown that is overdue. [C-29]
func TestOverdueShutdownIsLeft(t *testing.T) {
	h, g := hangingServer{make(chan struct{}), make(chan struct{})}, new(group.Group)
	close(h.overdue)
	if awaitShutdown(h, g) {
		t.Error("an overdue shutdown counts as complete")
	}
	close(h.stopped)
	if !awaitShutdown(hangingServer{stopped: h.stopped}, g) {
		t.Error("a complete shutdown counts as overdue")
	}
	g.Wait()
}
