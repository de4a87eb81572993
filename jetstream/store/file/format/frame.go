package format

import (
	"encoding/binary"
	"hash/crc32"
)

// Hot path.

// Frame is one frame, little endian. A segment is a sequence of them without gaps.
//
//	0        4      5       6
//	+--------+------+-------+--------- ... ---------+----------+
//	| length | kind | flags | body                  | checksum |
//	+--------+------+-------+--------- ... ---------+----------+
//	  4        1      1       length-10               4
//
// length counts the whole frame. checksum is CRC-32C of everything before it, started from a value that
// depends on the segment and the offset, so that a frame is valid only where it was written: stale or
// misplaced sectors do not pass. A length of zero is space that has not been written. [J-64]
type Frame []byte

// Sizes in bytes: of a frame's header, of its checksum, of both, and of the largest frame.
const (
	FrameHead     = 6
	frameSum      = 4
	FrameOverhead = FrameHead + frameSum
	maxFrame      = 64 << 20
)

// Kind is what a frame is about.
type Kind byte

// The kinds of frames.
const (
	KindMessage   Kind = 1 + iota // one message
	KindRemove                    // removed sequences
	KindPurge                     // removal of all that match below a sequence
	KindSkip                      // sequences that hold nothing
	KindConsumer                  // changes of one consumer's state
	KindConsumers                 // forget all consumers: snapshots of all of them follow
	KindSnapshot                  // whole state of one consumer
	KindForget                    // one consumer is gone
	KindLost                      // sequences known to be damaged
	KindCommit                    // end of a batch
	KindVoid                      // in the place of an erased message
	KindErase                     // removal of a message that is going to be blanked
	kindEnd
)

// Flags of a frame.
const (
	flagTTL       = 1 << iota // message: has a TTL field
	flagS2                    // message: headers and payload are compressed
	flagEncrypted             // body is sealed, as far as its kind says
	FlagLiteral               // purge: wildcards in the subject have no meaning
	flagAll       = flagTTL | flagS2 | flagEncrypted | FlagLiteral
)

// Kind returns what the frame is about.
func (f Frame) Kind() Kind { return Kind(f[4]) }

// Flags returns the frame's flags.
func (f Frame) Flags() byte { return f[5] }

// Encrypted reports whether a part of the frame is encrypted.
func (f Frame) Encrypted() bool { return f[5]&flagEncrypted != 0 }

// Body returns what is between head and checksum.
func (f Frame) Body() []byte { return f[FrameHead : len(f)-frameSum] }

// FrameLen returns the length that the head of a frame states, 0 if it cannot be
// the head of one. b needs FrameHead bytes.
func FrameLen(b []byte) int {
	n := binary.LittleEndian.Uint32(b)
	if n < FrameOverhead || n > maxFrame || b[4] == 0 || b[4] >= byte(kindEnd) || b[5]&^flagAll != 0 {
		return 0
	}
	return int(n)
}

// hasNames reports whether frames of this kind name subjects or consumers: an encrypted segment
// encrypts them.
func (k Kind) hasNames() bool {
	switch k {
	case KindMessage, KindPurge, KindConsumer, KindSnapshot, KindForget:
		return true
	default:
		return false
	}
}

// clearBytes returns how much of a frame stays readable in an encrypted segment. It is
// authenticated with the rest.
func clearBytes(k Kind, flags byte) int {
	switch {
	case k != KindMessage:
		return FrameHead
	case flags&flagTTL != 0:
		return FrameHead + messageFixed + 8
	default:
		return FrameHead + messageFixed
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumAt returns the checksum of a frame (without its last four bytes) at an offset.
func sumAt(seed uint32, off int64, frame []byte) uint32 {
	return crc32.Update(seed^uint32(off)*0x9E3779B1, castagnoli, frame)
}
