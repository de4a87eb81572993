package memlimit

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Container returns the memory limit of the process's container or systemd unit in bytes, or None.
func Container() int64 { return cgroupMemoryLimit(os.DirFS("/")) }

// unlimitedBytes is where limits end: cgroup v1 shows no limit as the largest multiple of the page size.
const unlimitedBytes = 1 << 62

// cgroupMemoryLimit returns the lowest memory limit among this process's cgroups and their ancestors. It supports
// cgroup v1 and v2. Inside a container, the container's cgroup appears as the root.
func cgroupMemoryLimit(root fs.FS) int64 {
	isLimit := func(n int64) bool { return n > 0 && n < unlimitedBytes }
	least := int64(None)
	// The limit is the rest of the line that begins with prefix.
	look := func(dir, group, name, prefix string) {
		for group = path.Join("/", group); ; group = path.Dir(group) {
			text, _ := fs.ReadFile(root, path.Join(dir, group, name)) // a missing file sets no limit
			for line := range strings.Lines(string(text)) {
				value, found := strings.CutPrefix(line, prefix)
				if n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); found && err == nil && isLimit(n) {
					least = min(least, n)
				}
			}
			if group == "/" {
				return
			}
		}
	}
	text, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return least
	}
	for line := range strings.Lines(string(text)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3) // fields: hierarchy id, controllers, cgroup path
		if len(f) < 3 {
			continue
		}
		switch {
		case f[1] == "":
			look("sys/fs/cgroup", f[2], "memory.max", "")
			// Above memory.high, the kernel throttles a process without swap until it all but stands still.
			look("sys/fs/cgroup", f[2], "memory.high", "")
		case slices.Contains(strings.Split(f[1], ","), "memory"):
			look("sys/fs/cgroup/"+f[1], f[2], "memory.limit_in_bytes", "")
			// This is the lowest limit of all ancestors, including those that a container cannot see.
			look("sys/fs/cgroup/"+f[1], f[2], "memory.stat", "hierarchical_memory_limit ")
		}
	}
	return least
}
