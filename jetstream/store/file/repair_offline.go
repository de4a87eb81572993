package file

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
)

// RepairReport is the result of Repair.
type RepairReport struct {
	Recovery Recovery // what was found while the log was replayed
	// Lost describes the messages that cannot be read. The stream has recorded them as lost.
	Lost store.Lost
	// Kept lists the original damaged files, which stay in the stream's directory under lost-* names.
	Kept []string
}

// Repair repairs the files of a stream, which must not be open. It rebuilds the stream's state from the segments,
// ignoring the checkpoint, and records unreadable messages as lost. It then rewrites each damaged segment, leaving out
// the damaged bytes. The original files are kept under lost-* names. Repair implements the command `midge store
// repair`.
//
// Do not use Repair on replicated data: a stream's replica, the journal (the Raft log) or the meta group's store. A
// server that finds damage in such data restores it from the other servers. After Repair the files would look intact,
// so the server would never fetch the missing data.
func Repair(opt Options, progress Progress) (*RepairReport, error) {
	if progress == nil {
		progress = func(int64, int64) {}
	}
	first, err := prepareRepair(&opt)
	if err != nil {
		return nil, err
	}
	if err := metafile.RemoveIfMidgeFile(opt.FS, opt.Dir+"/"+format.CheckpointName); err != nil {
		return nil, fmt.Errorf("repair: %w", err)
	}
	s, err := openWithNextSeq(opt, first.nextSeq)
	if err != nil {
		return nil, err
	}
	report := &RepairReport{Recovery: s.Recovery()}
	report.Recovery.Damage = append(first.damage, report.Recovery.Damage...)
	report.Recovery.Skipped += first.skipped
	// Log all lost sequences now. rewriteDamagedSegment logs them only up to a segment's last sequence, and messages
	// that were lost at the end of a segment lie beyond that.
	if s.State().Lost.Count > 0 {
		if err := s.writeLostRange(0, math.MaxUint64); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	total := int64(len(s.segs))
	for i, g := range slices.Clone(s.segs) {
		if err := s.rewriteDamagedSegment(g); err != nil {
			return nil, errors.Join(fmt.Errorf("repair segment %d: %w", g.id, err), s.Close())
		}
		progress(int64(i+1), total)
	}
	if err := s.quarantineHeaderlessSegments(); err != nil {
		return nil, errors.Join(fmt.Errorf("repair: %w", err), s.Close())
	}
	report.Lost = s.State().Lost
	if err := s.Close(); err != nil {
		return nil, err
	}
	names, err := opt.FS.List(opt.Dir)
	if err != nil {
		return nil, fmt.Errorf("repair: %w", err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, format.LostPrefix) {
			report.Kept = append(report.Kept, name)
		}
	}
	return report, nil
}

// quarantineHeaderlessSegments renames the segment files without a readable header to lost-* names. It first writes the
// lost and skipped sequences to the log. Recovery ignores the renamed files, so it could not otherwise tell that those
// sequences were used.
func (s *Store) quarantineHeaderlessSegments() error {
	if len(s.headerlessSegments) == 0 {
		return nil
	}
	if err := s.writeLostRange(0, math.MaxUint64); err != nil {
		return err
	}
	for _, id := range s.headerlessSegments {
		if err := s.quarantine(id); err != nil {
			return err
		}
	}
	return s.opt.FS.SyncDir(s.opt.Dir)
}

// checkpointFindings is what Repair learns from opening a stream with its checkpoint, before it deletes the checkpoint.
type checkpointFindings struct {
	// nextSeq is the sequence of the stream's next message, or 0 if it is unknown. Only the checkpoint shows that a
	// stream was closed cleanly. Without it, a stream that does not sync every write would skip sequences as it does
	// after a crash.
	nextSeq uint64
	skipped uint64   // number of sequences before nextSeq that were skipped just now
	damage  []Damage // set only if the end of the log is missing
}

// prepareRepair makes it safe for Repair to delete the checkpoint. If the end of the log is missing, the checkpoint is
// the only record of the sequences that were stored there. prepareRepair then logs those sequences as lost, and returns
// what it found. It fails without changing anything if the stream is in use or cannot be opened. [J-67]
//
// prepareRepair also clears the encryption keys in opt if the stream has no intact encrypted file to verify them
// against. Otherwise Repair might encrypt the stream with a wrong key, and the server could not open it.
func prepareRepair(opt *Options) (checkpointFindings, error) {
	c, err := newChecker(*opt, nil)
	if err != nil {
		return checkpointFindings{}, err
	}
	if err := c.checkCheckpoint(); err != nil {
		c.close()
		return checkpointFindings{}, err
	}
	if !c.foundEncryptedFile() {
		opt.Cipher = NoCipher
		opt.Key = nil
		opt.PreviousKey = nil
	}
	lacksEnd := c.s.checkpoint.segment > 0
	if last := len(c.r.segments) - 1; last >= 0 {
		err = c.checkSegment(last, c.r.segments[last])
		lacksEnd = c.endsBeforeCheckpoint(c.r.segments[last])
	}
	if err == nil && !lacksEnd {
		lacksEnd, err = c.checkEndMark()
	}
	for _, g := range c.r.segments {
		if err == nil {
			err = restoreHeaderCopy(*opt, g.id)
		}
	}
	c.close()
	if err != nil || c.s.checkpoint.segment == 0 {
		return checkpointFindings{}, err
	}
	s, err := Open(*opt)
	if err != nil && lacksEnd {
		return checkpointFindings{}, err
	} else if err != nil {
		return checkpointFindings{}, nil // the stream may well open without its checkpoint
	}
	found := checkpointFindings{nextSeq: s.nextSeq, skipped: s.Recovery().Skipped}
	if !lacksEnd {
		return found, s.Close()
	}
	// Read the last segment's messages to find the damaged ones. Open may have missed them: for the part of the log
	// that the checkpoint covers, it checks file sizes but reads no messages.
	if last := len(c.r.segments) - 1; last >= 0 {
		if err := s.scanForLostMessagesFrom(c.r.segments[last].base); err != nil {
			return checkpointFindings{}, errors.Join(err, s.Close())
		}
	}
	found.damage = s.Recovery().Damage
	return found, errors.Join(s.writeLostRange(0, math.MaxUint64), s.Close())
}

// scanForLostMessagesFrom reads all messages from seq on, which marks the damaged ones as lost.
func (s *Store) scanForLostMessagesFrom(seq uint64) error {
	var r store.Record
	for {
		found, err := s.Next(nil, seq, &r)
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil && !errors.Is(err, store.ErrLost) {
			return fmt.Errorf("read the messages from %d: %w", seq, err)
		}
		seq = found + 1
	}
}

// restoreHeaderCopy repairs a segment's header, which is stored twice. If one copy is damaged, it is overwritten with
// the other.
func restoreHeaderCopy(opt Options, id uint64) (err error) {
	f, err := opt.FS.Open(opt.Dir + "/" + format.SegmentName(id))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b := make([]byte, format.DataStart)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if _, healthy, err := format.DecodeHeader(b); healthy || err != nil {
		return err
	}
	intact, damagedAt := b[:format.HeaderBytes], int64(format.HeaderBytes)
	if _, _, err := format.DecodeHeader(intact); err != nil {
		intact, damagedAt = b[format.HeaderBytes:], 0
	}
	if _, err := f.WriteAt(intact, damagedAt); err != nil {
		return err
	}
	return f.Sync()
}
