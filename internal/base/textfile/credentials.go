package textfile

import (
	"os"
	"path/filepath"
)

// open opens a file for reading. systemd hands a service that is no root the files
// that only root may read, as credentials in $CREDENTIALS_DIRECTORY: one of them is
// taken where the file itself cannot be opened. It has the file's name or, if the
// unit loads a whole folder, that of the folder before it: keys_server.pem.
// [systemd.exec(5): LoadCredential]
func open(name string) (*os.File, error) {
	f, err := os.Open(name)
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	if err == nil || dir == "" {
		return f, err
	}
	file, folder := filepath.Base(name), filepath.Base(filepath.Dir(name))
	for _, id := range []string{file, folder + "_" + file} {
		if f, err := os.Open(filepath.Join(dir, id)); err == nil {
			return f, nil
		}
	}
	return nil, err
}
