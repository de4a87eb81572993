package stream

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Env holds the dependencies and settings that the server provides to all streams of an account. Its exported fields
// are immutable.
type Env struct {
	Options
	Account         *core.Account
	Broker          *core.Broker
	Log             core.Logger
	Interest        *consumer.InterestNotifier // tracks subscribers for the push consumers of all streams
	Batches         *OpenBatches               // counts the open batches of all streams
	NumFollowed     *atomic.Int64              // counts the messages that the account's streams follow
	ConsumerCleaner *source.ConsumerCleaner    // shared by the account's mirrors and sources
	Redo            *redo.Log                  // lets the stores of all streams share syncs; may be nil
	Host            Host
	// OnHalt, if not nil, is called when a panic has stopped an unreplicated stream. It must not block.
	OnHalt func(s *Stream)
	// MayStoreRepublished, if not nil, reports whether a stream of the account may take what a rule republishes. It
	// does not wait for any stream.
	MayStoreRepublished func(rule *api.RePublish) bool
	// OnConfigChange, if not nil, is called after the result of s.Config has changed. It must not wait for the stream.
	OnConfigChange func(s *Stream)

	maxStateChanges int // replaces the constant unless it is 0; for tests
}

// Host is the interface through which a stream uses its account, for storage limits and direct gets.
type Host interface {
	// AddUsage adds the given number of bytes, which may be negative, to the account's storage usage.
	AddUsage(c *api.StreamConfig, by int64)
	// CheckStorageLimits returns an error if storing another size bytes would exceed a server or account limit.
	CheckStorageLimits(c *api.StreamConfig, size int64) *api.Error
	// RecordRefusedWrite records the error that prevented a message from being stored.
	RecordRefusedWrite(why error)
	// MaxAckPending returns the server's or account's limit on a consumer's max_ack_pending, or 0 if there is no
	// limit.
	MaxAckPending(c *api.StreamConfig) int
	// SubscribeDirectGets makes s serve its direct gets, until the returned subscriptions are ended.
	SubscribeDirectGets(s *Stream) ([]*core.Subscription, error)
	// SubscribeDirectGetsForOrigin is like SubscribeDirectGets, for the origin of the mirror s, which has the given
	// name and ID. It returns no subscriptions if the mirror is not needed at present.
	SubscribeDirectGetsForOrigin(s *Stream, origin, id string) ([]*core.Subscription, error)
}

// OpenBatches counts the atomic batches and the fast batches that are in progress.
type OpenBatches struct{ Atomic, Fast atomic.Int64 }

// Options are the settings that all streams of a server share.
type Options struct {
	// FS is the file system in which file streams are stored.
	FS vfs.FS
	// Wall returns the wall-clock time in Unix nanoseconds.
	Wall func(time.Time) int64
	// ClockOffset returns how far the streams' time is ahead of real time. It is nil except on a test server.
	ClockOffset func() time.Duration
	// SyncAlways syncs every commit before it is acknowledged. [J-62]
	SyncAlways bool
	// Cipher, Key and PreviousKey configure the encryption of data on disk. [J-127]
	Cipher           file.Cipher
	Key, PreviousKey []byte
	// Clustered is set if other servers may have replicas of the streams.
	Clustered bool
	// MayStoreMarks reports whether all of them can read store.Marks. If it is nil, they can.
	MayStoreMarks func() bool
	// Domain is the JetStream domain, or "" if there is none.
	Domain string
	// Started is when the server started.
	Started time.Time
	// FullAckSubjects puts the domain and account into acknowledgement subjects.
	FullAckSubjects *atomic.Bool
	// TraceLifecycle enables lifecycle tracing, which reports what happens to a traced message after it is stored, such
	// as its deliveries and acknowledgements.
	TraceLifecycle bool
	// MaxPayload is the server's max_payload, in bytes.
	MaxPayload int64
	// MaxBufferedMsgs and MaxBufferedBytes bound the inbox of each stream. [J-30]
	MaxBufferedMsgs, MaxBufferedBytes int
	// Limits are the limits on atomic batches.
	Limits func() *api.AssetLimits
}

// syncLevel returns the durability that a publish acknowledgement guarantees on a file stream with configuration c.
// [J-62]
func (o *Options) syncLevel(c *api.StreamConfig) file.SyncLevel {
	switch {
	case c.PersistMode == api.AsyncPersist:
		return file.SyncAsync
	case o.SyncAlways:
		return file.SyncAlways
	}
	return file.SyncInterval
}
