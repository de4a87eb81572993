package conf

import (
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"testing"
)

// DefaultStoreDir returns the directory for a new store if store_dir is not configured. It is in the user's state
// directory. A user who has none, and a program that "go test" has built, get TemporaryStoreDir. [E-3]
func DefaultStoreDir() string {
	if dir := userStateDir(); dir != "" && !testing.Testing() {
		return filepath.Join(dir, "midge", "store")
	}
	return TemporaryStoreDir()
}

// TemporaryStoreDir returns nats-server's default of store_dir. A store that exists there is still used.
func TemporaryStoreDir() string { return filepath.Join(os.TempDir(), "nats") }

// userStateDir returns the directory for the user's data that outlasts a reboot, or "" if there is none.
func userStateDir() string {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir
	}
	if runtime.GOOS == "windows" {
		return os.Getenv("LocalAppData")
	}
	switch home := userHomeDir(); {
	case home == "":
		return ""
	case runtime.GOOS == "darwin":
		return filepath.Join(home, "Library", "Application Support")
	default:
		return filepath.Join(home, ".local", "state")
	}
}

// userHomeDir returns the user's home directory, or "" if there is none. Containers say so with "/", and system users
// with a directory that does not exist.
func userHomeDir() string {
	home := os.Getenv("HOME")
	if home == "" { // as in a service that runs as root
		if u, err := user.Current(); err == nil {
			home = u.HomeDir
		}
	}
	if info, err := os.Stat(home); err != nil || !info.IsDir() || !filepath.IsAbs(home) || home == "/" {
		return ""
	}
	return home
}
