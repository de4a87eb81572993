package natsstore

import "slices"

// seqSet is a set of sequences. It is divided into chunks that each cover 65536 consecutive sequences. A chunk is
// stored as a sorted list or as a bitmap, whichever is smaller.
type seqSet struct {
	chunks map[uint64]*seqChunk
	bytes  int // approximate memory use
}

// seqChunk holds the low 16 bits of each sequence in one chunk of a seqSet, in either list or bits.
type seqChunk struct {
	list []uint16
	bits *[1 << 16 / 64]uint64
}

// maxListLen is the maximum length of a chunk's sorted list. Beyond this length a bitmap takes less memory.
const maxListLen = 4096

// chunkBytes is the memory that an empty chunk takes, including its map entry.
const chunkBytes = 96

func (s *seqSet) add(seq uint64) {
	if s.chunks == nil {
		s.chunks = make(map[uint64]*seqChunk)
	}
	c := s.chunks[seq>>16]
	if c == nil {
		c = new(seqChunk)
		s.chunks[seq>>16] = c
		s.bytes += chunkBytes
	}
	low := uint16(seq)
	if c.bits == nil {
		i, ok := slices.BinarySearch(c.list, low)
		if ok {
			return
		}
		if len(c.list) < maxListLen {
			c.list = slices.Insert(c.list, i, low)
			s.bytes += 2
			return
		}
		c.bits = new([1 << 16 / 64]uint64)
		for _, l := range c.list {
			c.bits[l/64] |= 1 << (l % 64)
		}
		c.list = nil
	}
	c.bits[low/64] |= 1 << (low % 64)
}

func (s *seqSet) has(seq uint64) bool {
	c := s.chunks[seq>>16]
	if c == nil {
		return false
	}
	low := uint16(seq)
	if c.bits != nil {
		return c.bits[low/64]&(1<<(low%64)) != 0
	}
	_, ok := slices.BinarySearch(c.list, low)
	return ok
}
