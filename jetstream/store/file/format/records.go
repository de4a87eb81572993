package format

import (
	"encoding/binary"
	"math"

	"github.com/midge-nats/midge/jetstream/store"
)

// Void is what is left of an erased message: enough to remove it again when recovering from a checkpoint
// that predates the removal. It is written twice: first to the log, as the erase frame that removes the
// message, and then over the message, padded with zeros to its size. A crash may tear the second write; the
// first is on disk by then.
//
//	0     8         16
//	+-----+---------+------+- - -
//	| seq | account | hash | 0
//	+-----+---------+------+- - -
//	  8     8         8
type Void struct {
	Seq     uint64
	Account uint64 // bytes it counted for
	Hash    uint64 // of its subject
}

// VoidBody is the size of the body of an erase frame.
const VoidBody = 3 * 8

// AppendVoid appends the body of an erase frame.
func AppendVoid(b []byte, v *Void) []byte {
	b = binary.LittleEndian.AppendUint64(b, v.Seq)
	b = binary.LittleEndian.AppendUint64(b, v.Account)
	return binary.LittleEndian.AppendUint64(b, v.Hash)
}

// ParseVoid reads the body of an erase frame, or of what is in the place of the message.
func ParseVoid(b []byte) (v Void, ok bool) {
	if len(b) < VoidBody {
		return v, false
	}
	return Void{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])}, true
}

// VoidFrame makes the frame of n bytes that takes the place of an erased message.
func (c *Codec) VoidFrame(n int, off int64, v *Void) []byte {
	blank := make([]byte, n-frameSum, n)
	binary.LittleEndian.PutUint32(blank, uint32(n))
	blank[4] = byte(KindVoid)
	AppendVoid(blank[:FrameHead], v)
	return binary.LittleEndian.AppendUint32(blank, sumAt(c.seed, off, blank))
}

// Commit is the last frame of a batch. A batch takes effect only if it has one.
//
//	0       4         12     20      28
//	+-------+---------+------+-------+------+
//	| start | applied | next | floor | time |
//	+-------+---------+------+-------+------+
//	  4       8         8      8       8
type Commit struct {
	Start   uint32 // offset of the batch's first frame
	Applied uint64 // index of the last log entry in the batch
	Next    uint64 // sequence that the next message will get
	Floor   uint64 // every sequence below holds nothing any more
	Time    int64  // of the last message, Unix nanoseconds
}

const commitBody = 4 + 4*8

// CommitSize is the size of a commit frame in bytes.
const CommitSize = FrameOverhead + commitBody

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
	if len(b) != commitBody {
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

// AppendPurge appends the body of a purge frame: a sequence, below which messages are removed,
// and the subject that they match.
func AppendPurge(b []byte, below uint64, filter []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(b, below), filter...)
}

// ParsePurge reads the body of a purge frame.
func ParsePurge(b []byte) (below uint64, filter string, ok bool) {
	if len(b) < 9 {
		return 0, "", false
	}
	return binary.LittleEndian.Uint64(b), string(b[8:]), true
}

// AppendName appends the name of a consumer, with which the frames about it begin: its length
// in one byte, and the name.
func AppendName(b []byte, name string) []byte {
	return append(append(b, byte(len(name))), name...)
}

// CutName splits a name off the front of a body.
func CutName(b []byte) (name string, rest []byte, ok bool) {
	if len(b) < 1 || len(b) < 1+int(b[0]) || b[0] == 0 {
		return "", nil, false
	}
	n := 1 + int(b[0])
	return string(b[1:n]), b[n:], true
}

// AppendRanges encodes sorted sequences as runs: distance to the end of the run
// before, and length less one, both uvarint.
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

// EachRange decodes what AppendRanges wrote, until yield returns false; ok is false
// if it is malformed.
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
