package backup

import (
	"bytes"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// An archive's messages count against the storage limits, and its consumers against the limits of
// consumers. The rest is bounded here.
const (
	// Decompression costs time, so its output is bounded in proportion to the bytes that the client has sent:
	// S2 compresses a megabyte of zeros into 20 bytes, but a real index to no less than a fortieth.
	// freeUnpacked covers the largest message or consumer, which is decompressed before it is recognized as
	// one.
	maxRatio     = 128
	freeUnpacked = 2 * store.MaxRecordBytes

	// Memory for indexes, consumer state files, and pending messages that the stream does not have: a fixed
	// allowance for each archive, and more for each stored message, in bytes.
	freeMemory    = 16 << 20
	messageMemory = 64

	// unpackerBytes is the memory of the S2 reader: one block, compressed and decompressed.
	unpackerBytes = 8 << 20

	// consumerBytes is what a consumer takes beside its configuration and its state, in memory or as
	// headers in a tar archive.
	consumerBytes = 4 << 10

	// pendingTextBytes is the most that a pending message takes in an archive.
	pendingTextBytes = 96
)

// Errors for an archive that has more than a stream of its size can have.
var (
	ErrTooLarge = fmt.Errorf("snapshot unpacks to more than %d times its size beside its messages and consumers: "+
		"make a new backup, or copy the stream with a mirror", maxRatio)
	errBookkeeping = fmt.Errorf("snapshot has more than %d MiB of indexes or consumer state beyond what its messages need: "+
		"back up the stream without its consumers, or copy it with a mirror", freeMemory>>20)
)

// budget decompresses an archive, and accounts for the time and memory that takes. It implements
// natsstore.Memory.
type budget struct {
	packed   countingReader
	unpacker *s2.Reader
	unpacked int64 // bytes that were not part of a message or an accepted consumer

	share     *Share
	stored    func() uint64 // messages in the stream
	announced uint64        // messages that are to follow the consumers, and fit the storage limits

	// The memory that the current file or entry takes, and that of the consumers before it.
	current, kept usage
}

// usage is memory in bytes. All of it is taken from the pool; limited is the part that also counts
// against freeMemory.
type usage struct{ total, limited int64 }

func newBudget(packed io.Reader, share *Share, stored func() uint64) *budget {
	b := &budget{packed: countingReader{from: packed}, share: share, stored: stored, kept: usage{total: unpackerBytes}}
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

// noteMessage exempts a message's bytes from the decompression limit.
func (b *budget) noteMessage(m *store.Record) {
	b.unpacked -= int64(store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
}

// noteConsumer replaces the memory reserved for reading a consumer by the memory that it keeps. The consumer
// has passed the checks of a create request; config is the text of its configuration.
func (b *budget) noteConsumer(config []byte, state *store.ConsumerState) error {
	var entries int64
	if state != nil {
		entries = int64(state.NumPending() + len(state.Redelivered))
	}
	b.unpacked -= consumerBytes + int64(len(config)) + entries*pendingTextBytes
	b.current = usage{}
	b.kept.total += int64(consumerBytes+configMemory(config)) + entries*natsstore.PendingBytes
	b.kept.limited += max(entries-2*b.messages(), 0) * natsstore.PendingBytes // each may be pending and redelivered
	return b.take(0, 0)
}

// configMemory returns about how many bytes a decoded configuration takes. Each filter or key takes
// more than its text.
func configMemory(text []byte) int {
	return len(text) + bytes.Count(text, []byte(`",`))*natsstore.PendingBytes
}

// messages returns how many messages a consumer can be waiting for.
func (b *budget) messages() int64 { return int64(max(b.stored(), b.announced)) }

// Reserve implements natsstore.Memory.
func (b *budget) Reserve(n int) error { return b.take(int64(n), int64(n)) }

// ReserveBuffer implements natsstore.Memory.
func (b *budget) ReserveBuffer(n int) error { return b.take(int64(n), 0) }

// ReservePending implements natsstore.Memory.
func (b *budget) ReservePending(n int) error { return b.reserveState(int64(n), natsstore.PendingBytes) }

// reserveState reserves n bytes for a consumer's state, of which each message accounts for perMessage.
func (b *budget) reserveState(n, perMessage int64) error {
	return b.take(n, max(n-perMessage*b.messages(), 0))
}

// Release implements natsstore.Memory. The share shrinks with the next reservation.
func (b *budget) Release() { b.current = usage{} }

// take adds to the memory of the current file or entry.
func (b *budget) take(total, limited int64) error {
	b.current.total += total
	b.current.limited += limited
	if over := b.current.limited + b.kept.limited - freeMemory; over > 0 && over > messageMemory*int64(b.stored()) {
		return errBookkeeping
	}
	return b.share.Resize(b.current.total + b.kept.total)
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
