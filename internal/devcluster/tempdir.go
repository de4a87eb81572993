package devcluster

import (
	"errors"
	"os"
	"path/filepath"
	"sync"

	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	tempDirPrefix = "midge-sandbox-"
	// markerFile is in each directory that newTempDir has created and locked. It contains the directory's path, so that
	// a copy which a user has made is not taken for the original.
	markerFile = "removed-when-unlocked"
)

// tempDir is the directory with the stores of a system's servers. It is locked while the system runs.
type tempDir struct {
	path   string
	remove func() error
}

// sweepOnce limits the search for abandoned directories to one per process.
var sweepOnce sync.Once

func newTempDir() (*tempDir, error) {
	sweepOnce.Do(func() { removeAbandonedDirs(os.TempDir()) })
	path, err := os.MkdirTemp("", tempDirPrefix)
	if err != nil {
		return nil, err
	}
	unlock, err := vfs.OS{}.Lock(path)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(path))
	}
	marker := filepath.Join(path, markerFile)
	d := &tempDir{path, sync.OnceValue(func() error {
		_ = os.Remove(marker) // so that no other process cleans up too; RemoveAll reports any failure
		return errors.Join(unlock(), os.RemoveAll(path))
	})}
	if err := os.WriteFile(marker, []byte(filepath.Clean(path)), 0o600); err != nil {
		return nil, errors.Join(err, d.remove())
	}
	return d, nil
}
