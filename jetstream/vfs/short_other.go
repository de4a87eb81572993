//go:build !unix && !windows

package vfs

import "errors"

// IsNoSpace reports whether an error is that of a full disk.
func IsNoSpace(err error) bool { return errors.Is(err, ErrNoSpace) }

// IsShortage reports whether an error is a resource shortage, which is temporary and says nothing about the
// file.
func IsShortage(err error) bool { return IsNoSpace(err) }
