package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// The commits of midge's releases.
const (
	// LastRelease is 0.5.0, the release before this one.
	LastRelease = "be1ce94e"
	// ReleaseBeforeHandover, 0.4.0, hands no consumers to the next leader, and keeps its journal outside the directory
	// "jetstream".
	ReleaseBeforeHandover = "e83d56e4"
	// ReleaseBeforeProxies, 0.3.0, sends each API request to all servers, has no envelopes, and keeps no evidence for
	// investigations.
	ReleaseBeforeProxies = "e9111b00"
	// ReleaseBeforeMQTT, 0.2.0, has no MQTT, watches or tracing domains, sends no stream positions, and records no
	// requests in a stream's log.
	ReleaseBeforeMQTT = "43d0fa8"
	// FirstRelease, 0.1.0, has no replication: one server of a cluster serves all streams.
	FirstRelease = "a1282a5"
)

// StartMidgeRelease is like StartBinary, but runs the midge release with the given commit. The binary is built from git
// history on first use, and kept in the user's cache directory. If the commit is not available, the test is skipped or
// fails; see [SkipOrFailMissing].
func StartMidgeRelease(t testing.TB, commit, config string) Server {
	t.Helper()
	skipIfToolsDisabled(t, "midge "+commit)
	top, err := exec.Command("git", "rev-parse", "--show-toplevel", "--verify", commit+"^{commit}").Output()
	if err != nil {
		SkipOrFailMissing(t, "the history back to commit "+commit)
	}
	root, _, _ := strings.Cut(string(top), "\n")
	path, err := buildMidgeRelease(root, commit)
	if err != nil {
		t.Fatalf("build midge %s: %v", commit, err)
	}
	return startProgram(t, path, config)
}

// releasedBuildMu keeps the tests of one process from building the same binary.
var releasedBuildMu sync.Mutex

func buildMidgeRelease(root, commit string) (path string, err error) {
	releasedBuildMu.Lock()
	defer releasedBuildMu.Unlock()
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	path = filepath.Join(cache, "midge-peers", "midge-"+commit)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(filepath.Dir(path), "build")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "-o", filepath.Join(dir, "source.tar"), commit},
		{"tar", "-xf", "source.tar"},
		{"go", "build", "-trimpath", "-buildvcs=false", "-o", "midge", "./cmd/midge"},
	} {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", args[0], err, out)
		}
	}
	return path, os.Rename(filepath.Join(dir, "midge"), path) // the rename is atomic, so other processes never see a partial binary
}
