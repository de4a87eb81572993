package server

import (
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
)

// defaultMemoryStore returns the default of max_memory_store: 75 % of the machine's memory, the container's limit or
// GOMEMLIMIT, whichever is smallest.
func defaultMemoryStore() int64 {
	return min(totalMemoryBytes(), cgroupMemoryLimit(os.DirFS("/")), debug.SetMemoryLimit(-1)) / 4 * 3
}

// defaultFileStore returns the default of max_file_store: 75 % of the sum of the free disk space and the space that
// streams already use. Including the used space keeps the default the same across restarts.
func defaultFileStore(dir string) int64 {
	return (freeDiskBytes(nearestExistingDir(dir)) + streamDiskUsage(dir)) / 4 * 3
}

// cgroupMemoryLimit returns the lowest memory limit among this process's cgroups and their ancestors. It supports cgroup
// v1 and v2. Inside a container, the container's cgroup appears as the root.
func cgroupMemoryLimit(root fs.FS) int64 {
	least := int64(math.MaxInt64)
	look := func(dir, group, name string) {
		for group = path.Join("/", group); ; group = path.Dir(group) {
			text, err := fs.ReadFile(root, path.Join(dir, group, name))
			if n, perr := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && perr == nil && n > 0 {
				least = min(least, n)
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
		switch {
		case len(f) < 3:
		case f[1] == "":
			look("sys/fs/cgroup", f[2], "memory.max")
		case f[1] == "memory":
			look("sys/fs/cgroup/memory", f[2], "memory.limit_in_bytes")
		}
	}
	return least
}

// streamDiskUsage returns the disk space that midge's streams use under dir. Other files are not counted, because the
// directory may also contain the streams of a nats-server.
func streamDiskUsage(dir string) (used int64) {
	accounts := filepath.Join(dir, "jetstream")
	for _, account := range subdirs(accounts) {
		for _, stream := range subdirs(filepath.Join(accounts, account)) {
			stream = filepath.Join(accounts, account, stream)
			_, err := os.Stat(filepath.Join(stream, "stream.meta"))
			if err != nil {
				continue
			}
			_ = filepath.WalkDir(stream, func(_ string, d fs.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return nil // skip directories and unreadable entries
				}
				if info, err := d.Info(); err == nil {
					used += allocatedBytes(info)
				}
				return nil
			})
		}
	}
	return used
}

// subdirs returns the names of the directories in dir.
func subdirs(dir string) (names []string) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	for _, d := range list {
		if d.IsDir() {
			names = append(names, d.Name())
		}
	}
	return names
}
