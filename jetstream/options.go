package jetstream

import (
	"cmp"
	"io/fs"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Options configure an engine.
type Options struct {
	// FS is the file system on which streams are stored; nil means the real disk.
	FS vfs.FS
	// WallClock converts a time.Time to a wall-clock timestamp in Unix nanoseconds. If it is nil, time.Time.UnixNano is
	// used.
	WallClock func(time.Time) int64
	// ClockOffset returns how far the streams' time is ahead of real time. It is nil except on a test server. See
	// Engine.RunDueTimers.
	ClockOffset func() time.Duration
	// Dir is the store directory; it is created when needed.
	Dir string
	// MemoryOnly makes the engine reject streams with file storage. It is set if the files in FS are lost when the
	// process exits.
	MemoryOnly bool
	// MigrationSource is the file system from which a nats-server's streams are migrated. It has a directory for each
	// account. If it is nil, the streams are read from Dir on the real disk.
	MigrationSource fs.FS
	// FreeBytes returns the number of free bytes on the disk that contains dir. It is nil if the free space cannot be
	// determined.
	FreeBytes func(dir string) int64
	// Capacity holds the storage limits and the tags at startup.
	Capacity
	// ReserveBytes is the disk space that is reserved so that messages can still be removed when the disk is full.
	// Zero disables the reserve. [J-70]
	ReserveBytes int64
	// Domain is the JetStream domain, or "" if there is none. [J-122]
	Domain string
	// SyncInterval is how often acknowledged messages are synced. With SyncAlways, they are synced
	// before they are acknowledged. [J-62]
	SyncInterval time.Duration
	SyncAlways   bool
	// Strict refuses unknown fields in requests. [J-4]
	Strict bool
	// Limits are the server-wide limits on streams and consumers. [J-125]
	Limits api.AssetLimits
	// Cipher, Key and PreviousKey configure the encryption of stored data. [J-127]
	Cipher           file.Cipher
	Key, PreviousKey []byte
	// TraceLifecycle enables the trace events that follow a message after it is stored, such as its delivery to a
	// consumer.
	TraceLifecycle bool
	// ServerName is the name of this server. API responses show it as the leader of the streams served here.
	ServerName string
	// ClusterSize is the number of servers in the JetStream cluster. If it is 0, CountServers is called to get that
	// number. If neither is set, JetStream is not clustered and one server serves all streams. ClusterName and
	// UniqueTag are used for placement.
	ClusterSize  int
	CountServers func() int
	ClusterName  string
	UniqueTag    string
	// MaxPayload is the server's max_payload, in bytes.
	MaxPayload int64
	// FullAckSubjects selects the long form of acknowledgement subjects, which includes the domain and the account.
	FullAckSubjects bool
	// MaxRequests bounds the number of queued API requests, and MaxInfoRequests the number of read-only requests
	// among them. [J-128]
	MaxRequests, MaxInfoRequests int
	// MaxBufferedMsgs and MaxBufferedBytes bound the messages queued for one stream. Further messages are refused
	// with status 429. Publishers of large messages are throttled before the limit is reached. [J-30]
	MaxBufferedMsgs, MaxBufferedBytes int
	// LoadAccount loads an account that this server has not used yet, such as one named in another server's request. It
	// blocks until the account is loaded. It is nil if all accounts are loaded at startup.
	LoadAccount func(account string)
	// AwaitInterest waits until the other servers of the cluster have received this server's subscriptions in an
	// account. It may be nil.
	AwaitInterest func(*core.Account)
	// OnClaimChange is called when the server must tell the other servers again whether it serves streams.
	// Standby.OwnLeaderClaim returns what to tell them. OnClaimChange must not block.
	OnClaimChange func()
	// Restart stops this engine and starts a new one. It returns without waiting for the restart.
	Restart func()
}

// Default queue limits.
const (
	defaultMaxRequests      = 10_000
	defaultMaxBufferedMsgs  = 100_000
	defaultMaxBufferedBytes = 128 << 20
)

// setDefaults fills in the defaults.
func (o *Options) setDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.WallClock == nil {
		o.WallClock = time.Time.UnixNano
	}
	if o.OnClaimChange == nil {
		o.OnClaimChange = func() {}
	}
	if o.Restart == nil {
		o.Restart = func() {}
	}
	o.MaxRequests = cmp.Or(max(o.MaxRequests, 0), defaultMaxRequests)
	o.MaxInfoRequests = cmp.Or(max(o.MaxInfoRequests, 0), o.MaxRequests)
	o.MaxBufferedMsgs = cmp.Or(max(o.MaxBufferedMsgs, 0), defaultMaxBufferedMsgs)
	o.MaxBufferedBytes = cmp.Or(max(o.MaxBufferedBytes, 0), defaultMaxBufferedBytes)
}

// SetLimits replaces Options.Limits. Streams and consumers that exceed the new limits stay. [C-18]
func (e *Engine) SetLimits(l api.AssetLimits) {
	l.Complete()
	e.limits.Store(&l)
}

// SetFullAckSubjects replaces Options.FullAckSubjects, also for the consumers that exist. [J-110]
func (e *Engine) SetFullAckSubjects(isFull bool) { e.hasFullAckSubjects.Store(isFull) }
