package natsstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/midge-nats/midge/jetstream/store"
)

// Visitor receives the messages of a stream in order, block by block.
type Visitor struct {
	// Message is called for each message that is not yet known to be deleted. The record's slices stay valid until
	// Block is called.
	Message func(*store.Record) error
	// Deleted is called with the sequence of a deleted message. That message may have been passed to Message earlier.
	Deleted func(seq uint64) error
	// Dead, if set, is called for each deleted message whose record is still in a block. Only an index marks these
	// messages as deleted.
	Dead func(*store.Record)
	// Damaged, if set, is called wherever messages were lost to damage. Its argument is the sequence of the last lost
	// message, or 0 if that is unknown. If Damaged is nil, the Block callback gets a last sequence that covers the lost
	// messages, so that their sequences are not reused.
	Damaged func(last uint64)
	// Block is called after each block, with the number of finished blocks and the stream's last sequence and
	// time so far.
	Block func(done int, last uint64, lastTime int64) error
}

// reportLostMessages reports lost messages by passing the last lost sequence to v.Damaged. If v.Damaged is nil, it
// passes the sequence to the seen callback, which marks it as used. A lost sequence must not be reused, because a
// publisher may have received an acknowledgement for it.
func (v *Visitor) reportLostMessages(last uint64, seen func(uint64, int64)) {
	if v.Damaged != nil {
		v.Damaged(last)
	} else {
		seen(last, 0)
	}
}

// reportLastIndexedSeq marks the last sequence in the index x as used, by passing it to the seen callback. It does
// nothing if x is nil. Call it after reading the blocks that x covers, with last set to the highest sequence found in
// them.
//
// After a power loss, the index's last message may be live but missing from the blocks. Its sequence is then passed to
// v.Damaged instead, if that callback is set.
func (v *Visitor) reportLastIndexedSeq(x *index, last uint64, seen func(uint64, int64)) {
	if x == nil {
		return
	}
	if x.last > last && x.isLive(x.last) && v.Damaged != nil {
		v.Damaged(x.last)
		return
	}
	seen(x.last, x.lastTime)
}

// Blocks returns the number of blocks that Visit reads, including the staged blocks of an incompletely stored atomic
// batch.
func (s *Stream) Blocks() int {
	n := len(s.blocks)
	if s.partialBatch != nil {
		n += len(s.partialBatch.staged.blocks)
	}
	return n
}

// Exact reports whether the stream's index is up to date with its blocks. If so, the index alone determines which
// messages are live, and Visit never calls Visitor.Deleted.
func (s *Stream) Exact() bool { return s.indexUpToDate }

// Visit passes the stream's messages to v, block by block, starting with the block at index firstBlock. It adds a
// description of any damage to s.Notes, unless an earlier call has already added that description.
func (s *Stream) Visit(firstBlock int, v *Visitor) error {
	var last uint64
	var lastTime int64
	seen := func(seq uint64, at int64) {
		if seq > last {
			last, lastTime = seq, max(lastTime, at)
		}
	}
	for i, number := range s.blocks {
		if i < firstBlock {
			continue
		}
		if err := s.visitBlock(number, v, seen); err != nil {
			return fmt.Errorf("%s: %w", s.blockFilePath(number, ".blk"), err)
		}
		if i == len(s.blocks)-1 {
			v.reportLastIndexedSeq(s.index, last, seen)
		}
		if err := v.Block(i+1, last, lastTime); err != nil {
			return err
		}
	}
	if s.partialBatch != nil {
		return s.partialBatch.visitRemainingMessages(firstBlock-len(s.blocks), v, func(done int, seq uint64) error {
			return v.Block(len(s.blocks)+done, max(last, seq), lastTime)
		})
	}
	if len(s.blocks) == 0 {
		v.reportLastIndexedSeq(s.index, 0, seen)
		return v.Block(0, last, lastTime)
	}
	return nil
}

// visitBlock reads one block and passes its records to v. It reports each sequence in use, with its time, to seen.
func (s *Stream) visitBlock(number uint64, v *Visitor, seen func(uint64, int64)) error {
	raw, err := s.readBlock(number)
	if err != nil {
		return err
	}
	return s.visitRecords(number, raw, s.blockIndex(number), v, seen)
}

