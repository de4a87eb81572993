package main

import (
	"bufio"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// readSlack returns the timer slack of a process, in nanoseconds.
func readSlack(t *testing.T, pid int) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/timerslack_ns", pid))
	if errors.Is(err, fs.ErrPermission) {
		t.Skip("SKIPPED: reading the timer slack of another process needs CAP_SYS_NICE")
	}
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// staticBinary returns the path of a midge binary built without cgo. It uses the binary from make test if there is one,
// and builds one otherwise.
func staticBinary(t *testing.T) string {
	t.Helper()
	binary := os.Getenv("MIDGE_TEST_BIN")
	if info, err := buildinfo.ReadFile(binary); err == nil && strings.HasSuffix(info.Path, "/cmd/midge") &&
		slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "0"}) {
		return binary
	}
	binary = filepath.Join(t.TempDir(), "midge")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-o", binary)
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

// The binary that make build produces widens its timer slack only if JetStream is enabled. The test binary cannot be
// used to check this, because the race detector links it with cgo.
func TestStreamsWidenTheTimerSlack(t *testing.T) {
	const usual, wide = "50000", "500000"
	if slack := readSlack(t, os.Getpid()); slack != usual {
		t.Skipf("SKIPPED: the tests run with a timer slack of %s ns, which a server keeps", slack)
	}
	binary := staticBinary(t)
	for streams, want := range map[string]string{"-js=true": wide, "-js=false": usual} {
		server := exec.CommandContext(t.Context(), binary, streams, "-sd", t.TempDir(), "-a", "127.0.0.1", "-p", "-1", "--ready-json")
		out, err := server.StdoutPipe()
		if err := errors.Join(err, server.Start()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Wait() }) // the context has killed it
		if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
			t.Fatalf("%s: no ready line: %v", streams, err)
		}
		if got := readSlack(t, server.Process.Pid); got != want {
			t.Errorf("%s: the slack is %s ns, want %s", streams, got, want)
		}
	}
}
