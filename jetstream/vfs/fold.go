package vfs

import (
	"path"
	"strings"
)

// Folding wraps a file system to make it case-insensitive but case-preserving, like the file systems of macOS and
// Windows.
type Folding struct{ FS }

// storedPath returns name with each path element in the letter case in which it is stored. Elements that do not exist
// are left unchanged.
func (f Folding) storedPath(name string) string {
	name = path.Clean(name)
	if name == "." || name == "/" {
		return name
	}
	dir := f.storedPath(path.Dir(name))
	names, err := f.FS.List(dir)
	if err != nil {
		return path.Join(dir, path.Base(name))
	}
	for _, n := range names {
		if strings.EqualFold(n, path.Base(name)) {
			return path.Join(dir, n)
		}
	}
	return path.Join(dir, path.Base(name))
}

// Create implements FS.
func (f Folding) Create(name string) (File, error) { return f.FS.Create(f.storedPath(name)) }

// Open implements FS.
func (f Folding) Open(name string) (File, error) { return f.FS.Open(f.storedPath(name)) }

// Remove implements FS.
func (f Folding) Remove(name string) error { return f.FS.Remove(f.storedPath(name)) }

// Rename implements FS.
func (f Folding) Rename(from, to string) error {
	return f.FS.Rename(f.storedPath(from), f.storedPath(to))
}

// MkdirAll implements FS.
func (f Folding) MkdirAll(name string) error {
	if dir := path.Dir(path.Clean(name)); dir != path.Clean(name) {
		if err := f.MkdirAll(dir); err != nil {
			return err
		}
	}
	return f.FS.MkdirAll(f.storedPath(name))
}

// List implements FS.
func (f Folding) List(name string) ([]string, error) { return f.FS.List(f.storedPath(name)) }

// SyncDir implements FS.
func (f Folding) SyncDir(name string) error { return f.FS.SyncDir(f.storedPath(name)) }

// Lock implements FS.
func (f Folding) Lock(name string) (func() error, error) {
	return f.FS.Lock(f.storedPath(name))
}
