package server

import (
	"os"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// fallbackMemoryBytes is the memory size that is assumed if the operating system does not report it.
const fallbackMemoryBytes = 256 << 20

// freeDiskBytes returns the free bytes on a directory's disk.
func freeDiskBytes(dir string) int64 {
	if n, ok := vfs.Free(dir); ok {
		return n
	}
	return jetstream.UnknownFreeBytes
}

// totalMemoryBytes returns the total size of the machine's memory in bytes.
func totalMemoryBytes() int64 {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return fallbackMemoryBytes
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) >= 2 && f[0] == "MemTotal:" {
			if kb, err := strconv.ParseInt(f[1], 10, 64); err == nil {
				return kb << 10
			}
		}
	}
	return fallbackMemoryBytes
}
