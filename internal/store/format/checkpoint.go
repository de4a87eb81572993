package format

import (
	"bytes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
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

// CheckpointBufferBytes is how much of a checkpoint is written or read at once. A checkpoint lists all subjects, so a
// whole one may not fit into memory beside them. An encrypted body has a single tag, and is therefore held whole.
const CheckpointBufferBytes = 256 << 10

// CheckpointMagic is the magic number at the start of a checkpoint file.
var CheckpointMagic = [8]byte{'M', 'I', 'D', 'G', 'E', 'C', 'K', 'P'}

// ErrCheckpoint is the error for a checkpoint that fails verification or has inconsistent contents.
var ErrCheckpoint = errors.New("checkpoint is damaged")

// CheckpointWriter writes a checkpoint file.
type CheckpointWriter struct {
	file   io.WriterAt
	header []byte      // up to the body length
	aead   cipher.AEAD // nil if there is no cipher
	buf    []byte      // the bytes from off on; at first it has space for the header
	off    int64
	sum    uint32 // checksum of the body so far
	err    error  // of the first write that has failed
}

// NewCheckpointWriter begins a checkpoint in an empty file. bodyBytes should be no less than the size of the body.
func NewCheckpointWriter(file io.WriterAt, stream uint64, c Cipher, key []byte, bodyBytes int) (*CheckpointWriter, error) {
	a, hint, err := newFileKey(c, key, "checkpoint")
	if err != nil {
		return nil, err
	}
	h := append(make([]byte, 0, CheckpointHeaderBytes), CheckpointMagic[:]...)
	h = binary.LittleEndian.AppendUint16(h, version1)
	h = append(h, byte(c), 0)
	h = binary.LittleEndian.AppendUint64(h, stream)
	h = append(h, hint[:]...)
	if a == nil {
		bodyBytes = min(bodyBytes, CheckpointBufferBytes)
	}
	buf := make([]byte, CheckpointHeaderBytes, CheckpointOverhead+bodyBytes)
	return &CheckpointWriter{file: file, header: h, aead: a, buf: buf}, nil
}

// Append adds b to the body. Finish reports any error.
func (w *CheckpointWriter) Append(b []byte) {
	if w.aead != nil {
		w.buf = append(w.buf, b...)
		return
	}
	w.sum = crc32.Update(w.sum, castagnoli, b)
	for len(w.buf)+len(b) > CheckpointBufferBytes {
		n := CheckpointBufferBytes - len(w.buf)
		w.buf, b = append(w.buf, b[:n]...), b[n:]
		w.flush()
	}
	w.buf = append(w.buf, b...)
}

func (w *CheckpointWriter) flush() {
	w.writeAt(w.buf, w.off)
	w.off += int64(len(w.buf))
	w.buf = w.buf[:0]
}

func (w *CheckpointWriter) writeAt(b []byte, off int64) {
	if w.err == nil {
		_, w.err = w.file.WriteAt(b, off)
	}
}

// Finish writes the rest of the body, its checksum and the header. It returns the size of the file.
func (w *CheckpointWriter) Finish() (size int64, err error) {
	le := binary.LittleEndian
	if w.aead != nil {
		var n [nonceBytes]byte
		w.buf = w.aead.Seal(w.buf[:CheckpointHeaderBytes], nonceAt(&n, 0), w.buf[CheckpointHeaderBytes:], nil)
		w.sum = crc32.Checksum(w.buf[CheckpointHeaderBytes:], castagnoli)
	}
	h := le.AppendUint64(w.header, uint64(w.off+int64(len(w.buf))-CheckpointHeaderBytes))
	h = le.AppendUint32(h, crc32.Checksum(h, castagnoli))
	if w.off == 0 {
		copy(w.buf, h)
	} else {
		w.writeAt(h, 0)
	}
	w.buf = le.AppendUint32(w.buf, w.sum)
	w.flush()
	return w.off, w.err
}

// Checkpoint is a checkpoint file that has been verified.
type Checkpoint struct {
	Stream uint64 // ID of the stream
	Cipher Cipher
	Body   *io.SectionReader // decrypted; it may read from the file
}

// OpenCheckpoint verifies a checkpoint file of the given size.
func OpenCheckpoint(file io.ReaderAt, size int64, keys [][]byte) (Checkpoint, error) {
	le := binary.LittleEndian
	bodyBytes := size - CheckpointHeaderBytes - checksumBytes
	if bodyBytes < 0 || size > math.MaxInt {
		return Checkpoint{}, ErrCheckpoint
	}
	h := make([]byte, CheckpointHeaderBytes)
	if _, err := file.ReadAt(h, 0); err != nil {
		return Checkpoint{}, err
	}
	isIntact := [8]byte(h) == CheckpointMagic && le.Uint32(h[76:]) == crc32.Checksum(h[:76], castagnoli)
	if !isIntact || le.Uint64(h[68:]) != uint64(bodyBytes) {
		return Checkpoint{}, ErrCheckpoint
	}
	if v := le.Uint16(h[8:]); v != version1 {
		return Checkpoint{}, fmt.Errorf("%w: version %d", ErrCheckpoint, v)
	}
	c := Checkpoint{Stream: le.Uint64(h[12:]), Cipher: Cipher(h[10])}
	c.Body = io.NewSectionReader(file, CheckpointHeaderBytes, bodyBytes)
	bufferBytes := bodyBytes
	if c.Cipher == NoCipher {
		bufferBytes = min(bodyBytes, CheckpointBufferBytes)
	}
	buf := make([]byte, bufferBytes+checksumBytes)
	if err := verifyCheckpointBody(io.NewSectionReader(file, CheckpointHeaderBytes, size), bodyBytes, buf); err != nil {
		return Checkpoint{}, err
	}
	if bufferBytes < bodyBytes {
		return c, nil
	}
	body, err := decryptCheckpointBody(c.Cipher, keys, keyHint(h[20:68]), buf[:bodyBytes])
	c.Body = io.NewSectionReader(bytes.NewReader(body), 0, int64(len(body)))
	return c, err
}

// verifyCheckpointBody reads a body of n bytes and its checksum through buf. If both fit, buf holds them afterwards.
func verifyCheckpointBody(r io.Reader, n int64, buf []byte) error {
	var sum uint32
	for part := buf[:len(buf)-checksumBytes]; n > int64(len(part)); n -= int64(len(part)) {
		if _, err := io.ReadFull(r, part); err != nil {
			return err
		}
		sum = crc32.Update(sum, castagnoli, part)
	}
	if _, err := io.ReadFull(r, buf[:n+checksumBytes]); err != nil {
		return err
	}
	if binary.LittleEndian.Uint32(buf[n:]) != crc32.Update(sum, castagnoli, buf[:n]) {
		return ErrCheckpoint
	}
	return nil
}

// decryptCheckpointBody decrypts a body in place, if there is a cipher.
func decryptCheckpointBody(c Cipher, keys [][]byte, hint keyHint, body []byte) ([]byte, error) {
	a, err := openFileKey(c, keys, hint, "checkpoint")
	if err != nil || a == nil {
		return body, err
	}
	var n [nonceBytes]byte
	body, err = a.Open(body[:0], nonceAt(&n, 0), body, nil)
	if err != nil {
		return nil, ErrCheckpoint
	}
	return body, nil
}
