package file

import (
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// SyncLevel is what Commit promises. [J-62]
type SyncLevel uint8

// The levels.
const (
	// SyncAlways: committed is on stable storage. The default.
	SyncAlways SyncLevel = iota
	// SyncInterval: committed is written to the operating system; the engine
	// calls Sync every sync_interval.
	SyncInterval
	// SyncAsync: committed is in memory; the engine calls Flush every few
	// milliseconds and Sync every sync_interval. [persist_mode: async]
	SyncAsync
)

// String names the level.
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
	// Identity identifies a new stream; 0 picks a random one. All replicas of a stream have the same.
	Identity uint64
	// FirstSeq is the sequence of the first message of a new stream, 0 = 1.
	FirstSeq uint64
	Sync     SyncLevel
	// Mirror is set if the sequences are those of an origin stream, which sends a lost tail again. So
	// recovery skips no sequences after a crash. [J-92]
	Mirror bool

	// Replicated is set if the stream's Raft log has what is not synced. Recovery then ends the log at the
	// first gap that a power loss has left, and skips no sequences.
	Replicated bool

	// MemorySizes: messages count for as many bytes as in a memory stream.
	MemorySizes bool

	// EndAtGap makes recovery after a power loss drop all unsynced data after the first missing part.
	// Without it that data is kept, and the gap is reported as lost.
	EndAtGap bool

	// DiskFull reports whether the disk is short of space. The store then frees what it can at once, and
	// preallocates nothing. It may be nil. [J-70]
	DiskFull func() bool

	// Drain stops the writer of a Replicated store until resume is called, and returns when nothing is
	// uncommitted or staged, or it has waited long enough. Without it Maintain does nothing for a busy
	// leader.
	Drain func() (resume func())

	// Compress stores headers and payload in S2 where that saves space.
	Compress bool
	// Cipher encrypts what is written from now on with Key; what was written
	// with PreviousKey, or in the clear, stays readable and is converted as
	// segments are compacted. [J-127]
	Cipher      Cipher
	Key         []byte
	PreviousKey []byte

	// SegmentBytes is where a segment ends, 0 = 8 MiB. The disk space of one
	// removed message comes back when its segment is compacted.
	SegmentBytes int64
	// CacheBytes bounds the index pages kept in memory, 0 = 2 MiB.
	CacheBytes int
	// TailBytes bounds the newest part of the log kept in memory, from which
	// consumers that keep up are served, 0 = 1 MiB.
	TailBytes int
	// CheckpointBytes is how much log there may be after the checkpoint before Maintain writes a new one, 0
	// = 64 MiB. It bounds what a restart after a crash reads. [J-74]
	CheckpointBytes int64
}

const (
	minSegmentBytes = 4 << 10
	maxSegmentBytes = 1 << 30 // offsets are 32 bit, and a batch may go beyond
)

// defaults fills in what is zero.
func (o *Options) defaults() error {
	if o.FS == nil || o.Dir == "" {
		return errors.New("file store: FS and Dir are required")
	}
	if o.Cipher > ChaCha || o.Cipher != NoCipher && len(o.Key) == 0 {
		return store.ErrKey
	}
	setDefault(&o.SegmentBytes, 8<<20)
	o.SegmentBytes = min(max(o.SegmentBytes, minSegmentBytes), maxSegmentBytes)
	setDefault(&o.CheckpointBytes, 64<<20)
	setDefault(&o.CacheBytes, 2<<20)
	setDefault(&o.TailBytes, 1<<20)
	o.FirstSeq = max(o.FirstSeq, 1)
	return nil
}

func setDefault[T int | int64](v *T, value T) {
	if *v <= 0 {
		*v = value
	}
}

// keys lists those that may open a file.
func (o *Options) keys() [][]byte { return [][]byte{o.Key, o.PreviousKey} }
