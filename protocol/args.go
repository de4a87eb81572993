package protocol

// This file is on the hot path of message handling.

import (
	"encoding/binary"
	"math/bits"
)

// maxDigits is the maximum number of digits in a size or count. Nine digits fit in an int on every platform. [P-3]
const maxDigits = 9

// isBlank reports whether c is a space or a tab, which separate a verb from its arguments.
func isBlank(c byte) bool { return c == ' ' || c == '\t' }

// isSeparator reports whether c ends an argument. A CR in the middle of a control line counts as a separator too, so
// a subject or sid never contains a CR that could corrupt the lines it is later written to. [client.md 1]
func isSeparator(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// spaceOrControlMask tests the eight bytes of w at once for values below 0x21, a range that includes all separators. It
// returns 0 if there is no such byte. Otherwise the lowest set bit of the result is in the first such byte. This works
// because subtracting 0x21 from such a byte sets its top bit; bytes whose top bit was already set are masked out.
func spaceOrControlMask(w uint64) uint64 {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	return (w - 0x21*ones) &^ w & tops
}

// tokenEnd returns the index of the first separator in b at or after i, or len(b) if there is none. It scans for any
// byte below 0x21, which is fast, and continues past those that are not separators, because a subject may contain
// control characters.
func tokenEnd(b []byte, i int) int {
	for {
		for i+8 <= len(b) {
			hit := spaceOrControlMask(binary.LittleEndian.Uint64(b[i:]))
			if hit == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(hit) >> 3
			if b[i] == ' ' {
				return i
			}
			break
		}
		for i < len(b) && b[i] > ' ' {
			i++
		}
		if i >= len(b) {
			return len(b)
		}
		if isSeparator(b[i]) {
			return i
		}
		i++
	}
}

// nextToken returns the first argument in b and the bytes that follow it. Both results are nil if b has no argument.
func nextToken(b []byte) (token, rest []byte) {
	i := 0
	for i < len(b) && isSeparator(b[i]) {
		i++
	}
	if i == len(b) {
		return nil, nil
	}
	e := tokenEnd(b, i)
	return b[i:e:e], b[e:]
}

// lastToken returns the last argument in b and what comes before it.
func lastToken(b []byte) (token, before []byte) {
	e := len(b)
	for e > 0 && isSeparator(b[e-1]) {
		e--
	}
	if e == 0 {
		return nil, nil
	}
	i := e
	for i > 0 && !isSeparator(b[i-1]) {
		i--
	}
	return b[i:e:e], b[:i]
}

// splitArgs splits b into arguments, stores them in dst, and returns their number. If there are more arguments than dst
// can hold, it returns len(dst)+1.
func splitArgs(b []byte, dst [][]byte) int {
	for n := 0; ; n++ {
		var token []byte
		token, b = nextToken(b)
		if token == nil {
			return n
		}
		if n == len(dst) {
			return n + 1
		}
		dst[n] = token
	}
}

// parseNumber parses one to nine decimal digits. It returns -1 for any other input. [P-3]
func parseNumber(text []byte) int {
	if len(text) == 0 || len(text) > maxDigits {
		return -1
	}
	n := 0
	for _, c := range text {
		d := c - '0'
		if d > 9 {
			return -1
		}
		n = n*10 + int(d)
	}
	return n
}

// trimSeparators removes leading and trailing separators from b.
func trimSeparators(b []byte) []byte {
	for len(b) > 0 && isSeparator(b[0]) {
		b = b[1:]
	}
	for len(b) > 0 && isSeparator(b[len(b)-1]) {
		b = b[:len(b)-1]
	}
	return b
}

// trimQuotes removes one pair of enclosing single quotes from b, if present.
func trimQuotes(b []byte) []byte {
	if len(b) >= 2 && b[0] == '\'' && b[len(b)-1] == '\'' {
		return b[1 : len(b)-1]
	}
	return b
}
