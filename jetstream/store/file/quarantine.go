package file

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// rewriteDamagedSegment rewrites a damaged segment without its damaged regions, and keeps a copy of the original file.
// An ordinary compaction, by contrast, stops when it finds damage.
func (s *Store) rewriteDamagedSegment(g *segment) error {
	if !g.damaged || g.file == nil {
		return nil
	}
	if err := s.copySegmentToQuarantine(g); err != nil {
		return err
	}
	// Log the lost sequences first, because the damaged regions are the evidence of the loss, and the rewrite removes
	// them.
	if err := s.writeLostRange(g.base, g.lastSeq); err != nil {
		return err
	}
	s.mu.Lock()
	g.damaged = false
	run := []compactionInput{{seg: g, numErased: g.numErased, firstLiveSeq: s.firstLiveSeq}}
	run[0].removedBits = append(run[0].removedBits, g.removedBits...)
	s.mu.Unlock()
	c, err := s.newCompaction(run)
	if err != nil {
		return err
	}
	c.repairing = true
	if _, err := c.copySegment(run[0]); err != nil {
		return err
	}
	c.finish()
	tmp := format.SegmentName(c.newSeg.id) + format.TempSuffix
	if err := metafile.CreateFile(s.opt.FS, s.path(tmp), append(c.newSeg.header.Encode(), c.buf...), true); err != nil {
		return err
	}
	return c.replaceSegments(run, tmp)
}

// writeLostRange writes the lost sequences in [first, last] to the log, and syncs it.
func (s *Store) writeLostRange(first, last uint64) error {
	s.wmu.Lock()
	defer s.wmu.Unlock()
	if err := s.ensureSpaceForFrame(batchReserveBytes); err != nil {
		return err
	}
	s.mu.Lock()
	for _, x := range s.lost.Ranges {
		if x.Last >= first && x.First <= last {
			s.batch.lost.Add(max(x.First, first), min(x.Last, last))
		}
	}
	s.beginBatch()
	s.mu.Unlock()
	if err := s.commit(s.applied, s.opt.Sync); err != nil {
		return err
	}
	return s.sync()
}

// copySegmentToQuarantine saves a copy of a segment's file in the same directory, under an unused lost-* name.
func (s *Store) copySegmentToQuarantine(g *segment) error {
	f, err := s.files.Acquire(g.file)
	if err != nil {
		return err
	}
	defer s.files.Release(g.file)
	size, err := f.Size()
	if err != nil {
		return err
	}
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for n := 1; ; n++ {
		err := metafile.CreateFile(s.opt.FS, s.path(quarantineName(g.id, n)), b, true)
		if !errors.Is(err, vfs.ErrExist) {
			return err
		}
	}
}

// quarantineName returns the name of the nth quarantined file of a segment.
func quarantineName(id uint64, n int) string {
	if n == 1 {
		return format.LostPrefix + format.SegmentName(id)
	}
	return fmt.Sprintf("%s%d-%s", format.LostPrefix, n, format.SegmentName(id))
}

// quarantine renames the file of a damaged segment that is no longer needed to an unused lost-* name. It does not
// overwrite files that were quarantined earlier for the same segment.
func (s *Store) quarantine(id uint64) error {
	names, err := s.opt.FS.List(s.opt.Dir)
	if err != nil {
		return err
	}
	n := 1
	for slices.Contains(names, quarantineName(id, n)) {
		n++
	}
	return s.opt.FS.Rename(s.path(format.SegmentName(id)), s.path(quarantineName(id, n)))
}
