package vfs

import (
	"cmp"
	"syscall"
)

// blockBytes returns the unit of the block counts. On Linux that is Frsize; Bsize is the preferred size of a write,
// which is 256 times as large on the shared folders of some virtual machines.
func blockBytes(st *syscall.Statfs_t) float64 { return float64(cmp.Or(st.Frsize, st.Bsize)) }
