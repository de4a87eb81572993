package vfs

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
)

// sectorBytes is the size of a disk sector, the unit that a disk writes atomically. A write that a crash interrupts
// is torn at a sector boundary. [jetstream-store.md 4.2]
const sectorBytes = 512

// Mem is an in-memory file system that can simulate crashes. For each file it tracks the synced content and the
// writes since the last sync. For each directory it tracks the synced entries and the changes since the last sync.
// All methods are safe for concurrent use.
type Mem struct {
	// Immutable after construction.
	isDurable bool // see NewDurableMem

	// Guarded by mu.
	mu     sync.Mutex
	dirs   map[string]*memDir
	locks  map[string]bool
	bootID uint64 // returned by Boot
}

// memDir is one directory. It holds the current entries, the entries as of the last SyncDir, and every state in
// between.
type memDir struct {
	names   map[string]*memNode   // the current entries
	durable map[string]*memNode   // the entries as of the last SyncDir
	pending []map[string]*memNode // the entries after each change since the last SyncDir, in order
}

// memNode is the content of one file, independent of its name, like an inode.
type memNode struct {
	data    []byte     // the current content
	durable []byte     // the content as of the last Sync
	pending []memWrite // the writes since the last Sync, in order
}

// memWrite is one unsynced write. If data is nil, it stands for a truncation, and off is the new file size.
type memWrite struct {
	off  int64
	data []byte
}

// NewMem returns an empty disk.
func NewMem() *Mem {
	m := &Mem{dirs: map[string]*memDir{}, locks: map[string]bool{}, bootID: 1}
	m.dirs["."] = newMemDir()
	m.dirs["/"] = newMemDir()
	return m
}

// NewDurableMem returns an empty disk on which each change is durable at once, so that a Crash loses nothing. It copies
// each byte once instead of three times, which suits memory streams, and tests that are not about power failures.
func NewDurableMem() *Mem {
	m := NewMem()
	m.isDurable = true
	return m
}

func newMemDir() *memDir {
	return &memDir{names: map[string]*memNode{}, durable: map[string]*memNode{}}
}

// Crash returns a new disk in a state that a power loss at this moment could leave. It uses rng to decide which
// unsynced changes survive. Each unsynced write survives completely, not at all, or in some of its sectors,
// independently of earlier writes. The changes to a directory survive in order up to a random point, as on a
// journaling file system. Files that are open on the old disk stay usable, but affect only the old disk.
func (m *Mem) Crash(rng *rand.Rand) *Mem {
	if m.isDurable {
		next := m.Kill()
		next.bootID++
		return next
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	next := NewMem()
	next.bootID = m.bootID + 1
	seen := map[*memNode]*memNode{}
	for _, name := range slices.Sorted(maps.Keys(m.dirs)) {
		d := m.dirs[name]
		names := d.durable
		if n := rng.IntN(len(d.pending) + 1); n > 0 {
			names = d.pending[n-1]
		}
		nd := newMemDir()
		for _, file := range slices.Sorted(maps.Keys(names)) {
			node := names[file]
			if seen[node] == nil {
				seen[node] = node.crash(rng)
			}
			nd.names[file] = seen[node]
			nd.durable[file] = seen[node]
		}
		next.dirs[name] = nd
	}
	return next
}

// Kill returns a new disk in the state that the next process would find if the current process were killed at this
// moment. All written data is present, but unsynced data can still be lost in a later Crash. Files that are open on
// the old disk stay usable, but affect only the old disk.
func (m *Mem) Kill() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := NewMem()
	next.bootID, next.isDurable = m.bootID, m.isDurable
	seen := map[*memNode]*memNode{}
	copyNames := func(names map[string]*memNode) map[string]*memNode {
		copied := make(map[string]*memNode, len(names))
		for file, n := range names {
			if seen[n] == nil {
				seen[n] = &memNode{data: slices.Clone(n.data), durable: slices.Clone(n.durable), pending: slices.Clone(n.pending)}
			}
			copied[file] = seen[n]
		}
		return copied
	}
	for name, d := range m.dirs {
		nd := &memDir{names: copyNames(d.names), durable: copyNames(d.durable)}
		for _, names := range d.pending {
			nd.pending = append(nd.pending, copyNames(names))
		}
		next.dirs[name] = nd
	}
	return next
}

