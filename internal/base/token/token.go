// Package token makes alphanumeric subject tokens: random ones that others cannot guess, and digests of names.
package token

// This file is on the hot path of message handling.

import (
	"crypto/sha256"
	"math/bits"
	"math/rand/v2"
)

// Token is one token of a generated reply subject: a number, written in base 62.
type Token uint64

const (
	digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	// Len is the length of a token in a subject.
	Len = 6
	// halfTokenRange is the number of values that three digits, half of a token, can represent.
	halfTokenRange = 62 * 62 * 62
)

// digitValues maps each digit to its value plus one, so that 0 marks a byte that is not a digit.
var digitValues = func() (v [256]uint8) {
	for i, c := range []byte(digits) {
		v[c] = uint8(i + 1)
	}
	return v
}()

// New returns a random token that encodes an index, so that the caller can later find the token's entry in a table. The
// size argument is the size of that table, and must be a power of two. The index is kept in the token's low bits. The
// token is never 0.
func New(index, size int) Token {
	of := uint64(halfTokenRange*halfTokenRange)>>bits.TrailingZeros64(uint64(size)) - 1
	random, _ := bits.Mul64(rand.Uint64(), of)
	return Token(uint64(index) + uint64(size)*(random+1))
}

// TableIndex returns the token's index in a table of the given size.
func (t Token) TableIndex(size int) int { return int(t) & (size - 1) }

// Parse parses a token. It returns 0 for invalid input.
func Parse(b []byte) (t Token) {
	if len(b) != Len {
		return 0
	}
	for _, c := range b {
		v := digitValues[c]
		if v == 0 {
			return 0
		}
		t = t*Token(len(digits)) + Token(v-1)
	}
	return t
}

// Append appends the token's six digits to dst. The two halves are converted independently, so that the CPU can
// overlap their divisions; within a half, each digit depends on the division for the previous one.
func (t Token) Append(dst []byte) []byte {
	const n = uint32(len(digits))
	a, b := uint32(t/halfTokenRange), uint32(t%halfTokenRange)
	return append(dst, digits[a/n/n%n], digits[a/n%n], digits[a%n], digits[b/n/n%n], digits[b/n%n], digits[b%n])
}

// HashName returns the hash that identifies a server or cluster name in subjects. The hash consists of letters and
// digits and has the given length, which must be at most 32. [route.md 16] [G-25]
func HashName(name string, length int) string {
	sum := sha256.Sum256([]byte(name))
	for i, c := range sum {
		sum[i] = digits[int(c)%len(digits)]
	}
	return string(sum[:length])
}
