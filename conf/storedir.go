package conf

import (
	"os"
	"path/filepath"
)

// DefaultStoreDir returns the directory in which streams are stored if store_dir is not configured. nats-server has
// the same default.
func DefaultStoreDir() string { return filepath.Join(os.TempDir(), "nats") }
