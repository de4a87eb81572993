package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// The file has its old content until the write is complete, and keeps it if the write fails. No temporary file stays.
func TestReplace(t *testing.T) {
	for want, failure := range map[string]error{"new": nil, "old": errors.New("no space")} {
		dir := t.TempDir()
		name := filepath.Join(dir, "file")
		check := func(want string, numFiles int) {
			t.Helper()
			if got, err := os.ReadFile(name); err != nil || string(got) != want {
				t.Errorf("the file has %q, %v; want %q", got, err, want)
			}
			if files, err := os.ReadDir(dir); err != nil || len(files) != numFiles {
				t.Errorf("the directory has %v, %v; want %d files", files, err, numFiles)
			}
		}
		if err := os.WriteFile(name, []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		err := Replace(name, "temp-", 0o640, func(w io.Writer) error {
			_, err := io.WriteString(w, "new")
			check("old", 2)
			return errors.Join(err, failure)
		})
		if !errors.Is(err, failure) {
			t.Errorf("the error is %v, want %v", err, failure)
		}
		check(want, 1)
		if info, err := os.Stat(name); err != nil || (failure == nil && runtime.GOOS != "windows" && info.Mode().Perm() != 0o640) {
			t.Errorf("the file is %v, %v", info, err)
		}
	}
}
