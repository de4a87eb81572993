package format

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Layout of a sealed segment's index file, little endian. The file consists of pages of 4096 bytes, so that a lookup
// reads one or two pages rather than the whole index.
//
//	page 0     header
//	then       entries   position of each message, by sequence
//	then       rows      subjects sorted by hash, each with its range of posts
//	then       posts     the positions again, grouped by subject (posting lists)
//
// Every section starts on a page boundary. A page ends with the CRC-32C of its page number and contents. In an
// encrypted stream the contents are encrypted before the checksum is computed.
//
//	header:  0 magic 8 "MIDGEIDX" | 8 version 2 | 10 cipher 1 | 11 zero 1 | 12 generation 4 | 16 stream 8
//	        24 segment 8 | 32 end 8 | 40 base 8 | 48 entries 4 | 52 rows 4 | 56 posts 4 | 60 zero 4
//	        64 salt 16 | 80 check 32
//	entry and post: 0 offset 4 | 4 sequence - base 4
//	row:            0 hash 8   | 8 first post 4 | 12 posts 4
const (
	PageBytes      = 4096
	pageDataBytes  = PageBytes - tagBytes - checksumBytes
	entryBytes     = 8
	entriesPerPage = pageDataBytes / entryBytes
	rowsPerPage    = pageDataBytes / RowBytes
)

// RowBytes is the size of an IndexRow in a page.
const RowBytes = 16

var indexMagic = [8]byte{'M', 'I', 'D', 'G', 'E', 'I', 'D', 'X'}

// ErrIndex is the error for an index that does not verify or belongs to another segment.
var ErrIndex = errors.New("segment index is damaged")

// Position is the location of a message in a segment. The upper 32 bits are the sequence relative to the segment's
// base, and the lower 32 bits are the file offset, so positions sort by sequence.
type Position uint64

// MakePosition returns the position of a message.
func MakePosition(delta uint32, off int64) Position {
	return Position(uint64(delta)<<32 | uint64(uint32(off)))
}

// SeqDelta returns the message's sequence minus the segment's base sequence.
func (p Position) SeqDelta() uint32 { return uint32(p >> 32) }

// FileOffset returns the offset in the segment's file.
func (p Position) FileOffset() int64 { return int64(uint32(p)) }

// IndexRow is the record of one subject in a segment's index. It gives the subject's hash and locates the subject's
// posting list: the positions of its messages, each of which is called a post.
type IndexRow struct {
	Hash         uint64
	First, Count uint32 // start and length of the subject's posting list (the positions of its messages)
}

// IndexHeader identifies the segment that an index belongs to, and gives the number of items in each section of the
// index.
type IndexHeader struct {
	Cipher     Cipher
	Generation uint32 // how often the segment was compacted
	Stream     uint64 // ID of the stream
	Segment    uint64 // segment number
	End        int64  // offset at which the log ends in the segment
	Base       uint64 // the segment's base sequence; see Header.Base
	Entries    int    // number of positions in sequence order
	Rows       int    // number of subjects
	Posts      int    // number of positions in the posting lists of all subjects
	key        keyHint
}

func (h *IndexHeader) encode() []byte {
	b := make([]byte, 0, PageBytes)
	b = append(b, indexMagic[:]...)
	b = binary.LittleEndian.AppendUint16(b, version1)
	b = append(b, byte(h.Cipher), 0)
	b = binary.LittleEndian.AppendUint32(b, h.Generation)
	for _, v := range [...]uint64{h.Stream, h.Segment, uint64(h.End), h.Base} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	for _, v := range [...]int{h.Entries, h.Rows, h.Posts, 0} {
		b = binary.LittleEndian.AppendUint32(b, uint32(v))
	}
	b = append(b, h.key[:]...)
	b = b[:PageBytes]
	encryptAndChecksumPage(b, 0, nil)
	return b
}

// DecodeIndexHeader decodes the header page of an index file.
func DecodeIndexHeader(b []byte) (h IndexHeader, err error) {
	if len(b) < PageBytes || [8]byte(b[:8]) != indexMagic || binary.LittleEndian.Uint16(b[8:]) != version1 {
		return h, ErrIndex
	}
	if _, err := VerifyAndDecryptPage(b, 0, nil); err != nil {
		return h, err
	}
	u4 := func(off int) uint32 { return binary.LittleEndian.Uint32(b[off:]) }
	u8 := func(off int) uint64 { return binary.LittleEndian.Uint64(b[off:]) }
	return IndexHeader{
		Cipher: Cipher(b[10]), Generation: u4(12), Stream: u8(16), Segment: u8(24), End: int64(u8(32)), Base: u8(40),
		Entries: int(u4(48)), Rows: int(u4(52)), Posts: int(u4(56)), key: keyHint(b[64:112]),
	}, nil
}

// DerivePageCipher returns the cipher that decrypts the index's pages, derived from whichever of the given keys
// matches. It returns nil if the index is not encrypted. The header page is never encrypted.
func (h *IndexHeader) DerivePageCipher(keys [][]byte) (cipher.AEAD, error) {
	return openFileKey(h.Cipher, keys, h.key, "index")
}

