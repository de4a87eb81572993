package redo

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"path/filepath"

	"github.com/midge-nats/midge/internal/store/format"
)

// The file consists of two copies of the header, the records, and zeros. Numbers are little endian, and each sum is the
// CRC-32C of the fields before it.
//
//	header  | "MIDGERD1" | marker | sum |
//	          8            8        4
//	record  | marker | stream | segment | created | generation | offset | dlen | blen | dir  | batch | sum |
//	          8        8        8         8         4            4        2      2      dlen   blen    4
//
// The marker is random, so the parser can find the next record after damage, and no payload can pose as a record.
const (
	magic             = "MIDGERD1"
	sumBytes          = 4
	headerBytes       = 20
	recordsStart      = 2 * headerBytes
	recordHeaderBytes = 44
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type marker [8]byte

// segmentIdentity distinguishes a segment from all others that have had its file name.
type segmentIdentity struct {
	stream, id uint64
	created    int64
	generation uint32
}

func identityOf(h *format.Header) segmentIdentity {
	return segmentIdentity{h.Stream, h.ID, h.Created, h.Generation}
}

// record is one write to a segment.
type record struct {
	dir     string // the segment's directory, relative to the log's
	segment segmentIdentity
	off     int64 // offset of the batch in the segment
	batch   []byte
	logOff  int // offset of the record in the log; set by parseLog
}

func (r *record) encodedBytes() int { return recordHeaderBytes + len(r.dir) + len(r.batch) + sumBytes }

func appendSum(b []byte, from int) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[from:], castagnoli))
}

func endsWithValidSum(b []byte) bool {
	n := len(b) - sumBytes
	return binary.LittleEndian.Uint32(b[n:]) == crc32.Checksum(b[:n], castagnoli)
}

func encodeHeader(m marker) []byte {
	return bytes.Repeat(appendSum(append([]byte(magic), m[:]...), 0), 2)
}

func parseHeader(b []byte) (m marker, ok bool) {
	for end := headerBytes; end <= min(recordsStart, len(b)); end += headerBytes {
		if h := b[end-headerBytes : end]; bytes.HasPrefix(h, []byte(magic)) && endsWithValidSum(h) {
			return marker(h[len(magic):]), true
		}
	}
	return m, false
}

func appendRecord(b []byte, m marker, r *record) []byte {
	le, start := binary.LittleEndian, len(b)
	b = append(b, m[:]...)
	b = le.AppendUint64(b, r.segment.stream)
	b = le.AppendUint64(b, r.segment.id)
	b = le.AppendUint64(b, uint64(r.segment.created))
	b = le.AppendUint32(b, r.segment.generation)
	b = le.AppendUint32(b, uint32(r.off))
	b = le.AppendUint16(b, uint16(len(r.dir)))
	b = le.AppendUint16(b, uint16(len(r.batch)))
	return appendSum(append(append(b, r.dir...), r.batch...), start)
}

func parseRecord(b []byte) (r record, ok bool) {
	if len(b) < recordHeaderBytes {
		return r, false
	}
	le := binary.LittleEndian
	r.segment = segmentIdentity{le.Uint64(b[8:]), le.Uint64(b[16:]), int64(le.Uint64(b[24:])), le.Uint32(b[32:])}
	r.off = int64(le.Uint32(b[36:]))
	dirEnd := recordHeaderBytes + int(le.Uint16(b[40:]))
	end := dirEnd + int(le.Uint16(b[42:]))
	if len(b) < end+sumBytes || !endsWithValidSum(b[:end+sumBytes]) {
		return r, false
	}
	r.dir, r.batch = string(b[recordHeaderBytes:dirEnd]), b[dirEnd:end]
	return r, filepath.IsLocal(r.dir) && r.off >= format.DataStart
}

// contents is a parsed log.
type contents struct {
	size            int64
	recordsByDir    map[string][]record // oldest first
	unreadableBytes int                 // torn or damaged
	isDamaged       bool                // the unreadable bytes cannot all be an unfinished write
	isForeign       bool                // the file does not begin like a log
}

// parseLog returns all intact records in b, including those that follow damage.
func parseLog(b []byte) contents {
	c := contents{size: int64(len(b)), recordsByDir: map[string][]record{}}
	m, ok := parseHeader(b)
	if !ok {
		// A crash while the file is created leaves nothing, zeros, or a part of the header.
		c.unreadableBytes = len(bytes.TrimRight(b, "\x00"))
		c.isForeign = c.unreadableBytes > 0 && !bytes.HasPrefix(b, []byte(magic))
		c.isDamaged = c.unreadableBytes > recordsStart // the header is synced before any record is written
		return c
	}
	validEnd := min(recordsStart, len(b))
	dirsAfterGap := map[string]bool{}
	for off := validEnd; ; {
		i := bytes.Index(b[off:], m[:])
		if i < 0 {
			break
		}
		r, ok := parseRecord(b[off+i:])
		if !ok {
			off += i + 1
			continue
		}
		r.logOff = off + i
		c.recordsByDir[r.dir] = append(c.recordsByDir[r.dir], r)
		c.unreadableBytes += r.logOff - validEnd
		if c.unreadableBytes > 0 {
			// Only the last group can be unfinished, and a group has at most one record of each store.
			c.isDamaged = c.isDamaged || dirsAfterGap[r.dir]
			dirsAfterGap[r.dir] = true
		}
		validEnd = r.logOff + r.encodedBytes()
		off = validEnd
	}
	c.unreadableBytes += len(bytes.TrimRight(b[validEnd:], "\x00"))
	return c
}