// Clone returns an independent copy of the disk in which all data counts as synced, like a backup.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := NewMem()
	next.bootID = m.bootID
	for name, d := range m.dirs {
		nd := newMemDir()
		for file, node := range d.names {
			n := &memNode{data: slices.Clone(node.data), durable: slices.Clone(node.data)}
			nd.names[file] = n
			nd.durable[file] = n
		}
		next.dirs[name] = nd
	}
	return next
}

// crash returns the file as it is after a power loss: its synced content, plus a random part of its unsynced writes.
func (n *memNode) crash(rng *rand.Rand) *memNode {
	data := slices.Clone(n.durable)
	for _, w := range n.pending {
		fate := rng.IntN(4)
		if w.data == nil {
			if fate > 0 {
				data = resize(data, w.off)
			}
			continue
		}
		for at := 0; at < len(w.data); {
			abs := w.off + int64(at)
			end := min(len(w.data), at+int(sectorBytes-abs%sectorBytes))
			if fate == 0 || (fate == 1 && rng.IntN(2) == 0) {
				at = end
				continue
			}
			if need := w.off + int64(end); int64(len(data)) < need {
				data = resize(data, need)
			}
			copy(data[abs:], w.data[at:end])
			at = end
		}
	}
	return &memNode{data: data, durable: slices.Clone(data)}
}

func resize(b []byte, size int64) []byte {
	if int64(len(b)) >= size {
		// Limit the capacity too, so that growing the slice again yields zeros instead of the old bytes.
		return b[:size:size]
	}
	if int64(cap(b)) < size {
		// Double the capacity. With append's smaller steps, a file that grows is copied five times.
		b = append(make([]byte, 0, max(size, 2*int64(len(b)))), b...)
	}
	return b[:size]
}

// parentDir returns the parent directory and the base name of a path.
func (m *Mem) parentDir(name string) (*memDir, string, error) {
	name = path.Clean(name)
	d := m.dirs[path.Dir(name)]
	if d == nil {
		return nil, "", fmt.Errorf("%s: %w", name, ErrNotExist)
	}
	return d, path.Base(name), nil
}

// recordChange records the directory's current entries as one of the states that a crash may leave.
func (m *Mem) recordChange(d *memDir) {
	if !m.isDurable {
		d.pending = append(d.pending, maps.Clone(d.names))
	}
}

// Create implements FS.
func (m *Mem) Create(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.parentDir(name)
	if err != nil {
		return nil, err
	}
	if d.names[base] != nil {
		return nil, fmt.Errorf("create %s: %w", name, ErrExist)
	}
	n := &memNode{}
	d.names[base] = n
	m.recordChange(d)
	return &memFile{m: m, n: n}, nil
}

// Open implements FS.
func (m *Mem) Open(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.parentDir(name)
	if err != nil {
		return nil, err
	}
	n := d.names[base]
	if n == nil {
		return nil, fmt.Errorf("open %s: %w", name, ErrNotExist)
	}
	return &memFile{m: m, n: n}, nil
}

// Remove implements FS.
func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.parentDir(name)
	if err != nil {
		return err
	}
	if d.names[base] != nil {
		delete(d.names, base)
		m.recordChange(d)
		return nil
	}
	if sub := m.dirs[path.Clean(name)]; sub != nil {
		for other := range m.dirs {
			if len(sub.names) > 0 || strings.HasPrefix(other, path.Clean(name)+"/") {
				return fmt.Errorf("remove %s: directory not empty", name)
			}
		}
		delete(m.dirs, path.Clean(name))
		return nil
	}
	return fmt.Errorf("remove %s: %w", name, ErrNotExist)
}

// Rename implements FS.
func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.parentDir(from)
	if err != nil {
		return err
	}
	t, target, err := m.parentDir(to)
	if err != nil {
		return err
	}
	n := d.names[base]
	if n == nil && m.dirs[path.Clean(from)] != nil {
		m.moveDir(path.Clean(from), path.Clean(to))
		return nil
	}
	if n == nil {
		return fmt.Errorf("rename %s: %w", from, ErrNotExist)
	}
	delete(d.names, base)
	t.names[target] = n
	if d != t {
		m.recordChange(t)
	}
	m.recordChange(d)
	return nil
}

// moveDir renames a directory with everything below it. The rename is durable immediately.
func (m *Mem) moveDir(from, to string) {
	for _, name := range slices.Collect(maps.Keys(m.dirs)) {
		if name == from || strings.HasPrefix(name, from+"/") {
			m.dirs[to+name[len(from):]] = m.dirs[name]
			delete(m.dirs, name)
		}
	}
}

