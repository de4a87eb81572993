package layout

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// More names in a stream's directory.
const (
	MemoryFile = "memory" // what a memory stream knows of the messages that it loses in a restart
	SweepFile  = "sweep"  // marks that removed messages may still be in the files
)

// The parts of a memory stream's directory that are in memory. They have messages, or something taken from them.
var (
	volatileDirs  = []string{MsgsDir, ShortLivedDir}
	volatileFiles = []string{DedupeFile, OutcomesFile, SweepFile}
)

// MemoryDir is the file system of one memory stream. Only the stream's configuration, its long-lived consumers and the
// MemoryFile are on the disk, and List shows only those in the stream's directory. [J-76]
type MemoryDir struct {
	disk   vfs.FS
	memory *vfs.Mem
	dir    string
}

// OpenMemoryDir returns the file system for the memory stream in dir. Up to store format 8, a stream that was ever
// replicated had all its files on disk. They are read, unless there is a MemoryFile, and stay until ClearDisk.
func OpenMemoryDir(disk vfs.FS, dir string) (*MemoryDir, error) {
	d := &MemoryDir{disk: disk, memory: vfs.NewDurableMem(), dir: dir}
	if err := d.memory.MkdirAll(dir); err != nil {
		return nil, err
	}
	if isDone, err := HasMemoryFile(disk, dir); err != nil || isDone {
		return d, err
	}
	for _, sub := range append([]string{"."}, volatileDirs...) {
		if err := d.loadFiles(path.Join(dir, sub)); err != nil {
			return nil, fmt.Errorf("read the stream into memory: %w", err)
		}
	}
	return d, nil
}

// HasMemoryFile reports whether dir is that of a memory stream which has no messages on disk. It needs no key.
func HasMemoryFile(fs vfs.FS, dir string) (bool, error) {
	names, err := metafile.List(fs, dir)
	return slices.Contains(names, MemoryFile), err
}

// loadFiles copies those of midge's files in dir from the disk that belong in memory.
func (d *MemoryDir) loadFiles(dir string) error {
	names, err := d.disk.List(dir)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(err, d.memory.MkdirAll(dir)); err != nil {
		return err
	}
	for _, name := range names {
		file := path.Join(dir, name)
		if !d.isVolatile(file) || slices.Contains(volatileDirs, name) {
			continue
		}
		isOwn, err := metafile.IsDataFile(d.disk, dir, name)
		if isOwn {
			err = d.loadFile(file)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *MemoryDir) loadFile(name string) (err error) {
	from, err := d.disk.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, from.Close()) }()
	size, err := from.Size()
	if err != nil {
		return err
	}
	to, err := d.memory.Create(name)
	if err != nil {
		return err
	}
	if err := to.Truncate(size); err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(to, 0), io.NewSectionReader(from, 0, size))
	return err
}

// ClearDisk removes from the disk what belongs in memory. Write the MemoryFile first, so that no start reads a part.
func (d *MemoryDir) ClearDisk() (failed error) {
	names, err := d.disk.List(d.dir)
	for _, name := range names {
		switch file := path.Join(d.dir, name); {
		case slices.Contains(volatileDirs, name):
			failed = errors.Join(failed, metafile.RemoveMidgeFiles(d.disk, file))
		case d.isVolatile(file):
			failed = errors.Join(failed, metafile.RemoveIfMidgeFile(d.disk, file))
		}
	}
	return errors.Join(err, failed)
}

// WithKeys returns d with the encryption keys of its disk.
func (d *MemoryDir) WithKeys() vfs.FS {
	k := keysOf(d.disk)
	k.FS = d
	return k
}

func (d *MemoryDir) isVolatile(name string) bool {
	rest, isInside := strings.CutPrefix(name, d.dir+"/")
	sub, _, _ := strings.Cut(rest, "/")
	file, _, _ := strings.Cut(rest, ".")
	return isInside && (slices.Contains(volatileDirs, sub) || slices.Contains(volatileFiles, file))
}

func (d *MemoryDir) fsOf(name string) vfs.FS {
	if d.isVolatile(name) {
		return d.memory
	}
	return d.disk
}

// Create implements vfs.FS.
func (d *MemoryDir) Create(name string) (vfs.File, error) { return d.fsOf(name).Create(name) }

// Open implements vfs.FS.
func (d *MemoryDir) Open(name string) (vfs.File, error) { return d.fsOf(name).Open(name) }

// Remove implements vfs.FS.
func (d *MemoryDir) Remove(name string) error { return d.fsOf(name).Remove(name) }

// Rename implements vfs.FS.
func (d *MemoryDir) Rename(from, to string) error { return d.fsOf(from).Rename(from, to) }

// MkdirAll implements vfs.FS.
func (d *MemoryDir) MkdirAll(name string) error { return d.fsOf(name).MkdirAll(name) }

// List implements vfs.FS.
func (d *MemoryDir) List(name string) ([]string, error) { return d.fsOf(name).List(name) }

// SyncDir implements vfs.FS.
func (d *MemoryDir) SyncDir(name string) error { return d.fsOf(name).SyncDir(name) }

// Lock implements vfs.FS.
func (d *MemoryDir) Lock(name string) (func() error, error) { return d.fsOf(name).Lock(name) }

// Boot implements vfs.FS. It is that of the disk, on which the files may have been written.
func (d *MemoryDir) Boot() uint64 { return d.disk.Boot() }
