package stream

// This file is on the hot path of message handling.

import (
	"math"
	"strconv"
	"time"

	"github.com/midge-nats/midge/protocol"
)

const (
	// maxWriteIDs limits writeIDs. In a cluster every MQTT message has such an id. It is needed only for seconds, and a
	// whole window of them could take gigabytes.
	maxWriteIDs = 1 << 18

	writesPerChunk = 128
	writesPerBlock = 64
)

// writeIDs holds the ids of the servers' own writes to the streams of MQTT, by their numbers. A server numbers its
// writes in sequence, so an index of blocks of numbers stays small, and consecutive writes touch the same memory. A map
// of the ids would cost each replica a cache miss for each message.
type writeIDs struct {
	chunks     []*[writesPerChunk]writeEntry // the entries, oldest first
	first, end uint64                        // the positions of the oldest entry and of the next one; they only grow
	blocks     map[uint64]writeBlock         // by number / writesPerBlock; has no empty blocks
}

// writeEntry is the record of one write.
type writeEntry struct {
	seqAndTime
	number   uint64 // 0 if the write has been removed
	previous uint64 // position of the preceding entry of the same block, if there is one
}

// writeBlock indexes the entries of writesPerBlock consecutive numbers.
type writeBlock struct {
	present uint64 // has a bit for each number with an entry
	newest  uint64 // position of the last entry
}

// parseWriteID returns the number in the id of a server's write, or 0 if id is anything else. It accepts only what
// formatWriteID returns, so that different ids never have the same number.
func parseWriteID[S string | []byte](id S) (number uint64) {
	const start = len(protocol.WriteIDPrefix)
	if len(id) <= start || string(id[:start]) != protocol.WriteIDPrefix || id[start] == '0' {
		return 0
	}
	return parseBase36(id[start:])
}

// parseBase36 returns the number that strconv formats as text in base 36, or 0 if text is no such number.
func parseBase36[S string | []byte](text S) (number uint64) {
	for i := range len(text) {
		var digit uint64
		switch c := text[i]; {
		case '0' <= c && c <= '9':
			digit = uint64(c - '0')
		case 'a' <= c && c <= 'z':
			digit = uint64(c-'a') + 10
		default:
			return 0
		}
		if number > math.MaxUint64/36 || number*36 > math.MaxUint64-digit {
			return 0
		}
		number = number*36 + digit
	}
	return number
}

func formatWriteID(number uint64) string {
	var buf [32]byte
	return string(strconv.AppendUint(append(buf[:0], protocol.WriteIDPrefix...), number, 36))
}

func bitOfWrite(number uint64) uint64 { return 1 << (number % writesPerBlock) }

func (w *writeIDs) entryAt(position uint64) *writeEntry {
	return &w.chunks[position/writesPerChunk-w.first/writesPerChunk][position%writesPerChunk]
}

// find returns the entry of a write, or nil if there is none, as for the number 0.
func (w *writeIDs) find(number uint64) *writeEntry {
	return w.findInBlock(w.blocks[number/writesPerBlock], number)
}

func (w *writeIDs) findInBlock(b writeBlock, number uint64) *writeEntry {
	if b.present&bitOfWrite(number) == 0 {
		return nil
	}
	e := w.entryAt(b.newest)
	for e.number != number { // the entries on the way are newer than the one that is sought, so none has expired
		e = w.entryAt(e.previous)
	}
	return e
}

// add records a write, in place of any earlier record of it.
func (w *writeIDs) add(number uint64, stored seqAndTime) {
	if w.blocks == nil {
		w.blocks = make(map[uint64]writeBlock)
	}
	b := w.blocks[number/writesPerBlock]
	if old := w.findInBlock(b, number); old != nil {
		old.number = 0
	}
	if w.end%writesPerChunk == 0 {
		w.chunks = append(w.chunks, new([writesPerChunk]writeEntry))
	}
	*w.entryAt(w.end) = writeEntry{stored, number, b.newest}
	w.blocks[number/writesPerBlock] = writeBlock{b.present | bitOfWrite(number), w.end}
	w.end++
}

// remove forgets the write of an entry, which may be nil.
func (w *writeIDs) remove(e *writeEntry) {
	if e == nil || e.number == 0 {
		return
	}
	key := e.number / writesPerBlock
	b := w.blocks[key]
	b.present &^= bitOfWrite(e.number)
	if b.present == 0 {
		delete(w.blocks, key)
	} else {
		w.blocks[key] = b
	}
	e.number = 0
}

// expire forgets the writes that are older than the window, and the oldest of those that exceed maxWriteIDs.
func (w *writeIDs) expire(now int64, window time.Duration) {
	for w.first < w.end {
		e := w.entryAt(w.first)
		if now-e.at < int64(window) && w.end-w.first <= maxWriteIDs {
			return
		}
		w.remove(e)
		w.first++
		if w.first%writesPerChunk == 0 {
			w.chunks[0], w.chunks = nil, w.chunks[1:]
		}
	}
}

// all iterates over the entries of the known writes, oldest first.
func (w *writeIDs) all(yield func(*writeEntry) bool) {
	for position := w.first; position < w.end; position++ {
		if e := w.entryAt(position); e.number != 0 && !yield(e) {
			return
		}
	}
}
