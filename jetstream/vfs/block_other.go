//go:build unix && !linux

package vfs

import "syscall"

// blockBytes returns the unit of the block counts.
func blockBytes(st *syscall.Statfs_t) float64 { return float64(st.Bsize) }
