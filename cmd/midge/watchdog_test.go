package main

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// With the watchdog enabled, the service manager receives READY, then repeated keep-alive notifications, and finally
// STOPPING.
func TestWatchdog(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	hear := func(want string) {
		t.Helper()
		b := make([]byte, 256)
		for {
			if err := manager.SetReadDeadline(time.Now().Add(processTimeout)); err != nil {
				t.Fatal(err)
			}
			n, err := manager.Read(b)
			if err != nil {
				t.Fatalf("no %s: %v", want, err)
			}
			if string(b[:n]) == want {
				return
			}
		}
	}
	p := startProcess(t, []string{"NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=20000"}, "-a", "127.0.0.1", "-p", "-1")
	hear("READY=1")
	for range 3 {
		hear("WATCHDOG=1")
	}
	if err := p.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	hear("STOPPING=1")
	if status := p.signalAndWait(t, syscall.Signal(0)); status != 0 {
		t.Errorf("exit status %d", status)
	}
}
