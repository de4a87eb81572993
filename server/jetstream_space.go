package server

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/midge-nats/midge/internal/base/memlimit"
)

// defaultMemoryStore returns the default of max_memory_store: 75 % of the machine's memory or of GOMEMLIMIT, or what fits
// into the container, whichever is smallest.
func defaultMemoryStore() int64 {
	return min(min(totalMemoryBytes(), debug.SetMemoryLimit(-1))/4*3, memlimit.StorableBytes(memlimit.Container()))
}

// defaultFileStore returns the default of max_file_store: 75 % of the sum of the free disk space and the space that
// streams already use. Including the used space keeps the default the same across restarts.
func defaultFileStore(dir string) int64 {
	return (freeDiskBytes(nearestExistingDir(dir)) + streamDiskUsage(dir)) / 4 * 3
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
