package msgid

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/trace"
)

const (
	// filePrefix and format.MetaSuffix surround the number of a file. Earlier releases ignore such a file, and remove
	// it with its stream.
	filePrefix = "dedupe-"
	// fileBytes is the size at which a batch or a file is full. An erasure rewrites about that much.
	fileBytes = 256 << 10
	// usualIDBytes is enough for most encoded ids.
	usualIDBytes = 64
	// maxFileBytes is above what a full file and the largest id take.
	maxFileBytes = 64 << 20
)

// Files holds the ids of one Set on disk. Its exported fields are immutable once it is in use. Any goroutine may call
// its methods, except Load.
type Files struct {
	FS               vfs.FS
	Dir              string
	Cipher           format.Cipher
	Key, PreviousKey []byte

	mu          longlock.Mutex // comes before Set.mu
	files       []file         // oldest first
	numReplaced int            // that many files are removed once all ids have been saved again
	lastNumber  uint64
	durableSeq  uint64 // the messages up to this sequence are committed and synced
}

type file struct {
	extent
	number uint64
	size   int64
	ends   Positions // the Set has its ids before these positions
}

func (f *Files) pathOf(number uint64) string {
	return path.Join(f.Dir, fmt.Sprintf("%s%016x%s", filePrefix, number, format.MetaSuffix))
}

// Load adds to s the saved ids that it holds at the time now. It leaves out those after lastSeq, whose
// messages the store has lost. It returns what Latest returned when they were saved, or less if some are missing, and
// whether the next Save should follow at once. The only errors are temporary shortages.
func (f *Files) Load(s *Set, lastSeq uint64, now int64) (latest int64, isStale bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	names, err := f.FS.List(f.Dir)
	if vfs.IsShortage(err) {
		return 0, false, err
	}
	f.files, f.numReplaced = nil, 0
	f.durableSeq = 0
	isDamaged := false
	var buf []byte
	for _, name := range names {
		rest, hasPrefix := strings.CutPrefix(name, filePrefix)
		number, ok := format.ParseName(rest, format.MetaSuffix)
		if hasPrefix && strings.HasSuffix(name, format.TempSuffix) {
			_ = metafile.RemoveIfMidgeFile(f.FS, path.Join(f.Dir, name)) // the next start tries again
		}
		if !hasPrefix || !ok {
			continue
		}
		x := file{number: number}
		var hasOldKey bool
		x.size, hasOldKey, err = f.read(number, &buf, func(id []byte, seq uint64, at int64, traceID trace.TraceID) {
			x.include(extent{seq, seq, at})
			if seq <= lastSeq && s.Holds(now-at) {
				s.Restore(id, seq, at, traceID)
			}
		})
		if vfs.IsShortage(err) {
			return 0, false, err
		}
		if err != nil {
			x.extent = extent{1, lastSeq, x.latest}
		}
		isDamaged = isDamaged || err != nil || (len(f.files) > 0 && number != f.lastNumber+1)
		isStale = isStale || isDamaged || hasOldKey || x.maxSeq > lastSeq
		x.ends = s.Ends()
		f.files = append(f.files, x)
		f.lastNumber = number
		f.durableSeq = max(f.durableSeq, min(x.maxSeq, lastSeq))
	}
	s.markSaved(s.Ends())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maxSavedSeq, s.isStale = f.durableSeq, isStale
	if isDamaged {
		return 0, true, nil
	}
	return f.latestLocked(), isStale, nil
}

var errDamaged = errors.New("the file is damaged")

// read calls visit for each id in a file, up to the first damage. It reports whether a frame is not sealed with the
// current cipher and key. buf is reusable memory.
func (f *Files) read(number uint64, buf *[]byte, visit visitor) (size int64, hasOldKey bool, err error) {
	in, err := f.FS.Open(f.pathOf(number))
	if err != nil {
		return 0, false, err
	}
	defer func() { _ = in.Close() }() // a Close error is harmless after reading
	size, err = in.Size()
	if err != nil {
		return 0, false, err
	}
	if size == 0 || size > maxFileBytes {
		return 0, false, errDamaged
	}
	*buf = slices.Grow((*buf)[:0], int(size))
	rest := (*buf)[:size]
	if _, err := in.ReadAt(rest, 0); err != nil {
		return 0, false, err
	}
	for len(rest) > 0 {
		var frame []byte
		frame, rest = format.CutMeta(rest)
		cipher, sealed, ok := format.DecodeMeta(frame)
		if !ok {
			return size, hasOldKey, errDamaged
		}
		data, err := format.Unseal(format.Cipher(cipher), [][]byte{f.Key}, sealed)
		hasOldKey = hasOldKey || err != nil || format.Cipher(cipher) != f.Cipher
		if err != nil {
			data, err = format.Unseal(format.Cipher(cipher), [][]byte{f.PreviousKey}, sealed)
		}
		if err != nil || !decodeBatch(data, visit) {
			return size, hasOldKey, errDamaged
		}
	}
	return size, hasOldKey, nil
}

// Latest returns the latest time of a saved id, or 0 if there is none.
func (f *Files) Latest() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.latestLocked()
}

func (f *Files) latestLocked() (latest int64) {
	for i := range f.files {
		latest = max(latest, f.files[i].latest)
	}
	return latest
}

// HasExpiredFile reports whether Save would remove a file.
func (f *Files) HasExpiredFile(s *Set) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.files) > 0 && s.hasExpired(f.files[0].ends)
}

