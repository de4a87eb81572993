package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/midge-nats/midge/internal/process"
)

// A signal cannot return a result, but "systemctl reload" needs to know whether the reload failed. Therefore --signal
// reload --wait listens on a Unix socket before it sends SIGHUP, and the server writes the result of the reload to that
// socket. The result is a single word. The reason for a refusal goes only to the log, because any user may create a
// socket in a shared temporary directory.
const (
	reloadApplied = "applied"
	reloadRefused = "refused"

	reloadWaitTimeout = time.Minute
)

var errWaitWithoutReload = errors.New("--wait can only be used together with --signal reload")

// reloadSocketPath returns the socket to which the server with the given process id reports its reloads.
func reloadSocketPath(pid int) string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("midge-reload-%d", pid))
}

// reloadAndReport calls reload, which logs its own errors, and reports the result if a process is waiting for it.
func reloadAndReport(reload func() error) {
	// Connect first, so that a process that starts to wait during this reload gets the result of the next one.
	waiter, dialErr := net.DialTimeout("unix", reloadSocketPath(os.Getpid()), time.Second)
	result := reloadApplied
	if reload() != nil {
		result = reloadRefused
	}
	if dialErr == nil {
		fmt.Fprint(waiter, result)
		waiter.Close()
	}
}

// reloadAndWait sends sig, which must be SIGHUP, to a server. It returns nil if the server has applied its
// configuration.
func reloadAndWait(pid int, sig syscall.Signal) error {
	if sig != syscall.SIGHUP {
		return errWaitWithoutReload
	}
	path := reloadSocketPath(pid)
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(path) // left by a command that was killed; if it stays, ListenUnix reports that
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return err
	}
	defer l.Close() //nolint:errcheck // the result is known by then
	deadline := time.Now().Add(reloadWaitTimeout)
	if err := errors.Join(l.SetDeadline(deadline), process.Kill(pid, sig)); err != nil {
		return err
	}
	conn, err := l.Accept()
	if err != nil {
		return fmt.Errorf("no response (run this command as the server's user, with its TMPDIR): %w", err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	const maxResultBytes = 64
	switch result, _ := io.ReadAll(io.LimitReader(conn, maxResultBytes)); string(result) {
	case reloadApplied:
		return nil
	case reloadRefused:
		return errors.New("the server has refused the configuration and keeps the previous one; its log has the reason")
	}
	return errors.New("the server has not finished the reload; see its log")
}
