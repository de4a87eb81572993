package textfile

import (
	"os"
	"path/filepath"
)

// open opens a file for reading. If that fails, it tries the credentials in $CREDENTIALS_DIRECTORY, by which
// systemd gives root-only files to an unprivileged service. A credential has the file's name, prefixed with
// the directory's name if the unit loads a whole directory: keys_server.pem. [systemd.exec(5): LoadCredential]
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
