package msgid

// A file is a series of frames. Each has the layout of a metadata file, with the cipher in place of the generation. Its
// data is a batch of ids, sealed with that cipher. Each id is encoded relative to the one before it in the batch:
//
//	length of the common prefix | the rest of the id, after its length | difference in sequence | difference in time
//
// Since format 10, an id may come after the trace id of its message:
//
//	1 more than the length of the previous id | 16 bytes

import (
	"encoding/binary"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// extent describes the ids of a batch or a file.
type extent struct {
	minSeq, maxSeq uint64 // 0 if there are no ids
	latest         int64  // the latest time
}

func (x *extent) include(other extent) {
	if x.minSeq == 0 || other.minSeq < x.minSeq {
		x.minSeq = other.minSeq
	}
	x.maxSeq, x.latest = max(x.maxSeq, other.maxSeq), max(x.latest, other.latest)
}

// batch encodes ids.
type batch struct {
	extent
	data  []byte
	frame []byte // reusable memory for the frame of data

	// The previous id.
	id  []byte
	seq uint64
	at  int64
}

func (b *batch) add(id []byte, seq uint64, at int64, traceID trace.TraceID) {
	if traceID != (trace.TraceID{}) {
		b.data = append(binary.AppendUvarint(b.data, uint64(len(b.id)+1)), traceID[:]...)
	}
	n := countShared(b.id, id)
	b.data = store.AppendText(binary.AppendUvarint(b.data, uint64(n)), id[n:])
	b.data = binary.AppendVarint(binary.AppendVarint(b.data, int64(seq-b.seq)), at-b.at)
	b.id = append(b.id[:n], id[n:]...)
	b.seq, b.at = seq, at
	b.include(extent{seq, seq, at})
}

// visitor takes a saved id, which it must not keep. traceID may be zero.
type visitor func(id []byte, seq uint64, at int64, traceID trace.TraceID)

// decodeBatch calls visit for each id in the data of a batch, and reports whether that is well formed.
func decodeBatch(data []byte, visit visitor) bool {
	var id []byte
	var seq uint64
	var at int64
	for v := (store.Varints{Rest: data}); len(v.Rest) > 0; {
		var traceID trace.TraceID
		n := v.Uint()
		if n == uint64(len(id)+1) {
			copy(traceID[:], v.Bytes(len(traceID)))
			n = v.Uint()
		}
		if n > uint64(len(id)) {
			return false
		}
		id = append(id[:n], v.Bytes(v.Count(1))...)
		seq += uint64(v.Int())
		at += v.Int()
		if v.Bad || seq == 0 || len(id) == 0 {
			return false
		}
		visit(id, seq, at, traceID)
	}
	return true
}
