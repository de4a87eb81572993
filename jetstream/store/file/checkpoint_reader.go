package file

import (
	"encoding/binary"
	"io"
	"math"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
)

// checkpointReader decodes the body of a checkpoint like store.Varints, but holds only a part of it in memory.
type checkpointReader struct {
	body        io.Reader
	unreadBytes int // in body
	buf         []byte
	buffered    store.Varints // the end of buf
	err         error         // of reading body
}

func newCheckpointReader(body *io.SectionReader) *checkpointReader {
	return &checkpointReader{body: body, unreadBytes: int(body.Size())}
}

// fill returns a decoder for at least the next n bytes, or for all that are left. It overwrites earlier bytes.
func (r *checkpointReader) fill(n int) *store.Varints {
	v := &r.buffered
	if len(v.Rest) >= n || r.unreadBytes == 0 || v.Bad {
		return v
	}
	size := min(max(n, format.CheckpointBufferBytes), len(v.Rest)+r.unreadBytes)
	if size > len(r.buf) {
		r.buf = make([]byte, size)
	}
	kept := copy(r.buf, v.Rest)
	r.unreadBytes -= size - kept
	v.Rest = r.buf[:size]
	_, r.err = io.ReadFull(r.body, v.Rest[kept:])
	if r.err != nil {
		*v = store.Varints{Bad: true}
	}
	return v
}

// readRest returns a decoder for all that is left.
func (r *checkpointReader) readRest() *store.Varints { return r.fill(math.MaxInt) }

// Uint reads a uvarint.
func (r *checkpointReader) Uint() uint64 { return r.fill(binary.MaxVarintLen64).Uint() }

// Int reads a varint.
func (r *checkpointReader) Int() int64 { return r.fill(binary.MaxVarintLen64).Int() }

// Count is like store.Varints.Count.
func (r *checkpointReader) Count(minItemBytes int) int {
	n := r.Uint()
	if n > uint64((len(r.buffered.Rest)+r.unreadBytes)/minItemBytes) {
		r.buffered = store.Varints{Bad: true}
		return 0
	}
	return int(n)
}
