package file

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// RepairReport is the result of Repair.
type RepairReport struct {
	Recovery Recovery // what was found while the log was replayed
	// Lost describes the messages that cannot be read. The stream has recorded them as lost.
	Lost store.Lost
	// Kept lists the original damaged files, which stay in the stream's directory under lost-* names.
	Kept []string
}

// Repair repairs a stream, which must not be open. It recovers the stream from the log without using the checkpoint,
// records the lost messages, and rewrites damaged segments without their damaged regions. The original files are kept
// under lost-* names. [midge store repair]
//
// Repair must not be used on a replica, a journal or a meta store. It would turn the damage into a valid state that
// differs from that of the other servers, from which such a store otherwise recovers.
func Repair(opt Options, progress Progress) (*RepairReport, error) {
	if progress == nil {
		progress = func(int64, int64) {}
	}
	missing, err := prepareRepair(&opt)
	if err != nil {
		return nil, err
	}
	if err := metafile.RemoveOwnFile(opt.FS, opt.Dir+"/"+format.CheckpointName); err != nil {
		return nil, fmt.Errorf("repair: %w", err)
	}
	s, err := Open(opt)
	if err != nil {
		return nil, err
	}
	report := &RepairReport{Recovery: s.Recovery()}
	report.Recovery.Damage = append(missing, report.Recovery.Damage...)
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

// quarantineHeaderlessSegments renames the segment files without a readable header to lost-* names. Such a file is the
// only evidence of the sequences that it had, so the lost and skipped sequences are logged first.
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

// prepareRepair lets Repair delete the checkpoint without losing information. If the end of the log is missing, only
// the checkpoint knows its sequences. prepareRepair then records their loss in the log and returns the damage. It
// fails without changing anything if the stream is in use or cannot be opened. [J-67]
//
// If no intact file of the stream is encrypted, nothing shows that the key is the server's. prepareRepair then removes
// the key from opt, because the server could not open a stream that was rewritten with a wrong key.
func prepareRepair(opt *Options) ([]Damage, error) {
	c, err := newChecker(*opt, nil)
	if err != nil {
		return nil, err
	}
	if err := c.checkCheckpoint(); err != nil {
		c.close()
		return nil, err
	}
	if !c.foundEncryptedFile() {
		opt.Cipher, opt.Key, opt.PreviousKey = NoCipher, nil, nil
	}
	lacksEnd := c.s.checkpoint.segment > 0
	if last := len(c.r.segments) - 1; last >= 0 {
		err = c.checkSegment(last, c.r.segments[last])
		lacksEnd = c.endsBeforeCheckpoint(c.r.segments[last])
	}
	for _, g := range c.r.segments {
		if err == nil {
			err = restoreHeaderCopy(*opt, g.id)
		}
	}
	if c.close(); err != nil || !lacksEnd {
		return nil, err
	}
	s, err := Open(*opt)
	if err != nil {
		return nil, err
	}
	// Open does not read what the checkpoint covers, so it misses damage that leaves a file's size unchanged.
	if last := len(c.r.segments) - 1; last >= 0 {
		if err := s.markUnreadableFrom(c.r.segments[last].base); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s.Recovery().Damage, errors.Join(s.writeLostRange(0, math.MaxUint64), s.Close())
}

// markUnreadableFrom reads all messages from seq on, which marks the damaged ones as lost.
func (s *Store) markUnreadableFrom(seq uint64) error {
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

// restoreHeaderCopy overwrites the damaged one of a segment's two header copies, if any, with the intact one.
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
