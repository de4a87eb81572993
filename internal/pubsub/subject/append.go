package subject

// This file is on the hot path of message handling.

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"unicode/utf8"
)

// The parameters of 32-bit FNV-1a, the hash of the partition function. The hash must not change, because clients
// compute partitions too.
const (
	fnvOffset = 2166136261
	fnvPrime  = 16777619
)

// Append rewrites subject, which must match the source pattern, and appends the result to dst. It allocates only if
// dst has to grow. subject must not overlap the spare capacity of dst.
func (t *Transform) Append(dst, subject []byte) []byte {
	for i := range t.steps {
		if i > 0 {
			dst = append(dst, Separator)
		}
		dst = t.steps[i].appendOutput(dst, subject)
	}
	if t.fullWildcardIndex >= 0 {
		if len(t.steps) > 0 {
			dst = append(dst, Separator)
		}
		dst = append(dst, subject[tokenStart(subject, t.fullWildcardIndex):]...)
	}
	return dst
}

// appendOutput applies the step to subject and appends the resulting tokens to dst.
func (s *transformStep) appendOutput(dst, subject []byte) []byte {
	switch s.function {
	case literal:
		return append(dst, s.text...)
	case partition:
		return strconv.AppendUint(dst, uint64(s.partition(subject)), 10)
	case random:
		if s.number == 0 {
			return append(dst, '0')
		}
		return strconv.AppendInt(dst, int64(rand.IntN(s.number)), 10)
	}
	start := tokenStart(subject, s.tokenIndex)
	token := subject[start:tokenEnd(subject, start)]
	n, size := s.number, len(token)
	switch s.function {
	case split:
		return appendSplit(dst, token, s.text)
	case splitFromLeft:
		return appendSplitAt(dst, token, n)
	case splitFromRight:
		return appendSplitAt(dst, token, size-n)
	case sliceFromLeft:
		return appendTokenChunks(dst, token, n, n)
	case sliceFromRight:
		if n > 0 && size%n != 0 {
			return appendTokenChunks(dst, token, size%n, n)
		}
		return appendTokenChunks(dst, token, n, n)
	case left:
		if n > 0 && n < size {
			token = token[:n]
		}
	case right:
		if n > 0 && n < size {
			token = token[size-n:]
		}
	}
	return append(dst, token...)
}

// partition returns the bucket of subject, which is less than s.number. It hashes the concatenation of the tokens at
// the positions in s.keys, or the whole subject if s.keys is empty.
func (s *transformStep) partition(subject []byte) uint32 {
	if s.number == 0 {
		return 0
	}
	hash := uint32(fnvOffset)
	if len(s.keys) == 0 {
		hash = fnv(hash, subject)
	}
	for _, key := range s.keys {
		start := tokenStart(subject, key)
		hash = fnv(hash, subject[start:tokenEnd(subject, start)])
	}
	return hash % uint32(s.number)
}

func fnv(hash uint32, b []byte) uint32 {
	for _, c := range b {
		hash = (hash ^ uint32(c)) * fnvPrime
	}
	return hash
}

// appendSplit splits token at each delimiter and appends the non-empty parts to dst as separate tokens. An empty
// delimiter splits after each character. If all parts are empty, nothing is appended, so the resulting subject has an
// empty token and matches no subscription.
func appendSplit(dst, token, delimiter []byte) []byte {
	start := len(dst)
	for len(token) > 0 {
		part, skip := bytes.Index(token, delimiter), len(delimiter)
		if skip == 0 {
			_, part = utf8.DecodeRune(token)
		}
		if part < 0 {
			part, skip = len(token), 0
		}
		if part > 0 {
			if len(dst) > start {
				dst = append(dst, Separator)
			}
			dst = append(dst, token[:part]...)
		}
		token = token[part+skip:]
	}
	return dst
}

// appendSplitAt splits token at byte offset n and appends the two parts to dst as separate tokens. If either part would
// be empty, it appends token unchanged.
func appendSplitAt(dst, token []byte, n int) []byte {
	if n <= 0 || n >= len(token) {
		return append(dst, token...)
	}
	dst = append(dst, token[:n]...)
	dst = append(dst, Separator)
	return append(dst, token[n:]...)
}

// appendTokenChunks cuts token into pieces and appends them to dst as separate tokens. The first piece has firstSize
// bytes, and the following pieces have size bytes. The last piece may be shorter.
func appendTokenChunks(dst, token []byte, firstSize, size int) []byte {
	if size <= 0 || size >= len(token) {
		return append(dst, token...)
	}
	for piece := firstSize; len(token) > piece; piece = size {
		dst = append(dst, token[:piece]...)
		dst = append(dst, Separator)
		token = token[piece:]
	}
	return append(dst, token...)
}

// tokenStart returns the byte offset of the n-th token of s, counting from 0, or len(s) if there is no such token.
func tokenStart(s []byte, n int) int {
	start := 0
	for ; n > 0; n-- {
		next := bytes.IndexByte(s[start:], Separator)
		if next < 0 {
			return len(s)
		}
		start += next + 1
	}
	return start
}
