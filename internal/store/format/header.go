package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Layout of the segment header, little endian. The header is stored twice in a row, starting at offset 0, so that no
// data is lost if one copy is damaged.
//
//	  0  magic        8   "MIDGESEG"
//	  8  version      2   1
//	 10  cipher       1
//	 11  level        1   sync level when the segment was created, see file.SyncLevel
//	 12  generation   4   how often the segment was compacted
//	 16  stream       8   random ID of the stream
//	 24  id           8   segment number, which is also the file name
//	 32  last         8   highest segment number that this segment replaces; id unless compacted
//	 40  base         8   lower bound on the sequences of the segment's messages
//	 48  previous     8   number of the previous segment, 0 = none
//	 56  previousEnd  8   offset at which the log ends in the previous segment
//	 64  created      8   Unix nanoseconds
//	 72  end          8   offset at which the log ends in this segment, 0 = see the next segment's previousEnd
//	 80  salt        16
//	 96  check       32   encrypted zeros, to detect a wrong key
//	128  boot         8   boot ID of the system when the segment was created
//	136  segmentBytes 8   size from which the segment takes no further batch
//	144  reserved    12   zero
//	156  checksum     4   CRC-32C of everything before it
const (
	// HeaderBytes is the size of one copy of the segment header.
	HeaderBytes  = 160
	headerCopies = 2
	// DataStart is the offset of the first frame in a segment.
	DataStart = HeaderBytes * headerCopies
	version1  = 1
	// guardVersion is the version in the guard file. No segment may ever have it.
	guardVersion = 0xffff
)

var segmentMagic = [8]byte{'M', 'I', 'D', 'G', 'E', 'S', 'E', 'G'}

// Header is the decoded header of a segment.
type Header struct {
	Cipher     Cipher
	Level      uint8  // sync level when the segment was created
	Generation uint32 // how often the segment was compacted
	Stream     uint64 // random ID of the stream
	ID         uint64 // segment number
	// Last is the highest number among the segments that a compaction merged into this one. It equals ID if there was
	// no merge.
	Last         uint64
	Base         uint64 // lower bound on the sequences of the segment's messages
	Previous     uint64 // number of the previous segment, or 0
	PreviousEnd  int64  // offset at which the log ends in the previous segment
	Created      int64  // Unix nanoseconds
	End          int64  // offset at which the log ends in this segment; if 0, see the next segment's PreviousEnd
	Boot         uint64 // boot ID of the system when the segment was created
	SegmentBytes int64  // size from which the segment takes no further batch
	key          keyHint
}

// Errors for a segment header that cannot be used.
var (
	ErrHeader  = errors.New("segment header is damaged")
	ErrVersion = errors.New("format version is not supported")
)

// Encode returns the header as it is stored: two identical copies.
func (h *Header) Encode() []byte { return h.encode(version1) }

// EncodeGuard returns the contents of the file GuardName.
func EncodeGuard() []byte { return new(Header).encode(guardVersion) }

func (h *Header) encode(version uint16) []byte {
	b := make([]byte, 0, DataStart)
	b = append(b, segmentMagic[:]...)
	b = binary.LittleEndian.AppendUint16(b, version)
	b = append(b, byte(h.Cipher), h.Level)
	b = binary.LittleEndian.AppendUint32(b, h.Generation)
	for _, v := range [...]uint64{h.Stream, h.ID, h.Last, h.Base, h.Previous, uint64(h.PreviousEnd),
		uint64(h.Created), uint64(h.End)} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	b = append(b, h.key[:]...)
	b = binary.LittleEndian.AppendUint64(b, h.Boot)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.SegmentBytes))
	b = append(b, make([]byte, 12)...)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return append(b, b...)
}

// DecodeHeader decodes the first valid copy of a segment header. The result healthy reports whether both copies are
// valid.
func DecodeHeader(b []byte) (h Header, healthy bool, err error) {
	valid := 0
	for i := headerCopies - 1; i >= 0; i-- {
		if len(b) < (i+1)*HeaderBytes {
			continue
		}
		c, cerr := decodeHeaderCopy(b[i*HeaderBytes : (i+1)*HeaderBytes])
		if cerr != nil {
			err = cerr
			continue
		}
		h = c
		valid++
	}
	if valid > 0 {
		return h, valid == headerCopies, nil
	}
	if err == nil {
		err = ErrHeader
	}
	return h, false, err
}

func decodeHeaderCopy(b []byte) (h Header, err error) {
	if [8]byte(b[:8]) != segmentMagic || binary.LittleEndian.Uint32(b[HeaderBytes-4:]) != crc32.Checksum(b[:HeaderBytes-4], castagnoli) {
		return h, ErrHeader
	}
	if v := binary.LittleEndian.Uint16(b[8:]); v != version1 {
		return h, fmt.Errorf("segment version %d: %w", v, ErrVersion)
	}
	u := func(off int) uint64 { return binary.LittleEndian.Uint64(b[off:]) }
	h = Header{
		Cipher: Cipher(b[10]), Level: b[11], Generation: binary.LittleEndian.Uint32(b[12:]),
		Stream: u(16), ID: u(24), Last: u(32), Base: u(40), Previous: u(48), PreviousEnd: int64(u(56)),
		Created: int64(u(64)), End: int64(u(72)),
		key: keyHint(b[80:128]), Boot: u(128), SegmentBytes: int64(u(136)),
	}
	validIDs := h.ID != 0 && h.Previous < h.ID && h.ID <= h.Last
	validSizes := h.End >= 0 && h.PreviousEnd >= 0 && h.SegmentBytes >= 0
	if h.Cipher >= cipherEnd || h.Base == 0 || !validIDs || !validSizes {
		return h, ErrHeader
	}
	return h, nil
}

// NewCodec derives a new segment's own encryption key from the given key, records the salt in h, and returns the
// segment's codec.
func (h *Header) NewCodec(key []byte) (c Codec, err error) {
	c.seed = h.seed()
	c.aead, h.key, err = newFileKey(h.Cipher, key, "segment")
	return c, err
}

// OpenCodec returns the codec of an existing segment. If the segment is encrypted, one of the given keys must match
// it.
func (h *Header) OpenCodec(keys [][]byte) (c Codec, err error) {
	c.seed = h.seed()
	c.aead, err = openFileKey(h.Cipher, keys, h.key, "segment")
	return c, err
}

// seed returns the initial value for the checksums of this segment's frames.
func (h *Header) seed() uint32 {
	var b [20]byte
	binary.LittleEndian.PutUint64(b[:], h.Stream)
	binary.LittleEndian.PutUint64(b[8:], h.ID)
	binary.LittleEndian.PutUint32(b[16:], h.Generation)
	return crc32.Checksum(b[:], castagnoli)
}
