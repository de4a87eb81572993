package conf

import (
	"os"
	"path/filepath"
)

// DefaultStoreDir returns the directory for streams if no store_dir is configured, the same as nats-server's.
func DefaultStoreDir() string { return filepath.Join(os.TempDir(), "nats") }
