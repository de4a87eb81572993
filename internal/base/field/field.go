// Package field encodes lists of tagged fields. A text is its length as a uvarint, followed by its bytes. A field is a
// tag byte, followed by its value as a text, so a reader can skip the fields that it does not know.
package field

import "encoding/binary"

// AppendText appends a text.
func AppendText[S ~string | ~[]byte](dst []byte, text S) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// CutText removes a text from the front of b. It returns false if b does not begin with one.
func CutText(b []byte) (text, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n : n+int(size)], b[n+int(size):], true
}

// AppendNumber appends a field whose value is a uvarint, unless n is 0.
func AppendNumber(dst []byte, tag byte, n uint64) []byte {
	if n == 0 {
		return dst
	}
	return AppendText(append(dst, tag), binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64), n))
}

// DecodeNumber returns the number in a field's value, or 0 if that is not a uvarint.
func DecodeNumber(value []byte) uint64 {
	n, _ := binary.Uvarint(value)
	return n
}
