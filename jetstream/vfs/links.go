package vfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// CheckLinks returns an error with a remedy if a path of the operating system is missing because it, or one of its
// parents, is a symbolic link that leads nowhere. Such a path may be on a disk that is not mounted yet, and must not be
// taken for a new one. [J-80]
func CheckLinks(name string) error {
	for name = filepath.Clean(name); name != filepath.Dir(name); name = filepath.Dir(name) {
		if _, err := os.Stat(name); !errors.Is(err, ErrNotExist) {
			return nil
		}
		if target, err := os.Readlink(name); err == nil {
			return fmt.Errorf("%s is a link to %s, which does not exist: mount its disk; if its data is lost for good, remove the link",
				name, target)
		}
	}
	return nil
}
