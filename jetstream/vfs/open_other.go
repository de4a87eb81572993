//go:build !unix

package vfs

import "os"

func openRegularFile(name string, flag int) (*os.File, error) {
	return os.OpenFile(name, flag, fileMode)
}
