package store

import "encoding/binary"

// Varints decodes values written by binary.AppendUvarint and similar functions from the front of Rest. If the input
// runs out, Bad is set and stays set, and all further reads return zero, so the caller needs to check Bad only once,
// at the end.
type Varints struct {
	Rest []byte // the input that has not been read yet
	Bad  bool   // a read has failed: the input was too short or malformed
}

// Uint reads a uvarint.
func (v *Varints) Uint() uint64 {
	x, n := binary.Uvarint(v.Rest)
	v.advance(n)
	return x
}

// Int reads a varint.
func (v *Varints) Int() int64 {
	x, n := binary.Varint(v.Rest)
	v.advance(n)
	return x
}

// advance consumes the n bytes of a decoded varint. An n <= 0 means that the varint was malformed.
func (v *Varints) advance(n int) {
	if n <= 0 {
		v.fail()
		return
	}
	v.Rest = v.Rest[n:]
}

func (v *Varints) fail() { v.Rest, v.Bad = nil, true }

// Count reads the length of a list whose items take at least minItemBytes each. It fails if that many items cannot fit
// into Rest, so that a malicious length causes no allocation.
func (v *Varints) Count(minItemBytes int) int {
	x := v.Uint()
	if x > uint64(len(v.Rest)/minItemBytes) {
		v.fail()
		return 0
	}
	return int(x)
}

// Bytes returns the next n bytes without copying them.
func (v *Varints) Bytes(n int) []byte {
	if n > len(v.Rest) {
		v.fail()
		return nil
	}
	b := v.Rest[:n]
	v.Rest = v.Rest[n:]
	return b
}

// Byte reads one byte.
func (v *Varints) Byte() byte {
	if b := v.Bytes(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

// AppendText appends a text after its length.
func AppendText[S string | []byte](b []byte, text S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// Text reads what AppendText has written.
func (v *Varints) Text() string { return string(v.Bytes(v.Count(1))) }

// AppendSpan appends a span.
func AppendSpan(b []byte, s SeqSpan) []byte {
	u := binary.AppendUvarint
	return u(u(u(b, s.First), s.Last-s.First), s.members)
}

// Span reads what AppendSpan has written.
func (v *Varints) Span() SeqSpan {
	first := v.Uint()
	return SeqSpan{First: first, Last: first + v.Uint(), members: v.Uint()}
}
