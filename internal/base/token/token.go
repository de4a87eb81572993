// Package token makes parts of subjects that others cannot guess or that stand for a name,
// in letters and digits.
package token

// Hot path.

import (
	"crypto/sha256"
	"math/bits"
	"math/rand/v2"
)

// Token is one part of a made-up reply subject: a number, written in digits that
// are letters as well.
type Token uint64

const (
	digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	// Bytes is the length of a token in a subject.
	Bytes = 6
	// half is how many there are of half a token.
	half = 62 * 62 * 62
)

// values are those of the digits, plus one.
var values = func() (v [256]uint8) {
	for i, c := range []byte(digits) {
		v[c] = uint8(i + 1)
	}
	return v
}()

// New makes a token for a place in a table of a size, which is a power of
// two. The rest of it is random. It is never 0.
func New(place, size int) Token {
	of := uint64(half*half)>>bits.TrailingZeros64(uint64(size)) - 1
	random, _ := bits.Mul64(rand.Uint64(), of)
	return Token(uint64(place) + uint64(size)*(random+1))
}

// Place returns where the token belongs in a table of a size.
func (t Token) Place(size int) int { return int(t) & (size - 1) }

// Read reads a token; 0 stands for anything else.
func Read(b []byte) (t Token) {
	if len(b) != Bytes {
		return 0
	}
	for _, c := range b {
		v := values[c]
		if v == 0 {
			return 0
		}
		t = t*Token(len(digits)) + Token(v-1)
	}
	return t
}

// Append writes the token. Its halves are written side by side: each digit has to
// wait for the one behind it.
func (t Token) Append(dst []byte) []byte {
	const n = uint32(len(digits))
	a, b := uint32(t/half), uint32(t%half)
	return append(dst, digits[a/n/n%n], digits[a/n%n], digits[a%n], digits[b/n/n%n], digits[b/n%n], digits[b%n])
}

// ShortName returns the digest of a server's or cluster's name by which others know it
// in subjects: up to 32 letters and digits. [route.md 16] [G-25]
func ShortName(name string, length int) string {
	sum := sha256.Sum256([]byte(name))
	for i, c := range sum {
		sum[i] = digits[int(c)%len(digits)]
	}
	return string(sum[:length])
}
