package textfile

import (
	"os"
	"path/filepath"
	"strings"
)

// open opens a file for reading. If that fails, it looks for the file in $CREDENTIALS_DIRECTORY, where systemd makes
// root-only files available to an unprivileged service. systemd stores keys/tls/server.pem there as server.pem, or as
// keys_tls_server.pem if the unit loads the whole directory keys. [systemd.exec(5): LoadCredential]
func open(name string) (*os.File, error) {
	f, err := os.Open(name)
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if err == nil || dir == "" {
		return f, err
	}
	path, absErr := filepath.Abs(name)
	if absErr != nil {
		return nil, err
	}
	// Try the longest name first, because files in different directories may have the same base name.
	elements := strings.Split(filepath.ToSlash(path), "/")
	for i := 1; i < len(elements); i++ {
		id := strings.Join(elements[i:], "_")
		if f, err := os.Open(filepath.Join(dir, id)); err == nil {
			return f, nil
		}
	}
	return nil, err
}
