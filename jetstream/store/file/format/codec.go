package format

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
)

// Hot path.

// ErrFrame is the error for a frame that does not verify.
var ErrFrame = errors.New("frame does not verify")

// Codec writes and reads the frames of one segment. Offsets are those in the segment's file. The zero Codec
// is for unencrypted frames outside a segment.
type Codec struct {
	seed uint32      // of the checksums
	aead cipher.AEAD // nil: in the clear
}

// Begin appends the head of a frame. The caller appends the body, and then calls End.
func (c *Codec) Begin(b []byte, k Kind, flags byte) []byte {
	if c.aead != nil && k.hasNames() {
		flags |= flagEncrypted
	}
	return append(b, 0, 0, 0, 0, byte(k), flags)
}

// End completes the frame b[start:], which is going to be at an offset: it encrypts the body
// in place, and fills in length and checksum.
func (c *Codec) End(b []byte, start int, off int64) []byte {
	if flags := b[start+5]; flags&flagEncrypted != 0 {
		area := start + clearBytes(Kind(b[start+4]), flags)
		b = append(b, make([]byte, tagBytes)...)
		plain := b[area : len(b)-tagBytes]
		var nonce [nonceBytes]byte
		c.aead.Seal(plain[:0], nonceAt(&nonce, uint64(off)), plain, b[start+4:area])
	}
	binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start+frameSum))
	return binary.LittleEndian.AppendUint32(b, sumAt(c.seed, off, b[start:]))
}

// Append appends a whole frame, nil if the body is too short for its kind.
func (c *Codec) Append(b []byte, off int64, k Kind, flags byte, body []byte) []byte {
	if FrameHead+len(body) < clearBytes(k, flags) {
		return nil
	}
	return c.End(append(c.Begin(b, k, flags), body...), len(b), off)
}

// Check returns the valid frame at the front of b, which is from an offset, or nil.
func (c *Codec) Check(b []byte, off int64) Frame {
	if len(b) < FrameOverhead {
		return nil
	}
	n := FrameLen(b)
	if n == 0 || n > len(b) {
		return nil
	}
	f := b[:n]
	if binary.LittleEndian.Uint32(f[n-frameSum:]) != sumAt(c.seed, off, f[:n-frameSum]) {
		return nil
	}
	return f
}

// Open returns the plaintext body of a frame other than a message. It decrypts in place.
func (c *Codec) Open(f Frame, off int64) ([]byte, bool) {
	b, err := c.open(f, FrameHead, off)
	return b, err == nil
}

// open returns the plaintext of a frame from area on; the bytes before area are not encrypted.
func (c *Codec) open(f Frame, area int, off int64) ([]byte, error) {
	b := f[area : len(f)-frameSum]
	if f[5]&flagEncrypted == 0 {
		return b, nil
	}
	if c.aead == nil {
		return nil, store.ErrKey
	}
	var nonce [nonceBytes]byte
	plain, err := c.aead.Open(b[:0], nonceAt(&nonce, uint64(off)), b, f[4:area])
	if err != nil {
		return nil, ErrFrame
	}
	return plain, nil
}
