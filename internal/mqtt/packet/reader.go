package packet

// This file is on the hot path of message handling.

import (
	"bytes"
	"unicode/utf8"
)

// reader reads the fields of a packet. After the first error, all reads return zero values.
type reader struct {
	rest []byte
	err  *Error
}

// require records an error unless ok is true.
func (r *reader) require(ok bool, code Code, text string) {
	if !ok && r.err == nil {
		r.rest, r.err = nil, NewError(code, text)
	}
}

func (r *reader) readBytes(n int) (b []byte) {
	r.require(n <= len(r.rest), MalformedPacket, "a field is longer than its packet")
	if r.err == nil {
		b, r.rest = r.rest[:n:n], r.rest[n:]
	}
	return b
}

// readInt reads a big-endian integer of size bytes.
func (r *reader) readInt(size int) (n uint32) {
	for _, c := range r.readBytes(size) {
		n = n<<8 | uint32(c)
	}
	return n
}

func (r *reader) readVarint() (n uint32) {
	for i := range 4 {
		c := r.readInt(1)
		n |= c & 0x7f << (7 * i)
		if c < 0x80 {
			r.require(c != 0 || i == 0, MalformedPacket, "a variable byte integer is longer than necessary")
			return n
		}
	}
	r.require(false, MalformedPacket, "a variable byte integer has more than four bytes")
	return 0
}

// readBinary reads bytes that are preceded by their length. An empty field is not nil.
func (r *reader) readBinary() []byte { return r.readBytes(int(r.readInt(2))) }

func (r *reader) readString() []byte {
	b := r.readBinary()
	r.require(ValidString(b), MalformedPacket, "a string has NUL or invalid UTF-8")
	return b
}

func (r *reader) readPacketID() uint16 {
	id := r.readInt(2)
	r.require(id != 0, ProtocolError, "the packet identifier is 0")
	return uint16(id)
}

// finish returns the first error, or an error if bytes are left.
func (r *reader) finish() *Error {
	r.require(len(r.rest) == 0, MalformedPacket, "the packet is longer than its fields")
	return r.err
}

// MaxFieldLen is the maximum length in bytes of a string or of binary data.
const MaxFieldLen = 65535

// ValidString reports whether b may be sent as an MQTT string.
func ValidString(b []byte) bool {
	return len(b) <= MaxFieldLen && bytes.IndexByte(b, 0) < 0 && utf8.Valid(b)
}
