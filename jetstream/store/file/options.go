package file

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// SyncLevel specifies how durable a batch is when Commit returns. [J-62]
type SyncLevel uint8

// The sync levels.
const (
	// SyncAlways means that committed data is on stable storage. It is the default.
	SyncAlways SyncLevel = iota
	// SyncInterval means that committed data has been written to the operating system. The engine calls Sync every
	// sync_interval.
	SyncInterval
	// SyncAsync means that committed data may still be only in memory. The engine calls Flush every few milliseconds
	// and Sync every sync_interval. [persist_mode: async]
	SyncAsync
)

// String returns the name of the sync level.
func (l SyncLevel) String() string {
	switch l {
	case SyncInterval:
		return "interval"
	case SyncAsync:
		return "async"
	default:
		return "always"
	}
}

// Cipher is how a stream is encrypted at rest.
type Cipher = format.Cipher

// The ciphers.
const (
	NoCipher = format.NoCipher
	AESGCM   = format.AESGCM
	ChaCha   = format.ChaCha
)

// Options describe one stream. Only FS and Dir are required.
type Options struct {
	FS  vfs.FS
	Dir string

	Limits store.Limits
	// Identity is the ID given to a new stream; 0 picks a random ID. All replicas of a stream have the same ID.
	Identity uint64
	// FirstSeq is the sequence of the first message of a new stream. The default is 1.
	FirstSeq uint64
	Sync     SyncLevel
	// Mirror is set if the stream takes its sequences from an origin stream. A crash may drop messages from the end of
	// the log, and recovery normally skips their sequences to prevent reuse. A mirror skips none, because the origin
	// can resend those messages. [J-92]
	Mirror bool

	// Replicated is set if unsynced data can be restored from the stream's Raft log. After a power loss, recovery then
	// ends the store's log at the first gap. The dropped messages are restored later under their original sequences, so
	// recovery does not skip those sequences.
	Replicated bool

	// MarksEnd makes the store record its next sequence beside the log, so that recovery notices if the log has lost
	// its end; see end_mark.go. It has no effect on a mirror or a replica.
	MarksEnd bool

	// MemorySizes is for a store whose files are in memory. It counts message sizes as a memory stream does
	// (store.MemoryMsgBytes), and Maintain frees the space of removed messages early.
	MemorySizes bool

	// EndAtGap makes recovery after a power loss drop all unsynced data that follows the first gap in the log.
	// Without EndAtGap that data is kept, and the messages in the gap are reported as lost.
	EndAtGap bool

	// ShortLived is set if nearly all messages are removed soon after they were written. A compaction then does not
	// copy many recent messages, unless the disk is full.
	ShortLived bool

	// DiskFull reports whether the disk is low on space. While it returns true, the store frees space as early as it
	// can and does not preallocate. DiskFull may be nil. [J-70]
	DiskFull func() bool

	// Redo is the log through which a SyncAlways store shares syncs with other stores. It may be nil.
	Redo *redo.Log

	// Drain pauses the writer of a Replicated store until resume is called. Drain returns once all changes are
	// committed, or after a timeout. Without Drain, a busy leader always has uncommitted changes, and Maintain makes no
	// progress.
	Drain func() (resume func())

	// BeforeCheckpoint, if not nil, is called before each checkpoint is written, when the messages up to lastSeq are
	// committed and synced. Only a checkpoint lets the store free the space of a removed message. An error fails the
	// checkpoint. The function must not use the store, and may be called on any goroutine.
	BeforeCheckpoint func(lastSeq uint64) error

	// Go runs fn on another goroutine, for work that the writer would otherwise wait for when a segment is full. Close
	// waits for that work. Go may be nil; the store then does everything on the goroutines that call it.
	Go func(name string, fn func())

	// MaxRollWait is how long the writer waits for the disk when a segment is full, before it goes on in that segment;
	// see roll_postpone.go. It needs Go, and has no effect with SyncAlways. If it is 0, the writer waits.
	MaxRollWait time.Duration

	// Compress compresses each message's headers and payload with S2, if that saves space.
	Compress bool
	// Cipher is used with Key to encrypt newly written data. Data that was written with PreviousKey or without
	// encryption stays readable, and is converted when its segment is compacted. [J-127]
	Cipher      Cipher
	Key         []byte
	PreviousKey []byte

	// SegmentBytes is the size at which a new segment is started. The default is 8 MiB. The disk space of an
	// individually removed message is freed when its segment is compacted.
	SegmentBytes int64
	// CacheBytes limits the memory used for cached index pages. The default is 2 MiB.
	CacheBytes int
	// TailBytes limits how much of the newest part of the log is kept in memory. Consumers that keep up with the
	// stream are served from there. The default is 1 MiB.
	TailBytes int
	// CheckpointBytes is how far the log may grow past the checkpoint before Maintain writes a new checkpoint. It
	// limits how much a restart after a crash has to read. The default is 64 MiB. It is multiplied for a checkpoint
	// that is as large as several segments. [J-74]
	CheckpointBytes int64
}

const (
	minSegmentBytes = 4 << 10
	// maxSegmentBytes is well below the range of the 32-bit offsets, because the last batch of a segment may extend
	// past the segment's size limit.
	maxSegmentBytes = 1 << 30
)

// setDefaults validates the options and sets the default for each field that is zero.
func (o *Options) setDefaults() error {
	if o.FS == nil || o.Dir == "" {
		return errors.New("file store: FS and Dir are required")
	}
	if o.Cipher > ChaCha || (o.Cipher != NoCipher && len(o.Key) == 0) {
		return store.ErrKey
	}
	setDefault(&o.SegmentBytes, 8<<20)
	o.SegmentBytes = min(max(o.SegmentBytes, minSegmentBytes), maxSegmentBytes)
	setDefault(&o.CheckpointBytes, 64<<20)
	setDefault(&o.CacheBytes, 2<<20)
	setDefault(&o.TailBytes, 1<<20)
	if o.Go == nil || o.Sync == SyncAlways {
		o.MaxRollWait = 0
	}
	o.FirstSeq = max(o.FirstSeq, 1)
	return nil
}

func setDefault[T int | int64](v *T, value T) {
	if *v <= 0 {
		*v = value
	}
}

// keys returns the encryption keys to try when opening a file.
func (o *Options) keys() [][]byte { return [][]byte{o.Key, o.PreviousKey} }