// MkdirAll implements FS. New directories are durable immediately, as they are with OS.MkdirAll, which syncs them.
func (m *Mem) MkdirAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name = path.Clean(name); m.dirs[name] == nil; name = path.Dir(name) {
		m.dirs[name] = newMemDir()
	}
	return nil
}

// List implements FS.
func (m *Mem) List(name string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = path.Clean(name)
	d := m.dirs[name]
	if d == nil {
		return nil, fmt.Errorf("list %s: %w", name, ErrNotExist)
	}
	names := slices.Collect(maps.Keys(d.names))
	for sub := range m.dirs {
		if path.Dir(sub) == name && sub != name {
			names = append(names, path.Base(sub))
		}
	}
	slices.Sort(names)
	return names, nil
}

// SyncDir implements FS.
func (m *Mem) SyncDir(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.dirs[path.Clean(name)]
	if d == nil {
		return fmt.Errorf("sync %s: %w", name, ErrNotExist)
	}
	if !m.isDurable {
		d.durable = maps.Clone(d.names)
		d.pending = nil
	}
	return nil
}

// Lock implements FS.
func (m *Mem) Lock(name string) (func() error, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = path.Clean(name)
	if m.locks[name] {
		return nil, ErrLocked
	}
	m.locks[name] = true
	return func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.locks, name)
		return nil
	}, nil
}

// Boot implements FS. The value changes with each Crash.
func (m *Mem) Boot() uint64 { return m.bootID }

// Files returns the sorted paths of all files, so that a test can damage them one by one.
func (m *Mem) Files() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []string
	for dir, d := range m.dirs {
		for name := range d.names {
			list = append(list, strings.TrimPrefix(path.Join(dir, name), "./"))
		}
	}
	slices.Sort(list)
	return list
}

// Bytes returns the content of a file, or nil if the file does not exist. The slice is not a copy, so a test can flip
// bits in it to simulate corruption.
func (m *Mem) Bytes(name string) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.parentDir(name)
	if err != nil || d.names[base] == nil {
		return nil
	}
	return d.names[base].data
}

// Cut truncates a file durably, to simulate file system damage.
func (m *Mem) Cut(name string, size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, base, err := m.parentDir(name)
	if err != nil || d.names[base] == nil {
		return
	}
	n := d.names[base]
	n.data = resize(n.data, size)
	n.durable, n.pending = slices.Clone(n.data), nil
}

// Forget simulates the effect of a failed sync on a file. The file's unsynced writes stay readable, but no later sync
// makes them durable, so a Crash loses them.
func (m *Mem) Forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d, base, err := m.parentDir(name); err == nil && d.names[base] != nil {
		d.names[base].pending = nil
	}
}

// memFile is an open file of a Mem.
type memFile struct {
	m *Mem
	n *memNode
}

// ReadAt implements File.
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if off >= int64(len(f.n.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.n.data[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements File.
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if need := off + int64(len(p)); int64(len(f.n.data)) < need {
		f.n.data = resize(f.n.data, need)
	}
	copy(f.n.data[off:], p)
	if !f.m.isDurable {
		f.n.pending = append(f.n.pending, memWrite{off: off, data: append([]byte{}, p...)})
	}
	return len(p), nil
}

// Truncate implements File.
func (f *memFile) Truncate(size int64) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.n.data = resize(f.n.data, size)
	if !f.m.isDurable {
		f.n.pending = append(f.n.pending, memWrite{off: size})
	}
	return nil
}

// Sync implements File.
func (f *memFile) Sync() error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if n := len(f.n.data); f.m.isDurable && cap(f.n.data) > n+n/8 { // a file that is synced has often stopped growing
		f.n.data = append(make([]byte, 0, n), f.n.data...)
	}
	// Replay the pending writes instead of copying the whole file, so that the cost is proportional to the amount
	// written.
	for _, w := range f.n.pending {
		if w.data == nil {
			f.n.durable = resize(f.n.durable, w.off)
			continue
		}
		if need := w.off + int64(len(w.data)); int64(len(f.n.durable)) < need {
			f.n.durable = resize(f.n.durable, need)
		}
		copy(f.n.durable[w.off:], w.data)
	}
	f.n.pending = nil
	return nil
}

// Size implements File.
func (f *memFile) Size() (int64, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	return int64(len(f.n.data)), nil
}

// Close implements File.
func (f *memFile) Close() error { return nil }
