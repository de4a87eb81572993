package harness

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// The releases of nats-server that tests connect to midge: an old one without message tracing that is still widely
// used, and the current one.
const (
	OldNATS     = "2.9"
	CurrentNATS = "2.15"
)

// NATSServerBinary returns the path of the nats-server binary of the given release, such as "2.9". It searches
// [NATSServerDirs], and identifies releases by their --version output. If none matches, the test is skipped or fails;
// see [SkipOrFailMissing].
func NATSServerBinary(t testing.TB, release string) string {
	t.Helper()
	skipIfToolsDisabled(t, "nats-server "+release)
	peers.once.Do(func() { peers.byRelease = findNATSServers(NATSServerDirs()) })
	path, ok := peers.byRelease[release]
	if !ok {
		SkipOrFailMissing(t, "nats-server "+release)
	}
	return path
}

// StartNATSServer is like StartBinary, but runs the given release of nats-server instead of midge.
func StartNATSServer(t testing.TB, release, config string) Server {
	t.Helper()
	return startProgram(t, NATSServerBinary(t, release), config)
}

// peers caches the installed nats-server binaries, which are searched for once per test process.
var peers struct {
	once      sync.Once
	byRelease map[string]string // paths of the binaries
}

// NATSServerDirs returns the directories to search for nats-server binaries, in order: those in MIDGE_TEST_PEERS, the
// cache directory that .ci/peers installs into, those in PATH, and /usr/sbin.
func NATSServerDirs() []string {
	dirs := filepath.SplitList(os.Getenv("MIDGE_TEST_PEERS"))
	if cache, err := os.UserCacheDir(); err == nil {
		dirs = append(dirs, filepath.Join(cache, "midge-peers"))
	}
	dirs = append(dirs, filepath.SplitList(os.Getenv("PATH"))...)
	return append(dirs, "/usr/sbin") // Debian installs it here, which may not be in PATH
}

// versionLine is what nats-server --version prints.
var versionLine = regexp.MustCompile(`^nats-server: v(\d+\.\d+)\.\d+`)

// findNATSServers searches dirs for nats-server binaries, and returns the path of the first one found for each release.
func findNATSServers(dirs []string) map[string]string {
	found := make(map[string]string)
	var seen []string
	for _, dir := range dirs {
		names, err := filepath.Glob(filepath.Join(dir, "nats-server*"))
		if err != nil {
			continue // a directory whose name is a malformed pattern
		}
		// The cache keeps earlier patch releases, and the latest is the reference.
		slices.SortFunc(names, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(b, a)) })
		for _, name := range names {
			file, err := filepath.EvalSymlinks(name)
			if err != nil || slices.Contains(seen, file) || strings.HasPrefix(filepath.Base(file), "midge") {
				continue // skip a midge binary that is installed under the name nats-server
			}
			seen = append(seen, file)
			if release := releaseOf(file); release != "" && found[release] == "" {
				found[release] = file
			}
		}
	}
	return found
}

// releaseOf returns the release that a binary reports with --version, or "" if the binary is not nats-server.
func releaseOf(file string) string {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, file, "--version").Output()
	if m := versionLine.FindSubmatch(out); err == nil && m != nil {
		return string(m[1])
	}
	return ""
}

// ForEachNATSRelease runs scenario in a subtest for each nats-server release that midge is tested with.
func ForEachNATSRelease(t *testing.T, scenario func(t *testing.T, start Starter)) {
	t.Helper()
	for _, release := range []string{OldNATS, CurrentNATS} {
		t.Run(fmt.Sprintf("nats-server %s", release), func(t *testing.T) {
			t.Parallel()
			NATSServerBinary(t, release) // skips the whole subtest if the release is not installed
			scenario(t, func(t testing.TB, config string) Server { return StartNATSServer(t, release, config) })
		})
	}
}
