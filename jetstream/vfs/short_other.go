//go:build !unix && !windows

package vfs

import "errors"

// NoRoom reports whether an error is that of a full disk.
func NoRoom(err error) bool { return errors.Is(err, ErrNoSpace) }

// Short reports whether an error is a resource shortage, which is temporary and says nothing about the
// file.
func Short(err error) bool { return NoRoom(err) }
