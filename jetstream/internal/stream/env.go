package stream

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Env is what the streams of an account need of their server. It is immutable.
type Env struct {
	Options
	Account  *core.Account
	Broker   *core.Broker
	Log      core.Logger
	Interest *consumer.Interest // of the push consumers of all streams
	Batches  *OpenBatches       // of all streams
	Readers  *source.Readers    // of the account's mirrors and sources
	Host     Host
	// Halted is called, unless nil, when a panic has ended an unreplicated stream. It must not wait.
	Halted func(s *Stream)
}

// Host is what streams need from their account: storage limits and direct gets.
type Host interface {
	// AddUsage adds by bytes, which may be negative, to the account's usage.
	AddUsage(c *api.StreamConfig, by int64)
	// Refuses returns an error if size more bytes would exceed a server or account limit.
	Refuses(c *api.StreamConfig, size int64) *api.Error
	// NoteRefused notes why a message was not stored.
	NoteRefused(why error)
	// MaxAckPending returns the server's or account's limit for consumers, 0 for none.
	MaxAckPending(c *api.StreamConfig) int
	// ServeDirect answers direct gets of a stream's messages, under its own name or that
	// of its origin, until the subscriptions end.
	ServeDirect(s *Stream, name string) ([]*core.Subscription, error)
}

// OpenBatches counts the batches that are open.
type OpenBatches struct{ Atomic, Fast atomic.Int64 }

// Options are the settings that all streams of a server share.
type Options struct {
	// FS holds the file streams. Wall returns the time of day in Unix nanoseconds.
	FS   vfs.FS
	Wall func(time.Time) int64
	// SyncAlways syncs every commit before it is acknowledged. [J-62]
	SyncAlways bool
	// Cipher, Key and PreviousKey encrypt what is written. [J-127]
	Cipher           file.Cipher
	Key, PreviousKey []byte
	// Clustered is set if other servers may have replicas of the streams.
	Clustered bool
	// Domain names this JetStream among several, "" for none.
	Domain string
	// FullAddresses puts the domain and account into acknowledgement subjects.
	FullAddresses bool
	// Lifecycle enables events about what happens to traced messages after they are stored.
	Lifecycle bool
	// MaxPayload is the server's max_payload, in bytes.
	MaxPayload int64
	// MaxBufferedMsgs and MaxBufferedBytes bound the inbox of each stream. [J-30]
	MaxBufferedMsgs, MaxBufferedBytes int
	// Limits bound atomic batches.
	Limits BatchLimits
}

// BatchLimits bound atomic batches. [J-125]
type BatchLimits struct {
	MaxBatchInflightPerStream, MaxBatchInflightTotal int
	MaxBatchSize                                     int // messages
	MaxBatchTimeout                                  time.Duration
}

// syncLevel returns what an acknowledgement of a file stream promises. [J-62]
func (o *Options) syncLevel(c *api.StreamConfig) file.SyncLevel {
	switch {
	case c.PersistMode == api.AsyncPersist:
		return file.SyncAsync
	case o.SyncAlways:
		return file.SyncAlways
	}
	return file.SyncInterval
}
