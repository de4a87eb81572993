package file

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// CheckReport is the result of running Check on a stream directory.
type CheckReport struct {
	Segments int    // number of segments checked
	Messages uint64 // number of intact message frames, including those of removed messages
	Bytes    int64  // total size on disk of the frames counted in Messages
	// Torn describes the incomplete batch at the end of the log, if any. A torn batch is normal after a crash.
	Torn *Torn
	// Problems lists the damage that has caused message loss or requires Repair.
	Problems []Damage
	// Notes lists harmless findings: damaged indexes and checkpoints, which Open rebuilds.
	Notes []string
}

// Healthy reports whether nothing needs an operator's attention.
func (r *CheckReport) Healthy() bool { return len(r.Problems) == 0 }

// Progress is a callback that reports how far Check (in bytes) or Repair (in segments) has got. It may be nil.
type Progress func(done, total int64)

// Check verifies every byte of a stream's files without changing them. The stream must not be open. Of the options,
// only FS, Dir and the encryption keys are used. [midge store check] [J-129]
func Check(opt Options, progress Progress) (*CheckReport, error) {
	c, err := newChecker(opt, progress)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if err := c.checkCheckpoint(); err != nil {
		return nil, err
	}
	for i, g := range c.r.segments {
		if err := c.checkSegment(i, g); err != nil {
			return nil, err
		}
		c.checkIndex(g)
	}
	if _, err := c.checkEndMark(); err != nil {
		return nil, err
	}
	c.report.Problems = append(c.r.report.Damage, c.report.Problems...)
	return c.report, nil
}

// checker is the state of one check.
type checker struct {
	s           *Store
	r           *recoverer
	report      *CheckReport
	progress    Progress
	doneBytes   int64
	totalBytes  int64
	unlock      func() error // releases the lock on the stream's directory
	previousSeg uint64       // number of the previously checked segment
	nextSeq     uint64       // as of the last commit frame that was checked
	// checkpointIsEncrypted is set if the checkpoint is encrypted, and one of the keys has decrypted it.
	checkpointIsEncrypted bool
}

func newChecker(opt Options, progress Progress) (*checker, error) {
	if err := opt.setDefaults(); err != nil {
		return nil, err
	}
	if progress == nil {
		progress = func(int64, int64) {}
	}
	unlock, err := opt.FS.Lock(opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock stream directory %s: %w", opt.Dir, err)
	}
	s := &Store{opt: opt, indexCache: newPageCache(0), files: newFileCache(readOnlyFS{opt.FS}, opt.Dir)}
	s.opt.FS = readOnlyFS{opt.FS}
	r := &recoverer{s: s, report: &Recovery{}, files: map[uint64]*segment{}}
	c := &checker{s: s, r: r, report: &CheckReport{}, progress: progress, unlock: unlock}
	if err := r.readHeaders(); err != nil {
		c.close()
		return nil, err
	}
	for _, g := range r.segments {
		size, err := s.files.Size(g.file)
		if err != nil {
			c.close()
			return nil, err
		}
		c.totalBytes += size
	}
	return c, nil
}

func (c *checker) close() {
	for _, g := range c.r.segments {
		c.s.files.CloseWhenUnused(g.file)
	}
	_ = c.unlock() // the error does not matter, since nothing was written
}

// checkSegment checks every frame of one segment.
func (c *checker) checkSegment(i int, g *segment) error {
	size, err := c.s.files.Size(g.file)
	if err != nil {
		return err
	}
	name := format.SegmentName(g.id)
	end, known := c.r.logEndOf(i)
	stop := size
	if end > 0 {
		stop = min(size, end)
	}
	b := make([]byte, max(0, stop-format.DataStart))
	if _, err := c.s.files.ReadAt(g.file, b, format.DataStart); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read %s: %w", name, err)
	}
	sc := g.codec.Scan(b, format.DataStart)
	// Report a missing segment only if it is newer than the checkpoint. An older one has been reported by
	// checkCheckpoint, or the store has already recorded its loss.
	if c.previousSeg != 0 && g.header.Previous > max(c.previousSeg, c.s.checkpoint.segment) {
		c.reportProblem(Damage{File: format.SegmentName(g.header.Previous), What: "segment is missing"})
	}
	c.previousSeg = g.header.Last
	g.end = end
	if known {
		if sc.Rest.Size > 0 {
			sc.Damage = append(sc.Damage, sc.Rest)
		}
		if size < end {
			sc.Damage = append(sc.Damage, format.Span{Off: size, Size: end - size})
		}
	} else {
		c.r.buf = b
		c.r.findLogEnd(g, &sc, size, name)
		// A checkpoint covers only complete batches. So a log that ends before the checkpoint's position has been
		// damaged; an interrupted write cannot be the cause.
		if g.header.Last == c.s.checkpoint.segment && c.endsBeforeCheckpoint(g) {
			sc.Damage = append(sc.Damage, format.Span{Off: g.end, Size: c.s.checkpoint.off - g.end})
		} else {
			c.report.Torn = c.r.report.Torn
		}
	}
	c.report.Segments++
	c.checkFrames(g, b, &sc, name)
	c.doneBytes += size
	c.progress(c.doneBytes, c.totalBytes)
	return nil
}

// checkEndMark reports whether the log ends before its end mark. The newest segment must have been checked.
func (c *checker) checkEndMark() (lacksEnd bool, err error) {
	markedNext, err := c.s.readEndMark()
	next := max(c.nextSeq, c.s.nextSeq, 1)
	if markedNext > next {
		c.reportProblem(describeLostEnd(next, markedNext))
	}
	return markedNext > next, err
}