// visitRecords passes the records of a decrypted block to v. blockIdx is the block's own index as written by
// nats-server 2.9, or nil if there is none.
func (s *Stream) visitRecords(number uint64, raw []byte, blockIdx *index, v *Visitor, seen func(uint64, int64)) error {
	plain, damaged := decompressBlock(raw)
	if damaged {
		s.addNote("%s: parts of it cannot be decompressed", s.blockFilePath(number, ".blk"))
	}
	var deleted []uint64
	last := uint64(0)
	b := recordVisitor{
		message: func(m *store.Record) error {
			seen(m.Seq, m.Time)
			last = m.Seq
			if s.isDeleted(m, blockIdx) {
				if v.Dead != nil {
					v.Dead(m)
				}
				return nil
			}
			return v.Message(m)
		},
		tombstone: func(seq uint64, at int64) {
			seen(seq, at)
			if !s.indexUpToDate {
				deleted = append(deleted, seq)
			}
		},
		erased: seen,
		damage: func(offset, bytes int) {
			s.addNote("%s: %d bytes at %d are damaged or were never finished", s.blockFilePath(number, ".blk"), bytes, offset)
			begun := uint64(0)
			if rest := plain[offset:]; len(rest) >= recordHeaderBytes && binary.LittleEndian.Uint64(rest[4:]) == last+1 {
				begun = last + 1
			}
			v.reportLostMessages(begun, seen)
		},
	}
	if err := b.visit(s.Name, number, plain); err != nil {
		return err
	}
	v.reportLastIndexedSeq(blockIdx, last, seen)
	for _, seq := range deleted {
		if err := v.Deleted(seq); err != nil {
			return err
		}
	}
	return nil
}

// isDeleted reports whether an index marks m as deleted. It consults the stream's index if that index is up to date or
// covers m. Otherwise it consults blockIdx, the index of m's block.
func (s *Stream) isDeleted(m *store.Record, blockIdx *index) bool {
	if s.indexUpToDate || s.index.covers(m) {
		return !s.index.isLive(m.Seq)
	}
	return blockIdx.covers(m) && !blockIdx.isLive(m.Seq)
}

// blockIndex reads the index that nats-server 2.9 keeps for a block. It returns nil if the index is missing or
// unreadable.
func (s *Stream) blockIndex(number uint64) *index {
	b, err := readFile(s.dir, s.blockFilePath(number, ".idx"), maxIndexOrStateBytes)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			s.addNote("%s: %v", s.blockFilePath(number, ".idx"), err)
		}
		return nil
	}
	if s.decrypter != nil {
		k, err := s.blockDecrypter(number)
		if err == nil && k != nil {
			b, err = k.decryptWithNonce(k.nonce, b)
		}
		if err != nil {
			s.addNote("%s: %v", s.blockFilePath(number, ".idx"), err)
			return nil
		}
	}
	x, err := parseBlockIndex(bytes.NewReader(b), reserveMemoryUpTo(maxIndexOrStateBytes))
	if err != nil {
		s.addNote("%s: %v", s.blockFilePath(number, ".idx"), err)
		return nil
	}
	return x
}

// maxNotes limits the number of damage notes for one stream.
const maxNotes = 100

// addNote adds a note about damage, unless s.Notes already has the same note or is full.
func (s *Stream) addNote(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	for _, n := range s.Notes {
		if n == text {
			return
		}
	}
	if len(s.Notes) < maxNotes {
		s.Notes = append(s.Notes, text)
	}
}

// Count reads all messages and returns the number and total size of the live ones, with sizes as the API reports
// them. progress is called after each block; if it returns an error, Count stops and returns that error.
func (s *Stream) Count(progress func(done, total int) error) (t store.Totals, err error) {
	var dead seqSet
	steps, passes := 0, 1
	pass := func(message func(*store.Record) error, deleted func(uint64) error) error {
		return s.Visit(0, &Visitor{Message: message, Deleted: deleted, Block: func(int, uint64, int64) error {
			steps++
			return progress(steps, passes*max(s.Blocks(), 1))
		}})
	}
	// Without an up-to-date index, a tombstone in a later block may delete a message. Collect the tombstones in a
	// first pass.
	if !s.indexUpToDate {
		passes = 2
		err := pass(func(*store.Record) error { return nil }, func(seq uint64) error { dead.add(seq); return nil })
		if err != nil {
			return t, err
		}
	}
	return t, pass(func(m *store.Record) error {
		if !dead.has(m.Seq) {
			t.Messages++
			t.Bytes += store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))
		}
		return nil
	}, func(uint64) error { return nil })
}
