package migrate

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/process"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// userOf names another process that uses nats-server's streams, "" if none is seen. Linux reveals the
// processes that this one may inspect, even idle ones. Linux and Windows also know which files other processes
// on this host have open; macOS offers neither.
func userOf(dir string, root fs.FS, refs []natsstore.Ref) string {
	if name := processWith(dir); name != "" {
		return name
	}
	if servers, _ := process.StoreUsers("/proc", dir); len(servers) > 0 {
		return servers[0]
	}
	for _, ref := range refs {
		if block := natsstore.NewestBlock(root, ref); block != "" && vfs.InUse(filepath.Join(dir, block)) {
			return "another process"
		}
	}
	return ""
}

// processWith names a process that has files of streams below a directory open.
func processWith(dir string) string {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return ""
	}
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real
	}
	processes, err := os.ReadDir("/proc")
	if err != nil {
		return ""
	}
	for _, p := range processes {
		if pid, err := strconv.Atoi(p.Name()); err != nil || pid == os.Getpid() {
			continue
		}
		files, err := os.ReadDir(filepath.Join("/proc", p.Name(), "fd"))
		if err != nil {
			continue // it has ended, or is another user's
		}
		for _, f := range files {
			name, err := os.Readlink(filepath.Join("/proc", p.Name(), "fd", f.Name()))
			if rest, ok := strings.CutPrefix(name, dir+string(filepath.Separator)); err == nil && ok && strings.Contains(rest, "/streams/") {
				command, err := os.ReadFile(filepath.Join("/proc", p.Name(), "comm"))
				if err != nil {
					continue
				}
				return fmt.Sprintf("process %s (%s)", p.Name(), strings.TrimSpace(string(command)))
			}
		}
	}
	return ""
}
