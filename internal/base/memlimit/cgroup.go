package memlimit

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// unlimitedBytes is where limits end: cgroup v1 shows no limit as the largest multiple of the page size.
const unlimitedBytes = 1 << 62

// cgroup is the control group that has the lowest memory limit.
type cgroup struct {
	limitBytes int64 // None if no group has one
	dir        string
}

// findCgroup looks at this process's cgroups and their ancestors. It supports cgroup v1 and v2. Inside a container, the
// container's cgroup appears as the root.
func findCgroup(root fs.FS) cgroup {
	least := cgroup{limitBytes: None}
	look := func(mount, group, name, key string) {
		for group = path.Join("/", group); ; group = path.Dir(group) {
			dir := path.Join(mount, group)
			if n := readNumbers(root, path.Join(dir, name))[key]; n > 0 && n < min(least.limitBytes, unlimitedBytes) {
				least = cgroup{n, dir}
			}
			if group == "/" {
				return
			}
		}
	}
	text, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems have no cgroups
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
			look("sys/fs/cgroup/"+f[1], f[2], "memory.stat", "hierarchical_memory_limit")
		}
	}
	return least
}

// charges is what the kernel counts against a cgroup's limit besides this process, and cannot reclaim, in bytes.
type charges struct {
	files         int64 // in a tmpfs or ramfs; valid if hasFiles is set
	hasFiles      bool
	kernel        int64 // its own structures
	socketBuffers int64
	processes     int64 // the others in the group
}

// readCharges returns zeros for what the kernel does not tell. The names that begin with total_ are those of cgroup v1.
func (c cgroup) readCharges(root fs.FS) charges {
	if c.limitBytes == None {
		return charges{}
	}
	stat := readNumbers(root, path.Join(c.dir, "memory.stat"))
	_, hasFiles := stat["shmem"]
	found := charges{
		files: max(stat["shmem"]+stat["unevictable"], stat["total_shmem"]+stat["total_unevictable"]), hasFiles: hasFiles,
		kernel: stat["slab_unreclaimable"] + stat["kernel_stack"] + stat["pagetables"], socketBuffers: stat["sock"],
	}
	if ownKiB, ok := readNumbers(root, "proc/self/status")["RssAnon:"]; ok {
		found.processes = max(stat["anon"]+stat["total_rss"]-ownKiB<<10, 0)
	}
	return found
}

// readNumbers returns the numbers in a file of the kernel, by the word before each. A missing file has none.
func readNumbers(root fs.FS, name string) map[string]int64 {
	numbers := make(map[string]int64)
	text, _ := fs.ReadFile(root, name)
	for line := range strings.Lines(string(text)) {
		key := ""
		for word := range strings.FieldsSeq(line) {
			if n, err := strconv.ParseInt(word, 10, 64); err == nil {
				numbers[key] = n
				break
			}
			key = word
		}
	}
	return numbers
}
