package backup

import (
	"bytes"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// During a restore, an archive's messages count against the storage limits and its consumers against the consumer
// limits. These constants limit the time and memory that the rest of an archive can cost.
const (
	// maxCompressionRatio limits the time spent on decompression: an archive may expand to at most this many times the
	// bytes received. Real data stays well below the limit. A real index compresses by a factor of 40 at most, whereas
	// a crafted archive can pack a megabyte of zeros into 20 bytes.
	//
	// Messages and consumers are exempt from the limit, but they can be recognized only after decompression. The limit
	// is therefore raised by decompressionAllowance, which is enough for the largest message or consumer.
	maxCompressionRatio    = 128
	decompressionAllowance = 2 * store.MaxRecordBytes

	// A restore may use memoryAllowance bytes, plus allowancePerMessage bytes for each stored message, for metadata:
	// indexes, consumer state files, and any pending entries in excess of the stream's message count.
	memoryAllowance     = 16 << 20
	allowancePerMessage = 64

	// decompressorBytes is the memory that the S2 reader needs for one block in both compressed and decompressed form.
	decompressorBytes = 8 << 20

	// consumerOverheadBytes estimates a consumer's fixed overhead, apart from its configuration and state. It is used
	// both for the overhead in memory and for the size of the consumer's file headers in a tar archive.
	consumerOverheadBytes = 4 << 10

	// pendingTextBytes is the maximum size of the entry for one pending message in an archived consumer state.
	pendingTextBytes = 96

	// markBytes is the memory for one store.Mark and its encoding, which has at least minEncodedMarkBytes.
	markBytes           = 36
	minEncodedMarkBytes = 3

	// maxStateEntries is how many pending and redelivered messages the consumers of a new archive may have together.
	// They leave space in PoolBytes for the decompressor, the largest message and the consumers' configurations.
	maxStateEntries = 20_000_000
)

// These errors reject an archive whose decompressed size or memory use is implausibly large for its compressed size.
var (
	ErrTooLarge = fmt.Errorf("snapshot unpacks to more than %d times its size beside its messages and consumers: "+
		"make a new backup, or copy the stream with a mirror", maxCompressionRatio)
	errTooMuchMetadata = fmt.Errorf("snapshot has more than %d MiB of indexes or consumer state beyond what its messages need: "+
		"back up the stream without its consumers, or copy it with a mirror", memoryAllowance>>20)
)

// limitedDecompressor decompresses an archive, and enforces the limits on the decompressed size and on the memory used
// for reading. It implements natsstore.Memory.
type limitedDecompressor struct {
	compressed        countingReader
	decompressor      *s2.Reader
	decompressedBytes int64 // decompressed bytes, excluding those of messages and accepted consumers

	share           *MemoryReservation
	countStoredMsgs func() uint64 // returns the number of messages stored so far
	declaredMsgs    uint64        // message count that the archive declares, checked against the storage limits

	entryMemory    memoryUsage // reserved for the file or entry being read
	retainedMemory memoryUsage // held for the whole restore: the S2 reader and the consumers read so far
}

// memoryUsage is the memory that a restore uses, in bytes. All of it (total) counts against the MemoryPool of the
// server. A part of it (limited) also counts against memoryAllowance, the limit for one restore's metadata.
type memoryUsage struct{ total, limited int64 }

func newLimitedDecompressor(packed io.Reader, share *MemoryReservation, stored func() uint64) *limitedDecompressor {
	b := &limitedDecompressor{
		compressed: countingReader{from: packed}, share: share, countStoredMsgs: stored, retainedMemory: memoryUsage{total: decompressorBytes},
	}
	b.decompressor = s2.NewReader(&b.compressed, s2.ReaderMaxBlockSize(4<<20))
	return b
}

// Read implements io.Reader. It returns the decompressed archive, or ErrTooLarge once the decompression limit is
// exceeded.
func (b *limitedDecompressor) Read(p []byte) (int, error) {
	if b.decompressedBytes > decompressionAllowance+maxCompressionRatio*b.compressed.bytes {
		return 0, ErrTooLarge
	}
	n, err := b.decompressor.Read(p)
	b.decompressedBytes += int64(n)
	return n, err
}

// excludeMessageFromLimit exempts a message's bytes from the decompression limit.
func (b *limitedDecompressor) excludeMessageFromLimit(m *store.Record) {
	b.decompressedBytes -= int64(store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload)))
}

