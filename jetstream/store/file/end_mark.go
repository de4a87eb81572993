package file

// This file is on the hot path of message handling.
//
// A segment that has lost its end looks like one whose last write a crash has interrupted, and nothing refers to the
// newest segment. The end mark tells recovery what was committed: a file that has the stream's next sequence. It is
// overwritten after each commit, but never synced. After a kill it is exact, and after a power failure it may be old or
// missing. Close removes it, because the checkpoint then has the same information. [J-66] [J-67]
//
//	| next sequence | boot |    the data of a metadata file, little endian
//	  8               8         boot is 0 if the commit was synced, and otherwise the boot ID of the system

import (
	"encoding/binary"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	endMarkName      = "end"
	endMarkFile      = endMarkName + format.MetaSuffix
	endMarkDataBytes = 16
)

// endMark is the writer's state of the end mark. It is guarded by Store.wmu.
type endMark struct {
	file     *cachedFile // nil until this store has created the file
	mayExist bool
	nextSeq  uint64 // what was last written
	// triedSegment is the active segment of the last attempt to create the file. One attempt for each is enough.
	triedSegment uint64
	buf          [format.MetaOverhead + endMarkDataBytes]byte
}

// writeEndMark records the batches that were just written. An error is harmless, because an earlier mark stays true.
func (s *Store) writeEndMark(level SyncLevel) {
	m := &s.endMark
	if !s.opt.MarksEnd || s.opt.Replicated || s.opt.Mirror || m.nextSeq == s.nextSeq {
		return
	}
	var boot uint64
	if level != SyncAlways {
		boot = s.active.header.Boot
		if boot == 0 {
			return // recovery skips sequences, as after a power failure
		}
	}
	m.nextSeq = s.nextSeq
	var data [endMarkDataBytes]byte
	binary.LittleEndian.PutUint64(data[:], s.nextSeq)
	binary.LittleEndian.PutUint64(data[8:], boot)
	content := format.AppendMeta(m.buf[:0], 1, data[:])
	if m.file == nil {
		s.createEndMark(content)
	} else if f, err := s.files.Acquire(m.file); err == nil {
		_, _ = f.WriteAt(content, 0)
		s.files.Release(m.file)
	}
}

func (s *Store) createEndMark(content []byte) {
	m := &s.endMark
	if m.triedSegment == s.active.id {
		return
	}
	m.triedSegment = s.active.id
	s.removeEndMark()
	if metafile.CreateFile(s.opt.FS, s.path(endMarkFile), content, false) == nil { // it fails if another program has the name
		m.file = &cachedFile{Name: endMarkFile}
		m.mayExist = true
	}
}

func (s *Store) removeEndMark() {
	if s.endMark.mayExist {
		s.endMark.mayExist = metafile.RemoveIfMidgeFile(s.opt.FS, s.path(endMarkFile)) != nil
	}
}

// readEndMark returns the sequence below which all were committed, or 0 if that is unknown. A mirror and a replica get
// their missing messages again, and need no mark. The error is a resource shortage.
func (s *Store) readEndMark() (uint64, error) {
	if !s.endMark.mayExist || s.opt.Replicated || s.opt.Mirror {
		return 0, nil
	}
	m, err := metafile.Read(s.opt.FS, s.opt.Dir, endMarkName)
	if err != nil || len(m.Data) != endMarkDataBytes {
		return 0, vfs.Shortage(err)
	}
	// What a power failure takes from an unsynced log is no damage.
	if boot := binary.LittleEndian.Uint64(m.Data[8:]); boot != 0 && boot != s.opt.FS.Boot() {
		return 0, nil
	}
	return binary.LittleEndian.Uint64(m.Data), nil
}

// describeLostEnd returns the damage of a log that ends before the sequence first, although its mark says markedNext.
func describeLostEnd(first, markedNext uint64) Damage {
	return Damage{File: endMarkFile, What: "the newest segment is cut short, blanked or missing", Lost: []store.SeqRange{{First: first, Last: markedNext - 1}}}
}

// recordLostEnd records the messages that the end mark has and the replayed log lacks as lost.
func (r *recoverer) recordLostEnd(markedNext uint64) {
	s := r.s
	first := s.nextSeq
	if markedNext <= first {
		return
	}
	r.reportDamage(describeLostEnd(first, markedNext))
	r.maybeLost.Add(first, markedNext-1)
	s.batch.lost.Add(first, markedNext-1) // the next mark no longer shows the loss
	s.setNextSeqLocked(markedNext)
	// The mark may be old, and the damage may have taken later messages too.
	if r.report.Skipped == 0 {
		r.report.Skipped = uint64(s.maxSegmentEnd())/format.MinMessageSize + maxBatchMessages
	}
}
