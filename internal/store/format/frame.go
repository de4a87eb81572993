package format

import (
	"encoding/binary"
	"hash/crc32"
)

// This file is on the hot path of message handling.

// Frame is one encoded record of the log. A segment is a sequence of frames without gaps. Integers are little endian.
//
//	0        4      5       6
//	+--------+------+-------+--------- ... ---------+----------+
//	| length | kind | flags | body                  | checksum |
//	+--------+------+-------+--------- ... ---------+----------+
//	  4        1      1       length-10               4
//
// The length covers the whole frame. The checksum is the CRC-32C of everything before it. Its initial value depends
// on the segment and the offset, so a frame is valid only where it was written, and stale or misplaced sectors fail
// verification. A length of zero marks space that has not been written. [J-64]
type Frame []byte

// Sizes in bytes of a frame's header, its checksum, and the two together.
const (
	FrameHeaderBytes = 6
	checksumBytes    = 4
	FrameOverhead    = FrameHeaderBytes + checksumBytes
)

const (
	// MaxFrameBytes is the size of the largest frame of most kinds. It has space for the largest message.
	MaxFrameBytes = 64 << 20
	// MaxStateBytes is the size of the largest frame with a consumer's state, which grows with its pending messages.
	// That is the size of the largest segment, and has space for 200 million of them.
	MaxStateBytes = 1 << 30
)

// maxBytes returns the size of the largest frame of the kind.
func (k Kind) maxBytes() uint32 {
	if k == KindConsumer || k == KindSnapshot {
		return MaxStateBytes
	}
	return MaxFrameBytes
}

// Kind is the type of a frame.
type Kind byte

// The kinds of frames.
const (
	KindMessage        Kind = 1 + iota // one message
	KindRemove                         // removed sequences
	KindPurge                          // removal of the messages that match a filter and are below a given sequence
	KindSkip                           // sequences that were skipped without storing a message
	KindConsumer                       // changes of one consumer's state
	KindConsumers                      // start of a snapshot of all consumers; one KindSnapshot per consumer follows
	KindSnapshot                       // whole state of one consumer
	KindRemoveConsumer                 // removal of one consumer
	KindLost                           // sequences known to be damaged
	KindCommit                         // end of a batch
	KindVoid                           // filler that overwrites an erased message
	KindErase                          // removal of a message whose bytes are to be overwritten
	kindEnd                            // one more than the highest valid kind
)

// Flags of a frame.
const (
	flagTTL       = 1 << iota // message: has a TTL field
	flagS2                    // message: headers and payload are compressed
	flagEncrypted             // the body is encrypted, except for the prefix given by unencryptedBytes
	FlagLiteral               // in a purge frame: wildcard characters in the filter match only themselves
	knownFlags    = flagTTL | flagS2 | flagEncrypted | FlagLiteral
)

// Kind returns the type of the frame.
func (f Frame) Kind() Kind { return Kind(f[4]) }

// Flags returns the frame's flags.
func (f Frame) Flags() byte { return f[5] }

// Encrypted reports whether a part of the frame is encrypted.
func (f Frame) Encrypted() bool { return f[5]&flagEncrypted != 0 }

// Body returns the bytes between the frame's header and its checksum.
func (f Frame) Body() []byte { return f[FrameHeaderBytes : len(f)-checksumBytes] }

// FrameLen returns the length stated in the frame header at the start of b, or 0 if those bytes are not a valid frame
// header. b must have at least FrameHeaderBytes bytes.
func FrameLen(b []byte) int {
	n := binary.LittleEndian.Uint32(b)
	if n < FrameOverhead || n > Kind(b[4]).maxBytes() || b[4] == 0 || b[4] >= byte(kindEnd) || b[5]&^knownFlags != 0 {
		return 0
	}
	return int(n)
}

// needsEncryption reports whether frames of this kind contain subjects or consumer names. In an encrypted segment,
// frames of other kinds stay unencrypted.
func (k Kind) needsEncryption() bool {
	switch k {
	case KindMessage, KindPurge, KindConsumer, KindSnapshot, KindRemoveConsumer:
		return true
	default:
		return false
	}
}

// unencryptedBytes returns how many leading bytes of a frame stay unencrypted in an encrypted segment. These bytes are
// authenticated together with the encrypted part.
func unencryptedBytes(k Kind, flags byte) int {
	switch {
	case k != KindMessage:
		return FrameHeaderBytes
	case flags&flagTTL != 0:
		return FrameHeaderBytes + messageFixedBytes + 8
	default:
		return FrameHeaderBytes + messageFixedBytes
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frameChecksum returns the checksum of a frame that is stored at offset off. The frame argument excludes the four
// checksum bytes.
func frameChecksum(seed uint32, off int64, frame []byte) uint32 {
	return crc32.Update(seed^uint32(off)*0x9E3779B1, castagnoli, frame)
}
