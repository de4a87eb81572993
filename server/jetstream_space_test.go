package server

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// A container's memory limit is the lowest limit among its cgroup and that cgroup's ancestors.
func TestContainerMemory(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no container": {map[string]string{"proc/self/cgroup": "0::/\n"}, math.MaxInt64},
		"version 2, seen from inside": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n",
		}, 512 << 20},
		"version 2, a unit in a limited slice": {map[string]string{
			"proc/self/cgroup": "0::/a.slice/midge.service\n",
			"sys/fs/cgroup/a.slice/midge.service/memory.max": "max\n", "sys/fs/cgroup/a.slice/memory.max": "1073741824\n",
		}, 1 << 30},
		"version 1": {map[string]string{
			"proc/self/cgroup":                           "5:cpu,cpuacct:/\n4:memory:/docker/abc\n0::/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "268435456\n",
		}, 256 << 20},
		"version 1 without a limit": {map[string]string{
			"proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 9223372036854771712},
		"another system": {nil, math.MaxInt64},
	} {
		root := fstest.MapFS{}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupMemoryLimit(root); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

// The disk space that midge's streams already use counts toward the space available to streams. The files of a
// nats-server in the same directory do not count.
func TestStreamBytes(t *testing.T) {
	dir := t.TempDir()
	for name, size := range map[string]int{
		"jetstream/A/S/stream.meta": 1, "jetstream/A/S/msgs/1.seg": 1 << 20, "jetstream/A/streams/T/msgs/1.blk": 4 << 20, "reserve": 4 << 20,
	} {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(strings.Repeat("x", size)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := streamDiskUsage(dir); got < 1<<20 || got > 1<<20+64<<10 {
		t.Errorf("streams use %d bytes, want about %d", got, 1<<20)
	}
}
