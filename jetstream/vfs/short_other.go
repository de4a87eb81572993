//go:build !unix && !windows

package vfs

import "errors"

// IsNoSpace reports whether err means that the disk is full.
func IsNoSpace(err error) bool { return errors.Is(err, ErrNoSpace) }

// IsShortage reports whether err is a resource shortage. Such an error is temporary and does not mean that the file
// is damaged.
func IsShortage(err error) bool { return IsNoSpace(err) }
