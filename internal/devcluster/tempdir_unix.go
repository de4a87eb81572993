//go:build unix

package devcluster

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// removeAbandonedDirs removes the directories in parent that killed processes of this user have left behind. It ignores
// errors, because the next process tries again.
func removeAbandonedDirs(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), tempDirPrefix) {
			continue
		}
		if info, err := e.Info(); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
			continue
		}
		dir := filepath.Join(parent, e.Name())
		if marker, _ := os.ReadFile(filepath.Join(dir, markerFile)); string(marker) != dir {
			continue
		}
		if unlock, err := (vfs.OS{}).Lock(dir); err == nil {
			_, _ = os.RemoveAll(dir), unlock()
		}
	}
}
