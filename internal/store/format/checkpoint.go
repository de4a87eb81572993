package format

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Layout of the checkpoint file, little endian. Each field is shown as offset, name and size in bytes.
//
//	 0 magic 8 "MIDGECKP" | 8 version 2 | 10 cipher 1 | 11 zero 1 | 12 stream 8 | 20 salt 16 | 36 check 32
//	68 body length 8 | 76 checksum 4
//	80 body, encrypted if there is a cipher | checksum 4

// CheckpointHeaderBytes is the size in bytes of the header before a checkpoint's body. CheckpointOverhead is the size
// of everything except the body.
const (
	CheckpointHeaderBytes = 80
	CheckpointOverhead    = CheckpointHeaderBytes + tagBytes + checksumBytes
)

// CheckpointMagic is the magic number at the start of a checkpoint file.
var CheckpointMagic = [8]byte{'M', 'I', 'D', 'G', 'E', 'C', 'K', 'P'}

// ErrCheckpoint is the error for a checkpoint that fails verification or has inconsistent contents.
var ErrCheckpoint = errors.New("checkpoint is damaged")

// SealCheckpoint turns b into a checkpoint file: it encrypts the body, b[CheckpointHeaderBytes:], if there is a cipher,
// and adds the header and checksum. It works in place because a checkpoint can be large (40 MB with a million
// subjects).
func SealCheckpoint(b []byte, stream uint64, c Cipher, key []byte) ([]byte, error) {
	a, hint, err := newFileKey(c, key, "checkpoint")
	if err != nil {
		return nil, err
	}
	if a != nil {
		var n [nonceBytes]byte
		b = a.Seal(b[:CheckpointHeaderBytes], nonceAt(&n, 0), b[CheckpointHeaderBytes:], nil)
	}
	body := b[CheckpointHeaderBytes:]
	h := append(b[:0], CheckpointMagic[:]...)
	h = binary.LittleEndian.AppendUint16(h, version1)
	h = append(h, byte(c), 0)
	h = binary.LittleEndian.AppendUint64(h, stream)
	h = append(h, hint[:]...)
	h = binary.LittleEndian.AppendUint64(h, uint64(len(body)))
	_ = binary.LittleEndian.AppendUint32(h, crc32.Checksum(h, castagnoli)) // the last field of the header
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(body, castagnoli)), nil
}

// IsHeaderOfCheckpoint reports whether b, which has at least CheckpointHeaderBytes, begins with the intact header of a
// checkpoint file of the given size.
func IsHeaderOfCheckpoint(b []byte, fileBytes int64) bool {
	le := binary.LittleEndian
	return [8]byte(b[:8]) == CheckpointMagic && le.Uint64(b[68:]) == uint64(fileBytes-CheckpointHeaderBytes-checksumBytes) &&
		le.Uint32(b[CheckpointHeaderBytes-4:]) == crc32.Checksum(b[:CheckpointHeaderBytes-4], castagnoli)
}

// OpenCheckpoint verifies and decrypts a file written by SealCheckpoint, and returns the stream's ID and the body.
func OpenCheckpoint(b []byte, keys [][]byte) (stream uint64, body []byte, err error) {
	if len(b) < CheckpointHeaderBytes+checksumBytes || !IsHeaderOfCheckpoint(b, int64(len(b))) {
		return 0, nil, ErrCheckpoint
	}
	if v := binary.LittleEndian.Uint16(b[8:]); v != version1 {
		return 0, nil, fmt.Errorf("%w: version %d", ErrCheckpoint, v)
	}
	stream = binary.LittleEndian.Uint64(b[12:])
	body = b[CheckpointHeaderBytes : len(b)-checksumBytes]
	if binary.LittleEndian.Uint32(b[len(b)-checksumBytes:]) != crc32.Checksum(body, castagnoli) {
		return 0, nil, ErrCheckpoint
	}
	a, err := openFileKey(CheckpointCipher(b), keys, keyHint(b[20:68]), "checkpoint")
	if err != nil {
		return 0, nil, err
	}
	if a != nil {
		var n [nonceBytes]byte
		body, err = a.Open(nil, nonceAt(&n, 0), body, nil)
		if err != nil {
			return 0, nil, ErrCheckpoint
		}
	}
	return stream, body, nil
}

// CheckpointCipher returns the cipher of a checkpoint file whose header has been verified.
func CheckpointCipher(b []byte) Cipher { return Cipher(b[10]) }