// reserveDecodedConsumer updates the budget after a consumer has been read and validated. It releases
// the memory reserved for parsing the consumer, and reserves the memory that the decoded consumer occupies. The config
// argument is the consumer's configuration as JSON.
func (b *limitedDecompressor) reserveDecodedConsumer(config []byte, state *store.ConsumerState) error {
	entries := countEntries(state)
	b.decompressedBytes -= consumerOverheadBytes + int64(len(config)) + entries*pendingTextBytes
	b.entryMemory = memoryUsage{}
	if state != nil {
		b.decompressedBytes -= int64(state.Marks.NumRanges()) * minEncodedMarkBytes
		b.retainedMemory.total += int64(state.Marks.NumRanges()) * markBytes
	}
	b.retainedMemory.total += int64(consumerOverheadBytes+estimateConfigMemory(config)) + entries*natsstore.PendingBytes
	// A valid consumer has at most two state entries per message, one as pending and one as redelivered. Only the
	// entries beyond that count against memoryAllowance.
	b.retainedMemory.limited += max(entries-2*b.messageCount(), 0) * natsstore.PendingBytes
	return b.addUsage(0, 0)
}

// countEntries returns the number of pending and redelivered messages in a state, which may be nil.
func countEntries(state *store.ConsumerState) int64 {
	if state == nil {
		return 0
	}
	return int64(state.NumPending() + len(state.Redelivered))
}

// estimateConfigMemory estimates the memory, in bytes, of a consumer configuration after decoding its JSON text. Each
// filter subject or metadata key adds an overhead to the size of the text.
func estimateConfigMemory(text []byte) int {
	return len(text) + bytes.Count(text, []byte(`",`))*natsstore.PendingBytes
}

// messageCount returns the number of messages stored so far or the number that the archive declares, whichever is
// larger. No consumer can have more pending messages than that.
func (b *limitedDecompressor) messageCount() int64 {
	return int64(max(b.countStoredMsgs(), b.declaredMsgs))
}

// Reserve implements natsstore.Memory.
func (b *limitedDecompressor) Reserve(n int) error { return b.addUsage(int64(n), int64(n)) }

// ReserveBuffer implements natsstore.Memory.
func (b *limitedDecompressor) ReserveBuffer(n int) error { return b.addUsage(int64(n), 0) }

// ReservePending implements natsstore.Memory.
func (b *limitedDecompressor) ReservePending(n int) error {
	return b.reserveStateMemory(int64(n), natsstore.PendingBytes)
}

// reserveStateMemory reserves n bytes for a consumer's state. The state may take perMessage bytes for each message in
// the stream; only the excess counts against memoryAllowance.
func (b *limitedDecompressor) reserveStateMemory(n, perMessage int64) error {
	return b.addUsage(n, max(n-perMessage*b.messageCount(), 0))
}

// Release implements natsstore.Memory. The memory is returned to the pool only at the next reservation.
func (b *limitedDecompressor) Release() { b.entryMemory = memoryUsage{} }

// addUsage reserves memory from the server's MemoryPool for the file or entry being read. The total argument is the
// number of bytes to add. The limited argument says how many of them also count against the restore's memoryAllowance.
// addUsage returns an error if the allowance or the pool is exhausted.
func (b *limitedDecompressor) addUsage(total, limited int64) error {
	b.entryMemory.total += total
	b.entryMemory.limited += limited
	if over := b.entryMemory.limited + b.retainedMemory.limited - memoryAllowance; over > 0 && over > allowancePerMessage*int64(b.countStoredMsgs()) {
		return errTooMuchMetadata
	}
	return b.share.Resize(b.entryMemory.total + b.retainedMemory.total)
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
