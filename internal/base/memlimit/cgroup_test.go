package memlimit

import (
	"testing"
	"testing/fstest"
)

// A container's memory limit is the lowest limit among its cgroup and that cgroup's ancestors.
func TestContainerMemory(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no container": {map[string]string{"proc/self/cgroup": "0::/\n"}, None},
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
		}, None},
		"version 1, a limit on a parent that the container cannot see": {map[string]string{
			"proc/self/cgroup": "4:memory:/ecs/task/container\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat": "cache 4096\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 536870912\n",
		}, 256 << 20},
		"version 2, throttled below its limit": {map[string]string{
			"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "536870912\n", "sys/fs/cgroup/memory.high": "268435456\n",
		}, 256 << 20},
		"another system": {nil, None},
	} {
		root := fstest.MapFS{}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := findCgroup(root).limitBytes; got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}
