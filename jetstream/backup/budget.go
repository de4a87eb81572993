package backup

import (
	"errors"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/store"
)

// An archive's messages count against the storage limits. Everything else that it unpacks to is
// bounded here, in proportion to the bytes that the client has sent: S2 packs a megabyte of zeros
// into 20 bytes, but the indexes and consumers of a real stream into no less than a fortieth.
const (
	maxRatio = 128

	// Memory for indexes and consumers: what every archive may take, and what none may exceed.
	freeMemory = 16 << 20
	maxMemory  = 1 << 30

	// freeUnpacked is how much every archive may unpack to beside its messages. It covers the
	// largest message, which is unpacked before it is known as one.
	freeUnpacked = 2 * store.MaxRecordBytes

	// consumerBytes is what a consumer is charged beside its configuration and its state.
	consumerBytes = 1 << 10

	// maxConfigBytes bounds a consumer's configuration: the default max_payload of a create.
	maxConfigBytes = 1 << 20
)

// ErrTooLarge reports an archive that unpacks to more than a stream of its size can have.
var ErrTooLarge = errors.New("snapshot unpacks to too much beside its messages")

// budget unpacks an archive, and keeps account of what that costs.
type budget struct {
	packed   countingReader
	unpacker *s2.Reader
	unpacked int64 // bytes that were not part of a message
	memory   int64 // bytes that were reserved
}

func newBudget(packed io.Reader) *budget {
	b := &budget{packed: countingReader{from: packed}}
	b.unpacker = s2.NewReader(&b.packed, s2.ReaderMaxBlockSize(4<<20))
	return b
}

// Read implements io.Reader over the unpacked archive.
func (b *budget) Read(p []byte) (int, error) {
	if b.unpacked > freeUnpacked+maxRatio*b.packed.bytes {
		return 0, ErrTooLarge
	}
	n, err := b.unpacker.Read(p)
	b.unpacked += int64(n)
	return n, err
}

// noteMessage takes a message out of the account.
func (b *budget) noteMessage(m *store.Record) {
	b.unpacked -= int64(store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
}

// reserve returns an error if the archive may not take n more bytes of memory.
func (b *budget) reserve(n int) error {
	if b.memory += int64(n); b.memory > min(freeMemory+maxRatio*b.packed.bytes, maxMemory) {
		return ErrTooLarge
	}
	return nil
}

// countingReader counts the bytes that are read.
type countingReader struct {
	from  io.Reader
	bytes int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.bytes += int64(n)
	return n, err
}
