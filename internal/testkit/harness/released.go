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

// LastRelease is the commit of 0.7.0, the release before this one.
const LastRelease = "25fadd284"

// StartLastRelease is like StartBinary, but runs the last release of midge. The binary is built from git
// history on first use, and kept in the user's cache directory. If the commit is not available, the test is skipped or
// fails; see [SkipOrFailMissing].
func StartLastRelease(t testing.TB, config string) Server {
	t.Helper()
	const commit = LastRelease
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