// endsBeforeCheckpoint reports whether the newest segment, g, lacks a part of the log that the checkpoint covers. It
// must be called after g has been scanned.
func (c *checker) endsBeforeCheckpoint(g *segment) bool {
	at := c.s.checkpoint
	return g.header.Last < at.segment || (g.header.Last == at.segment && g.end < at.off)
}

// checkFrames counts the messages of a segment, and reports each damaged region with the sequences that were lost in
// it.
func (c *checker) checkFrames(g *segment, b []byte, sc *format.ScanResult, name string) {
	var m store.Record
	last := g.base - 1
	c.nextSeq = max(c.nextSeq, g.base)
	damage := sc.Damage
	var open *Damage
	for _, f := range sc.Frames {
		for len(damage) > 0 && damage[0].Off < f.Off {
			open = c.reportProblem(Damage{File: name, Offset: damage[0].Off, Bytes: damage[0].Size, What: "record does not verify"})
			damage = damage[1:]
		}
		if f.Kind == format.KindCommit {
			commit, _ := format.ParseCommit(format.Frame(b[f.Off-format.DataStart : f.End()-format.DataStart]).Body())
			c.nextSeq = max(c.nextSeq, commit.Next)
		}
		if f.Kind != format.KindMessage {
			continue
		}
		frame := m.Bytes(int(f.Size))
		copy(frame, b[f.Off-format.DataStart:])
		if g.codec.DecodeMessage(frame, f.Off, &m) != nil {
			open = c.reportProblem(Damage{File: name, Offset: f.Off, Bytes: f.Size, What: "message does not open"})
			continue
		}
		if open != nil && m.Seq > last+1 {
			open.Lost = append(open.Lost, store.SeqRange{First: last + 1, Last: m.Seq - 1})
		}
		open = nil
		last = m.Seq
		c.report.Messages++
		c.report.Bytes += f.Size
	}
	for _, d := range damage {
		c.reportProblem(Damage{File: name, Offset: d.Off, Bytes: d.Size, What: "record does not verify"})
	}
}

// reportProblem adds d to the report, and returns a pointer to the added element so that the caller can complete it.
func (c *checker) reportProblem(d Damage) *Damage {
	c.report.Problems = append(c.report.Problems, d)
	return &c.report.Problems[len(c.report.Problems)-1]
}

// checkIndex checks the pages of a segment's index.
func (c *checker) checkIndex(g *segment) {
	h := &cachedFile{Name: format.IndexName(g.id)}
	b := make([]byte, format.PageBytes)
	defer c.s.files.CloseWhenUnused(h)
	for n := 0; ; n++ {
		got, err := c.s.files.ReadAt(h, b, int64(n)*format.PageBytes)
		if got == 0 && (n > 0 || errors.Is(err, vfs.ErrNotExist)) {
			return
		}
		if err == nil {
			_, err = format.VerifyAndDecryptPage(b, n, nil)
		}
		if err != nil {
			c.report.Notes = append(c.report.Notes, fmt.Sprintf("%s: %v: it will be rebuilt", h.Name, err))
			return
		}
	}
}

// checkCheckpoint verifies the checkpoint file, and checks that the segments listed in it exist. It returns an error if
// the checkpoint may be intact but cannot be read now, because of a wrong key or a lack of resources such as file
// descriptors.
func (c *checker) checkCheckpoint() error {
	h := &cachedFile{Name: format.CheckpointName}
	f, err := c.s.files.Acquire(h)
	if errors.Is(err, vfs.ErrNotExist) {
		return nil
	}
	defer c.s.files.CloseWhenUnused(h)
	if err == nil {
		defer c.s.files.Release(h)
		err = c.checkForMissingSegments(f)
	}
	if errors.Is(err, store.ErrKey) || vfs.IsShortage(err) {
		return fmt.Errorf("read %s: %w", format.CheckpointName, err)
	}
	if err != nil {
		c.report.Notes = append(c.report.Notes, fmt.Sprintf("checkpoint: %v: it will be rebuilt", err))
	}
	return nil
}

// foundEncryptedFile reports whether the checker has found, and was able to decrypt, an encrypted segment or
// checkpoint. It must be called after checkCheckpoint.
func (c *checker) foundEncryptedFile() bool {
	return c.checkpointIsEncrypted || slices.ContainsFunc(c.r.segments, func(g *segment) bool { return g.header.Cipher != NoCipher })
}

// checkForMissingSegments reports each segment that has messages according to the checkpoint, but has no file.
func (c *checker) checkForMissingSegments(f vfs.File) error {
	checkpoint, _, err := c.s.openCheckpoint(f)
	if err != nil {
		return err
	}
	c.checkpointIsEncrypted = checkpoint.Cipher != NoCipher
	v := newCheckpointReader(checkpoint.Body)
	c.s.decodeTotals(v)
	for _, g := range decodeSegments(v) {
		if g.numLive > 0 && c.r.findCoveringSegment(g.id) == nil {
			c.reportProblem(Damage{File: format.SegmentName(g.id), Bytes: g.end, What: "segment is missing"})
		}
	}
	return v.err
}

// readOnlyFS is a file system that refuses to create, remove or rename files, so that Check cannot change the stream.
type readOnlyFS struct{ vfs.FS }

var errReadOnly = errors.New("a check changes nothing")

// Create implements vfs.FS.
func (readOnlyFS) Create(string) (vfs.File, error) { return nil, errReadOnly }

// Remove implements vfs.FS.
func (readOnlyFS) Remove(string) error { return errReadOnly }

// Rename implements vfs.FS.
func (readOnlyFS) Rename(string, string) error { return errReadOnly }