// NumPages returns the number of pages in the index file, including the header page.
func (h *IndexHeader) NumPages() int {
	return 1 + pagesFor(h.Entries, entriesPerPage) + pagesFor(h.Rows, rowsPerPage) + pagesFor(h.Posts, entriesPerPage)
}

func pagesFor(n, perPage int) int { return (n + perPage - 1) / perPage }

// LocateEntry returns the number of the page that holds the ith entry (a message position, in sequence order), and the
// entry's offset in that page.
func (h *IndexHeader) LocateEntry(i int) (page, off int) {
	return 1 + i/entriesPerPage, i % entriesPerPage * entryBytes
}

// LocateRow returns the number of the page that holds the ith IndexRow, and the row's offset in that page.
func (h *IndexHeader) LocateRow(i int) (page, off int) {
	return 1 + pagesFor(h.Entries, entriesPerPage) + i/rowsPerPage, i % rowsPerPage * RowBytes
}

// LocatePosting returns the number of the page that holds the ith post (a message position in the subjects' posting
// lists), and the post's offset in that page.
func (h *IndexHeader) LocatePosting(i int) (page, off int) {
	return 1 + pagesFor(h.Entries, entriesPerPage) + pagesFor(h.Rows, rowsPerPage) + i/entriesPerPage, i % entriesPerPage * entryBytes
}

// ParsePosition decodes a message position from an index file.
func ParsePosition(b []byte) Position { return Position(binary.LittleEndian.Uint64(b)) }

// ParseRow decodes the IndexRow at the start of b.
func ParseRow(b []byte) IndexRow {
	return IndexRow{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint32(b[8:]), binary.LittleEndian.Uint32(b[12:])}
}

func pageChecksum(b []byte, n int) uint32 {
	return crc32.Update(uint32(n)*0x9E3779B1, castagnoli, b[:PageBytes-checksumBytes])
}

// VerifyAndDecryptPage verifies page n and returns its contents. If aead is not nil, VerifyAndDecryptPage decrypts the
// contents in place.
func VerifyAndDecryptPage(b []byte, n int, aead cipher.AEAD) ([]byte, error) {
	if binary.LittleEndian.Uint32(b[PageBytes-checksumBytes:]) != pageChecksum(b, n) {
		return nil, fmt.Errorf("%w: page %d", ErrIndex, n)
	}
	if aead == nil {
		return b[:pageDataBytes], nil
	}
	var nonce [nonceBytes]byte
	p, err := aead.Open(b[:0], nonceAt(&nonce, uint64(n)), b[:pageDataBytes+tagBytes], nil)
	if err != nil {
		return nil, fmt.Errorf("%w: page %d does not open", ErrIndex, n)
	}
	return p, nil
}

// encryptAndChecksumPage completes page n, whose contents are b[:pageDataBytes]: it encrypts them if aead is not nil,
// and writes the checksum.
func encryptAndChecksumPage(b []byte, n int, aead cipher.AEAD) {
	if aead != nil {
		var nonce [nonceBytes]byte
		aead.Seal(b[:0], nonceAt(&nonce, uint64(n)), b[:pageDataBytes], nil)
	}
	binary.LittleEndian.PutUint32(b[PageBytes-checksumBytes:], pageChecksum(b, n))
}

// EncodeIndex returns the contents of a segment's index file. It fills in the Entries, Rows and Posts counts of h;
// the caller sets the other fields.
func EncodeIndex(h IndexHeader, key []byte, ents []Position, rows []IndexRow, posts []Position) ([]byte, error) {
	h.Entries = len(ents)
	h.Rows = len(rows)
	h.Posts = len(posts)
	a, hint, err := newFileKey(h.Cipher, key, "index")
	if err != nil {
		return nil, err
	}
	h.key = hint
	out := append(make([]byte, 0, PageBytes*h.NumPages()), h.encode()...)
	out = appendPages(out, a, entriesPerPage, ents, func(b []byte, p Position) []byte {
		return binary.LittleEndian.AppendUint64(b, uint64(p))
	})
	out = appendPages(out, a, rowsPerPage, rows, func(b []byte, r IndexRow) []byte {
		b = binary.LittleEndian.AppendUint64(b, r.Hash)
		return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, r.First), r.Count)
	})
	return appendPages(out, a, entriesPerPage, posts, func(b []byte, p Position) []byte {
		return binary.LittleEndian.AppendUint64(b, uint64(p))
	}), nil
}

// appendPages encodes the items in list as one section of an index, with perPage items on each page, and appends the
// pages to out.
func appendPages[T any](out []byte, a cipher.AEAD, perPage int, list []T, put func([]byte, T) []byte) []byte {
	for len(list) > 0 {
		n := len(out) / PageBytes
		k := min(len(list), perPage)
		for _, v := range list[:k] {
			out = put(out, v)
		}
		list = list[k:]
		out = out[:(n+1)*PageBytes]
		encryptAndChecksumPage(out[n*PageBytes:], n, a)
	}
	return out
}
