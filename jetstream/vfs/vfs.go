// Package vfs is the file system interface through which JetStream stores everything.
//
// OS is the real file system. Mem is an in-memory disk that tracks which bytes and directory entries have been
// synced, and can simulate a crash in which unsynced changes are dropped, reordered or torn. Faults wraps either of
// them and injects errors into chosen calls. The stores use only FS and File, so every crash guarantee is tested
// against a disk that may lose anything that was not synced. [jetstream-store.md 4]
package vfs

import (
	"errors"
	"io/fs"
)

// ErrNoSpace is the error for a full disk. On Unix it is syscall.ENOSPC.
var ErrNoSpace = errNoSpace

// ErrExist and ErrNotExist are the standard library's errors, so errors.Is works with every implementation of FS.
var (
	ErrExist    = fs.ErrExist
	ErrNotExist = fs.ErrNotExist
)

// ErrLocked is the error of FS.Lock for a directory that is locked already.
var ErrLocked = errors.New("vfs: directory is in use by another process")

// FS is the set of file system operations that JetStream uses. Names are slash-separated paths. A file's content and
// size are durable only after File.Sync has succeeded, and a directory's entries only after SyncDir has succeeded.
// [J-63]
type FS interface {
	// Create creates an empty file and opens it for reading and writing. It fails if the file exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// Remove deletes a file or an empty directory.
	Remove(name string) error
	// Rename renames a file or directory. If the target file exists, it is replaced atomically.
	Rename(from, to string) error
	// MkdirAll makes a directory and its parents.
	MkdirAll(name string) error
	// List returns the names in a directory, sorted.
	List(name string) ([]string, error)
	// SyncDir makes the names in a directory durable.
	SyncDir(name string) error
	// Lock locks a directory against other processes until unlock is called. On a file system without locks it succeeds
	// without effect; see CheckLocks.
	Lock(name string) (unlock func() error, err error)
	// Boot returns an ID that changes whenever the machine restarts, or 0 if the ID is unknown. As long as the ID
	// stays the same, data that was written but not synced has not been lost.
	Boot() uint64
}

// File provides random access to one file. ReadAt and WriteAt behave as in package io: if they transfer fewer bytes
// than requested, they return an error. A File is safe for concurrent use.
type File interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	// Truncate sets the size of the file. If the file grows, the new bytes read as zeros.
	Truncate(size int64) error
	// Sync returns once the file's content and size are on stable storage. After an error, the state of all data
	// written since the last successful Sync is unknown.
	Sync() error
	// Size returns the current size in bytes.
	Size() (int64, error)
	Close() error
}

// Shortage returns err if it reports a lack of disk space, file descriptors or memory, and nil otherwise.
func Shortage(err error) error {
	if IsShortage(err) {
		return err
	}
	return nil
}
