package harness

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// clearNATSCLIEnvironment unsets the nats CLI's environment variables and hides its selected context. Otherwise,
// commands run by tests could use the developer's own servers and credentials.
func clearNATSCLIEnvironment() (err error) {
	for name := range strings.FieldsSeq("URL USER PASSWORD TOKEN CREDS NKEY JWT SEED CERT KEY CA CONTEXT TIMEOUT") {
		err = errors.Join(err, os.Unsetenv("NATS_"+name))
	}
	dir := os.Getenv("XDG_CONFIG_HOME")
	if dir == "" {
		dir = filepath.Join(os.Getenv("HOME"), ".config")
	}
	if _, missing := os.Stat(filepath.Join(dir, "nats", "context.txt")); missing != nil {
		return err
	}
	// The go command must still find its own settings.
	if own, unknown := os.UserConfigDir(); unknown == nil && os.Getenv("GOENV") == "" {
		err = errors.Join(err, os.Setenv("GOENV", filepath.Join(own, "go", "env")))
	}
	return errors.Join(err, os.Setenv("XDG_CONFIG_HOME", filepath.Join(os.TempDir(), "midge-test-config")))
}

// replaceStateDir keeps the binaries that tests start without a store_dir out of the developer's state directory. It
// returns the temporary directory that takes its place.
func replaceStateDir() (string, error) {
	dir, err := os.MkdirTemp("", "midge-test-state-")
	if err != nil {
		return "", err
	}
	return dir, os.Setenv("XDG_STATE_HOME", dir)
}
