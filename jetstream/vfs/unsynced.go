package vfs

import "os"

// NoSyncFS is like OS, but never syncs. It is for temporary stores, which need not survive a power failure.
type NoSyncFS struct{ OS }

// Create implements FS.
func (u NoSyncFS) Create(name string) (File, error) { return withoutSync(u.OS.Create(name)) }

// Open implements FS.
func (u NoSyncFS) Open(name string) (File, error) { return withoutSync(u.OS.Open(name)) }

// MkdirAll implements FS.
func (NoSyncFS) MkdirAll(name string) error { return os.MkdirAll(name, dirMode) }

// SyncDir implements FS. It only checks that the directory exists.
func (NoSyncFS) SyncDir(name string) error {
	_, err := os.Stat(name)
	return err
}

type unsyncedFile struct{ File }

func (unsyncedFile) Sync() error { return nil }

func withoutSync(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}
