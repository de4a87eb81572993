package file

import (
	"errors"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// ensureGuard reports whether the store has the guard file (see format.GuardName), which it needs before it uses the
// redo log. It creates the file once the store's commits keep overlapping others. That costs two syncs, so the file
// then stays until Close. A single overlap is not enough: after a brief stall of the disk, those syncs would delay
// further stores, which would all create their guards too. REQUIRES: wmu.
func (s *Store) ensureGuard(keepsOverlapping bool) bool {
	if !s.redo.isGuardDurable && keepsOverlapping {
		s.redo.mayHaveGuard = true
		s.redo.isGuardDurable = metafile.ReplaceFile(s.opt.FS, s.path(format.GuardName), format.EncodeGuard(), true) == nil
	}
	return s.redo.isGuardDurable
}

// removeGuard removes the guard file. The store's logged batches must be durable in their segments.
func (s *Store) removeGuard() {
	if s.redo.mayHaveGuard {
		// A guard that stays is harmless, and the next Open or Close removes it.
		s.redo.mayHaveGuard, s.redo.isGuardDurable = false, false
		for _, name := range [...]string{format.FormerGuardName, format.GuardName} {
			if err := s.opt.FS.Remove(s.path(name)); err != nil && !errors.Is(err, vfs.ErrNotExist) {
				s.redo.mayHaveGuard = true
			}
		}
	}
}

// skipSeqsLostInRedoLog skips the sequences that the unreadable part of a redo log may have held. g is the last
// segment. [J-67]
func (r *recoverer) skipSeqsLostInRedoLog(g *segment) error {
	if !r.hasRedoSkip {
		return nil
	}
	n, err := redo.ReadSkip(r.s.opt.FS, r.s.opt.Dir, g.header.Last)
	if vfs.IsShortage(err) {
		return err
	} else if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		n = uint64(g.header.SegmentBytes) / format.MinMessageSize // the number is unknown, so assume a whole segment
	}
	r.report.Skipped += n
	return nil
}
