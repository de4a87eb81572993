package harness

import (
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

// Peer returns the path of a nats-server of a release, such as "2.9". Without one the test ends as [Missing] says.
// [PeerDirs] says where it looks; the release is taken from --version, not from the file name.
func Peer(t testing.TB, release string) string {
	t.Helper()
	needTool(t, "nats-server "+release)
	peers.once.Do(func() { peers.byRelease = findPeers(PeerDirs()) })
	path, ok := peers.byRelease[release]
	if !ok {
		Missing(t, "nats-server "+release)
	}
	return path
}

// StartPeer is StartBinary with a nats-server of a release.
func StartPeer(t testing.TB, release, config string) Server {
	t.Helper()
	return startProgram(t, Peer(t, release), config)
}

// peers caches the installed nats-server binaries, which are searched for once per test process.
var peers struct {
	once      sync.Once
	byRelease map[string]string // paths of the binaries
}

// PeerDirs returns the directories in which Peer looks for programs called nats-server or nats-server-something:
// those in MIDGE_TEST_PEERS, where .ci/peers puts them, and PATH.
func PeerDirs() []string {
	dirs := filepath.SplitList(os.Getenv("MIDGE_TEST_PEERS"))
	if cache, err := os.UserCacheDir(); err == nil {
		dirs = append(dirs, filepath.Join(cache, "midge-peers"))
	}
	dirs = append(dirs, filepath.SplitList(os.Getenv("PATH"))...)
	return append(dirs, "/usr/sbin") // Debian's place, which is not in everybody's PATH
}

// versionLine is what nats-server --version prints.
var versionLine = regexp.MustCompile(`^nats-server: v(\d+\.\d+)\.\d+`)

// findPeers returns the first nats-server of each release in directories.
func findPeers(dirs []string) map[string]string {
	found := make(map[string]string)
	var seen []string
	for _, dir := range dirs {
		names, err := filepath.Glob(filepath.Join(dir, "nats-server*"))
		if err != nil {
			continue // a directory whose name is a malformed pattern
		}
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

// releaseOf asks a program for its release; "" if it is no nats-server.
func releaseOf(file string) string {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, file, "--version").Output()
	if m := versionLine.FindSubmatch(out); err == nil && m != nil {
		return string(m[1])
	}
	return ""
}

// EachPeer runs a scenario once for each release, as a subtest of its own.
func EachPeer(t *testing.T, scenario func(t *testing.T, start Starter)) {
	t.Helper()
	for _, release := range []string{OldNATS, CurrentNATS} {
		t.Run(fmt.Sprintf("nats-server %s", release), func(t *testing.T) {
			t.Parallel()
			Peer(t, release) // skips the whole subtest if the release is not installed
			scenario(t, func(t testing.TB, config string) Server { return StartPeer(t, release, config) })
		})
	}
}