// Save makes the ids of s durable up to durableSeq, carries out erasures, and removes the files whose ids have expired.
// The messages up to durableSeq must be committed and synced. Otherwise an id could outlast its message, and the
// publisher's retry would be discarded.
func (f *Files) Save(s *Set, durableSeq uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.durableSeq = max(f.durableSeq, durableSeq)
	// What frees space or erases comes first, because the rest may fail on a full disk.
	eraseErr := f.erase(s)
	if err := errors.Join(eraseErr, f.removeWhile(func() bool { return s.hasExpired(f.files[0].ends) })); err != nil {
		return err
	}
	if s.restartIfStale() {
		f.numReplaced = len(f.files)
	}
	b := batch{data: make([]byte, 0, min(s.NumUnsaved()*usualIDBytes, fileBytes+usualIDBytes))}
	for {
		b = batch{data: b.data[:0], frame: b.frame}
		ends := s.encodeUnsaved(&b, f.durableSeq)
		if len(b.data) > 0 {
			if err := f.append(s, &b, ends); err != nil {
				return err
			}
		}
		s.markSaved(ends)
		if len(b.data) < fileBytes {
			return f.removeWhile(func() bool { return f.numReplaced > 0 })
		}
	}
}

// removeWhile removes the oldest file while isDue returns true.
func (f *Files) removeWhile(isDue func() bool) error {
	before := len(f.files)
	for len(f.files) > 0 && isDue() {
		if err := f.remove(&f.files[0]); err != nil {
			return err
		}
		f.files = f.files[1:]
		f.numReplaced = max(f.numReplaced-1, 0)
	}
	if len(f.files) == before {
		return nil
	}
	return f.FS.SyncDir(f.Dir) // a file that came back would miss later erasures
}

func (f *Files) remove(x *file) error {
	if err := f.FS.Remove(f.pathOf(x.number)); !errors.Is(err, vfs.ErrNotExist) {
		return err
	}
	return nil
}

func (f *Files) encodeFrame(b *batch) ([]byte, error) {
	sealed, err := format.Seal(f.Cipher, f.Key, b.data)
	b.frame = format.AppendMeta(slices.Grow(b.frame[:0], len(sealed)+format.MetaOverhead), uint64(f.Cipher), sealed)
	return b.frame, err
}

// append adds a batch to the last file, or to a new one.
func (f *Files) append(s *Set, b *batch, ends Positions) error {
	frame, err := f.encodeFrame(b)
	if err != nil {
		return err
	}
	if n := len(f.files); n > f.numReplaced && f.files[n-1].size < fileBytes {
		err = f.extend(s, &f.files[n-1], frame)
	} else {
		err = f.create(frame)
	}
	if err != nil {
		return err
	}
	x := &f.files[len(f.files)-1]
	x.include(b.extent)
	x.size += int64(len(frame))
	x.ends = ends
	return nil
}

func (f *Files) create(frame []byte) error {
	x := file{number: f.lastNumber + 1}
	if err := f.FS.MkdirAll(f.Dir); err != nil {
		return err
	}
	if err := metafile.ReplaceFile(f.FS, f.pathOf(x.number), frame, true); err != nil {
		return errors.Join(err, f.remove(&x))
	}
	f.lastNumber = x.number
	f.files = append(f.files, x)
	return nil
}

func (f *Files) extend(s *Set, x *file, frame []byte) error {
	out, err := f.FS.Open(f.pathOf(x.number))
	if err != nil {
		if !vfs.IsShortage(err) {
			s.markStale()
		}
		return err
	}
	_, err = out.WriteAt(frame, x.size)
	if err == nil {
		err = out.Sync()
	}
	if err != nil && out.Truncate(x.size) != nil {
		s.markStale()
	}
	_ = out.Close() // Sync has reported what matters
	return err
}

// erase replaces the ids of the erased messages by their digests. It removes a file that it cannot rewrite, because s
// still has the other ids.
func (f *Files) erase(s *Set) error {
	s.mu.Lock()
	seqs := slices.Clone(s.erasedSeqs)
	s.mu.Unlock()
	if len(seqs) == 0 {
		return nil
	}
	slices.Sort(seqs)
	for i := range f.files {
		x := &f.files[i]
		k, _ := slices.BinarySearch(seqs, x.minSeq)
		if k == len(seqs) || seqs[k] > x.maxSeq || f.eraseFromFile(x, seqs) == nil {
			continue
		}
		s.markStale()
		if err := errors.Join(f.remove(x), f.FS.SyncDir(f.Dir)); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.erasedSeqs = slices.Clone(s.erasedSeqs[len(seqs):])
	return nil
}

func (f *Files) eraseFromFile(x *file, seqs []uint64) error {
	var b batch
	hasChanged := false
	_, _, err := f.read(x.number, new([]byte), func(id []byte, seq uint64, at int64, traceID trace.TraceID) {
		if _, isErased := slices.BinarySearch(seqs, seq); isErased && !IsDigest(id) {
			id, traceID = AppendDigest(nil, id), trace.TraceID{}
			hasChanged = true
		}
		b.add(id, seq, at, traceID)
	})
	if err != nil || !hasChanged {
		return err
	}
	frame, err := f.encodeFrame(&b)
	if err != nil {
		return err
	}
	x.size = int64(len(frame))
	return metafile.ReplaceFile(f.FS, f.pathOf(x.number), frame, true)
}
