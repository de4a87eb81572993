package format

import (
	"encoding/binary"
	"math"

	"github.com/midge-nats/midge/jetstream/store"
)

// ErasedMessage is the information that is kept about an erased message. It lets recovery repeat the removal after
// loading an older checkpoint. A Void is written twice. First it goes to the log, as the erase frame that removes the
// message. Then it overwrites the message itself, padded with zeros to the message's size. A crash may tear the second
// write, but the first is on disk by then.
//
//	0     8         16
//	+-----+---------+------+- - -
//	| seq | account | hash | 0
//	+-----+---------+------+- - -
//	  8     8         8
type ErasedMessage struct {
	Seq     uint64
	Account uint64 // accounted size: the bytes that the message counted toward the stream's size
	Hash    uint64 // hash of the message's subject
}

// VoidBodyBytes is the size of the body of an erase frame.
const VoidBodyBytes = 3 * 8

// AppendErasedMessage appends the body of an erase frame.
func AppendErasedMessage(b []byte, v *ErasedMessage) []byte {
	b = binary.LittleEndian.AppendUint64(b, v.Seq)
	b = binary.LittleEndian.AppendUint64(b, v.Account)
	return binary.LittleEndian.AppendUint64(b, v.Hash)
}

// ParseErasedMessage decodes the body of an erase frame, or of the void frame that has overwritten an erased message.
func ParseErasedMessage(b []byte) (v ErasedMessage, ok bool) {
	if len(b) < VoidBodyBytes {
		return v, false
	}
	return ErasedMessage{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])}, true
}

// ErasurePlaceholderFrame returns the frame of n bytes that overwrites an erased message at offset off.
func (c *Codec) ErasurePlaceholderFrame(n int, off int64, v *ErasedMessage) []byte {
	blank := make([]byte, n-checksumBytes, n)
	binary.LittleEndian.PutUint32(blank, uint32(n))
	blank[4] = byte(KindVoid)
	AppendErasedMessage(blank[:FrameHeaderBytes], v)
	return binary.LittleEndian.AppendUint32(blank, frameChecksum(c.seed, off, blank))
}

// Commit is the body of the commit frame, which ends a batch. A batch without a commit frame has no effect.
//
//	0       4         12     20      28
//	+-------+---------+------+-------+------+
//	| start | applied | next | floor | time |
//	+-------+---------+------+-------+------+
//	  4       8         8      8       8
type Commit struct {
	Start   uint32 // offset of the batch's first frame
	Applied uint64 // index of the last Raft entry in the batch
	Next    uint64 // sequence that the next message will get
	Floor   uint64 // the stream's first sequence: there is no message below it
	Time    int64  // timestamp of the last message, in Unix nanoseconds
}

const commitBodyBytes = 4 + 4*8

// CommitSize is the size of a commit frame in bytes.
const CommitSize = FrameOverhead + commitBodyBytes

// AppendCommit appends the body of a commit frame.
func AppendCommit(b []byte, c *Commit) []byte {
	b = binary.LittleEndian.AppendUint32(b, c.Start)
	b = binary.LittleEndian.AppendUint64(b, c.Applied)
	b = binary.LittleEndian.AppendUint64(b, c.Next)
	b = binary.LittleEndian.AppendUint64(b, c.Floor)
	return binary.LittleEndian.AppendUint64(b, uint64(c.Time))
}

// ParseCommit reads the body of a commit frame.
func ParseCommit(b []byte) (c Commit, ok bool) {
	if len(b) != commitBodyBytes {
		return c, false
	}
	return Commit{
		Start:   binary.LittleEndian.Uint32(b),
		Applied: binary.LittleEndian.Uint64(b[4:]),
		Next:    binary.LittleEndian.Uint64(b[12:]),
		Floor:   binary.LittleEndian.Uint64(b[20:]),
		Time:    int64(binary.LittleEndian.Uint64(b[28:])),
	}, true
}

// AppendPurge appends the body of a purge frame, which removes the messages that match filter and have a sequence
// lower than belowSeq.
func AppendPurge(b []byte, belowSeq uint64, filter []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(b, belowSeq), filter...)
}

// ParsePurge reads the body of a purge frame.
func ParsePurge(b []byte) (below uint64, filter string, ok bool) {
	if len(b) < 9 {
		return 0, "", false
	}
	return binary.LittleEndian.Uint64(b), string(b[8:]), true
}

// AppendConsumerName appends a consumer's name, preceded by its length in one byte. Every frame about a single consumer
// begins this way.
func AppendConsumerName(b []byte, name string) []byte {
	return append(append(b, byte(len(name))), name...)
}

// CutConsumerName splits a consumer name written by AppendConsumerName off the front of a frame body.
func CutConsumerName(b []byte) (name string, rest []byte, ok bool) {
	if len(b) < 1 || len(b) < 1+int(b[0]) || b[0] == 0 {
		return "", nil, false
	}
	n := 1 + int(b[0])
	return string(b[1:n]), b[n:], true
}

// AppendRanges encodes sorted sequences as ranges of consecutive sequences. Each range is two uvarints: its distance
// from the end of the previous range, and its length minus one.
func AppendRanges(b []byte, seqs []uint64) []byte {
	prev := uint64(0)
	for i := 0; i < len(seqs); {
		j := i + 1
		for j < len(seqs) && seqs[j] == seqs[j-1]+1 {
			j++
		}
		b = binary.AppendUvarint(b, seqs[i]-prev)
		b = binary.AppendUvarint(b, uint64(j-i-1))
		prev = seqs[j-1]
		i = j
	}
	return b
}

// EachRange calls yield for each range that AppendRanges has encoded in b, until yield returns false. The result is
// false if b is malformed.
func EachRange(b []byte, yield func(first, last uint64) bool) (ok bool) {
	prev := uint64(0)
	for v := (store.Varints{Rest: b}); len(v.Rest) > 0; {
		gap, run := v.Uint(), v.Uint()
		if v.Bad || gap > math.MaxUint64-prev || run > math.MaxUint64-prev-gap {
			return false
		}
		first := prev + gap
		prev = first + run
		if !yield(first, prev) {
			return true
		}
	}
	return true
}
