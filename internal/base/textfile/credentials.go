package textfile

import (
	"os"
	"path/filepath"
)

// open opens a file for reading. If that fails, it looks for the file in $CREDENTIALS_DIRECTORY, where systemd makes
// root-only files available to an unprivileged service. systemd stores keys/server.pem there as server.pem, or as
// keys_server.pem if the unit loads the whole directory. [systemd.exec(5): LoadCredential]
func open(name string) (*os.File, error) {
	f, err := os.Open(name)
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if err == nil || dir == "" {
		return f, err
	}
	file, parent := filepath.Base(name), filepath.Base(filepath.Dir(name))
	for _, id := range []string{file, parent + "_" + file} {
		if f, err := os.Open(filepath.Join(dir, id)); err == nil {
			return f, nil
		}
	}
	return nil, err
}
