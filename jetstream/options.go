package jetstream

import (
	"cmp"
	"io/fs"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Options configure an engine.
type Options struct {
	// FS holds the file streams; nil means the real disk.
	FS vfs.FS
	// Wall reads the time of day, in Unix nanoseconds; nil means the system clock.
	Wall func(time.Time) int64
	// Dir is the store directory; it is created when needed.
	Dir string
	// Originals holds the account directories of a nats-server, which are migrated; nil means those in Dir on
	// the real disk.
	Originals fs.FS
	// Free returns the free bytes on the disk that holds dir. It is nil if that is not known.
	Free func(dir string) int64
	// MaxMemory and MaxStore bound what all accounts may reserve and use
	// together, in bytes.
	MaxMemory, MaxStore int64
	// ReserveBytes of the disk are reserved, so that messages can be removed when it is full, 0 for none.
	// [J-70]
	ReserveBytes int64
	// Domain names this JetStream among several, "" for none. [J-122]
	Domain string
	// SyncInterval is how often acknowledged messages are synced. With SyncAlways, they are synced
	// before they are acknowledged. [J-62]
	SyncInterval time.Duration
	SyncAlways   bool
	// Strict refuses unknown fields in requests. [J-4]
	Strict bool
	// Limits are the server's. [J-125]
	Limits api.AssetLimits
	// Cipher, Key and PreviousKey encrypt what is written. [J-127]
	Cipher           file.Cipher
	Key, PreviousKey []byte
	// Lifecycle enables trace events for messages after they are stored.
	Lifecycle bool
	// ServerName is shown as the leader of every stream.
	ServerName string
	// ClusterSize is how many servers serve streams together; if it is 0, CountServers is called. With
	// neither, one server serves all streams. ClusterName, Tags and UniqueTag are used for placement.
	ClusterSize  int
	CountServers func() int
	ClusterName  string
	Tags         []string
	UniqueTag    string
	// MaxPayload is the server's, in bytes.
	MaxPayload int64
	// FullAddresses puts the domain and account into acknowledgement subjects.
	FullAddresses bool
	// MaxRequests bounds the queued API requests, MaxInfoRequests the read-only ones among them. [J-128]
	MaxRequests, MaxInfoRequests int
	// MaxBufferedMsgs and MaxBufferedBytes bound the messages queued for one stream: more is refused with 429.
	// Publishers of large messages are slowed down before that. [J-30]
	MaxBufferedMsgs, MaxBufferedBytes int
	// Use loads an account that another server asks about, and blocks until it is loaded. It is nil if
	// all accounts are loaded at the start.
	Use func(account string)
	// AwaitInterest waits until the other servers of the cluster know what this one subscribes to in an
	// account. It may be nil.
	AwaitInterest func(*core.Account)
	// Claimed is called when Claim has changed; it must not block.
	Claimed func()
	// Restart stops this engine and starts another one, without making the caller wait for it.
	Restart func()
}

// Default queue limits.
const (
	defaultMaxRequests      = 10_000
	defaultMaxBufferedMsgs  = 100_000
	defaultMaxBufferedBytes = 128 << 20
)

// complete fills in the defaults.
func (o *Options) complete() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Wall == nil {
		o.Wall = time.Time.UnixNano
	}
	if o.Claimed == nil {
		o.Claimed = func() {}
	}
	if o.Restart == nil {
		o.Restart = func() {}
	}
	o.Limits.Complete()
	o.MaxRequests = cmp.Or(max(o.MaxRequests, 0), defaultMaxRequests)
	o.MaxInfoRequests = cmp.Or(max(o.MaxInfoRequests, 0), o.MaxRequests)
	o.MaxBufferedMsgs = cmp.Or(max(o.MaxBufferedMsgs, 0), defaultMaxBufferedMsgs)
	o.MaxBufferedBytes = cmp.Or(max(o.MaxBufferedBytes, 0), defaultMaxBufferedBytes)
}
