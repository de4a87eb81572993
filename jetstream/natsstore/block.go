package natsstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/store"
)

// maxBlockBytes limits the size of a block file, and maxDecompressedBytes the size of a compressed block after
// decompression. nats-server writes blocks of up to 8 MiB plus one record, and old releases up to 64 MiB. The releases
// that can compress blocks, 2.10 and later, stay below maxDecompressedBytes.
const (
	maxBlockBytes        = 128 << 20
	maxDecompressedBytes = 48 << 20
)

// A compressed block consists of "cmp", a byte for the algorithm, a uvarint size that is not always correct, an S2
// stream, and the block's last 8 bytes, which are stored uncompressed.
const (
	compressedMagic = "cmp"
	s2Algorithm     = 1
)

var errTooLarge = errors.New("larger than any server writes")

// readFile reads a file of at most limit bytes.
func readFile(dir fs.FS, name string, limit int64) ([]byte, error) {
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // a close error does not matter after reading
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		return nil, fmt.Errorf("%s: %w", name, errTooLarge)
	}
	return b, err
}

// decompressBlock decompresses a decrypted block, or returns it unchanged if it is not compressed. The second result is
// true if a part of the block could not be decompressed.
func decompressBlock(b []byte) (plain []byte, damaged bool) {
	if len(b) < len(compressedMagic)+2+checksumBytes || string(b[:len(compressedMagic)]) != compressedMagic {
		return b, false
	}
	if b[len(compressedMagic)] != s2Algorithm {
		return nil, true
	}
	rest := b[len(compressedMagic)+1:]
	_, n := binary.Uvarint(rest)
	if n <= 0 || len(rest)-n < checksumBytes {
		return nil, true
	}
	end := len(rest) - checksumBytes
	plain, damaged = decompressChunks(rest[min(n, end):end])
	return append(plain, rest[end:]...), damaged
}

// The layout of a chunk in an S2 stream: one byte for the type and three for the length. In a data chunk, a checksum
// of four bytes precedes the data.
const (
	chunkHeaderBytes   = 4
	chunkChecksumBytes = 4
	chunkCompressed    = 0
	chunkPlain         = 1
	maxChunkBytes      = 4 << 20
)

// decompressChunks decompresses an S2 stream chunk by chunk, so that a damaged chunk loses only its own data. Such
// damage occurs because some nats-server releases have overwritten parts of their own files. Any garbage in the output
// is detected later by the checksums of the records.
func decompressChunks(b []byte) (plain []byte, damaged bool) {
	var chunk []byte
	for len(b) >= chunkHeaderBytes {
		kind, n := b[0], int(b[1])|int(b[2])<<8|int(b[3])<<16
		b = b[chunkHeaderBytes:]
		if n > len(b) {
			return plain, true
		}
		data := b[:n]
		b = b[n:]
		if kind != chunkCompressed && kind != chunkPlain {
			damaged = damaged || kind < 0x80
			continue
		}
		if n < chunkChecksumBytes {
			return plain, true
		}
		data = data[chunkChecksumBytes:]
		if kind == chunkCompressed {
			size, err := s2.DecodedLen(data)
			if err != nil || size > maxChunkBytes {
				damaged = true
				continue
			}
			chunk, err = s2.Decode(chunk[:cap(chunk)], data)
			if err != nil {
				damaged = true
				continue
			}
			data = chunk
		}
		if len(plain)+len(data) > maxDecompressedBytes {
			return plain, true
		}
		// Double the capacity explicitly. append grows large slices in small steps, and would copy the data a dozen
		// times.
		if need := len(plain) + len(data) + checksumBytes; need > cap(plain) {
			plain = append(make([]byte, 0, min(2*need, maxDecompressedBytes+checksumBytes)), plain...)
		}
		plain = append(plain, data...)
	}
	return plain, damaged || len(b) > 0
}

// recordVisitor holds the callbacks that receive the records of a block. If the message callback returns an error,
// reading stops.
type recordVisitor struct {
	message   func(*store.Record) error
	tombstone func(seq uint64, time int64)
	erased    func(seq uint64, time int64) // called for a record whose message was erased
	damage    func(offset, bytes int)      // called for each range that holds no valid record
}

// searchBudget limits the number of bytes that are hashed while searching for the next intact record, as a multiple
// of the block's size. It keeps a maliciously crafted block from costing excessive time.
const searchBudget = 8

// visit parses the records of a block and passes them to v. Sequences must increase within a block; a message that
// breaks this order is skipped.
func (v *recordVisitor) visit(stream string, number uint64, plain []byte) error {
	sum := newChecksum(fmt.Sprintf("%s-%d", stream, number))
	budget := searchBudget * (len(plain) + 1)
	last, bad := uint64(0), -1 // bad is the offset at which the current damaged range began, or -1
	for off := 0; off < len(plain); {
		m, size, hashed := parseRecord(plain[off:], sum)
		if size == 0 {
			if bad < 0 {
				bad = off
			}
			budget -= hashed
			if budget < 0 || len(plain)-off < minRecordBytes {
				break
			}
			off++
			continue
		}
		if bad >= 0 {
			v.damage(bad, off-bad)
			bad = -1
		}
		off += size
		seq := m.Seq &^ (erasedBit | tombstoneBit)
		switch {
		case m.Seq&erasedBit != 0:
			v.erased(seq, m.Time)
			last = max(last, seq)
		case m.Seq&tombstoneBit != 0:
			v.tombstone(seq, m.Time)
		case seq > last:
			last = seq
			// Pass a copy. Passing &m would move m to the heap, which would cost an allocation in every iteration, even
			// for each damaged byte.
			if err := v.message(new(m)); err != nil {
				return err
			}
		}
	}
	if bad >= 0 {
		v.damage(bad, len(plain)-bad)
	}
	return nil
}

// endsWithChecksum reports whether a block ends with the checksum that an index has recorded.
func endsWithChecksum(block, sum []byte) bool {
	return len(block) >= checksumBytes && bytes.Equal(block[len(block)-checksumBytes:], sum)
}
