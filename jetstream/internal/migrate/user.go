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

// findProcessUsingStreams describes another process that is using nats-server's streams in dir. It returns "" if it
// finds none. On Linux and Windows it detects a local process that has stream files open. On Linux it also detects an
// idle nats-server, given permission to inspect that process. On macOS it detects nothing.
func findProcessUsingStreams(dir string, root fs.FS, refs []natsstore.Ref) string {
	if name := findProcessWithOpenFiles(dir); name != "" {
		return name
	}
	if servers, _ := process.FindServersUsingStore("/proc", dir); len(servers) > 0 {
		return servers[0]
	}
	for _, ref := range refs {
		if block := natsstore.NewestBlock(root, ref); block != "" && vfs.InUse(filepath.Join(dir, block)) {
			return "another process"
		}
	}
	return ""
}

// findProcessWithOpenFiles returns a description of another process that has a stream file below dir open, or "" if
// /proc shows none.
func findProcessWithOpenFiles(dir string) string {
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
			// The process has exited, or belongs to another user.
			continue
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
