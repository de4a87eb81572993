package meter

// This file has the hash table of Requests. Each request and response passes it twice, so it does less than a map: a
// key has only one bucket, and an answered request stays there until its slot is needed. That way, further parts of a
// response are still known as such.

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

const bucketSize = 8

type bucket struct {
	tags     uint64 // the highest byte of each key, so that one comparison searches all
	open     uint8  // a bit for each slot whose request has had no response
	turn     uint8  // the slots are reused in turn
	keys     [bucketSize]uint64
	requests [bucketSize]request
}

var seed1, seed2 = rand.Uint64(), rand.Uint64()

// keyOf returns a hash of reply, whose lowest bit is d. It is never 0. Package maphash takes twice as long.
func keyOf(reply []byte, d Direction) uint64 {
	const goldenRatio = 0x9e3779b97f4a7c15
	n := uint64(len(reply))
	if len(reply) < 16 {
		var padded [16]byte
		copy(padded[:], reply)
		reply = padded[:]
	}
	head, tail := (*[16]byte)(reply), (*[16]byte)(reply[len(reply)-16:])
	h := mix(word(head[:])^seed1, word(head[8:])^seed2) + n
	for i := 16; i < len(reply)-16; i += 8 {
		h = mix(h^word(reply[i:]), goldenRatio)
	}
	h = mix(word(tail[:])^h, word(tail[8:])^seed1)
	return mix(h, goldenRatio)&^1 | 2 | uint64(d)
}

func word(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

func bucketOf(buckets []bucket, key uint64) *bucket { return &buckets[key>>2&uint64(len(buckets)-1)] }

// find returns the slot of key, or -1.
func (b *bucket) find(key uint64) int {
	const ones = 0x0101010101010101
	x := b.tags ^ key>>56*ones
	for zeros := (x - ones) &^ x & (ones << 7); zeros != 0; zeros &= zeros - 1 {
		if i := bits.TrailingZeros64(zeros) >> 3 & 7; b.keys[i] == key {
			return i
		}
	}
	return -1
}

func (b *bucket) isOpen(i int) bool { return b.open>>(i&7)&1 != 0 }

func (b *bucket) isFull() bool { return b.open == 1<<bucketSize-1 }

// advance returns the slot whose turn it is.
func (b *bucket) advance() int {
	b.turn++
	return int(b.turn % bucketSize)
}

// nextSlot returns the next slot without an open request. The bucket must not be full.
func (b *bucket) nextSlot() int {
	for {
		if i := b.advance(); !b.isOpen(i) {
			return i
		}
	}
}

func (b *bucket) put(i int, key uint64, q request) {
	i &= 7
	b.tags = b.tags&^(0xff<<(8*i)) | key>>56<<(8*i)
	b.open |= 1 << i
	b.keys[i], b.requests[i] = key, q
}

// settle takes n of the requests in a slot as answered.
func (b *bucket) settle(i, n int) {
	q := &b.requests[i&7]
	if q.count > uint32(n) {
		q.count -= uint32(n)
		return
	}
	b.open &^= 1 << (i & 7)
	q.flow = nil
}

func (b *bucket) free(i int) {
	b.open &^= 1 << i
	b.keys[i], b.requests[i] = 0, request{}
}
