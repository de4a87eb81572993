package search

import (
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

// Stream is what a step needs from the stream that it searches. Any goroutine may use it.
type Stream interface {
	// Config returns the current configuration.
	Config() *api.StreamConfig
	// AskLeader calls ask on the stream's goroutine, and waits until what ask has seen is committed. isCommitted is
	// false if that commit has failed. There is an error only if the stream is gone, or is not led by this server.
	AskLeader(ask func(Leader)) (isCommitted bool, err error)
	// SnapshotInstallCount changes when another replica's messages begin to replace those in the store.
	SnapshotInstallCount() uint32
	// ListByTraceID looks a trace id up in the duplicate window; see msgid.Set.
	ListByTraceID(traceID trace.TraceID, first, last uint64, limit int) []msgid.Record
}

// Leader is what only the stream's goroutine knows.
type Leader interface {
	// Now returns the stream's time, in Unix nanoseconds.
	Now() int64
	// LastCommittedSeq returns the sequence of the last committed message.
	LastCommittedSeq() uint64
	// FindMsgID looks an id up in the stream's table of ids. It returns the message's sequence, and when it was stored,
	// in Unix nanoseconds. Each is 0 if it is unknown.
	FindMsgID(id []byte) (seq uint64, storedAt int64)
	// FindTraceID returns the trace id that the table of ids has for a message id, or zero.
	FindTraceID(id []byte) trace.TraceID
	// FindIDOf returns the id that the duplicate window has for a sequence, or nil. It may read the whole window.
	FindIDOf(seq uint64) []byte
	// MayBeTraced reports whether the message at seq may have had a trace id.
	MayBeTraced(seq uint64) bool
	// FindLeaving returns the value for api.FoundMessage.LeftAt. subj is nil if the message is gone.
	FindLeaving(seq uint64, subj []byte) time.Time
	// IsCopiedElsewhere returns the value for api.FoundMessage.CopiedElsewhere. subj is nil if it is not to count.
	IsCopiedElsewhere(subj []byte) bool
	// RemovalOf returns what is remembered about the removal of a message.
	RemovalOf(seq uint64) api.Removal
	// ConsumersAfter returns the visible consumers whose names follow name, in order. The caller must not modify the
	// list.
	ConsumersAfter(name string) []*consumer.Consumer
	// ConsumerNamed returns a consumer, which need not be visible, or nil.
	ConsumerNamed(name string) *consumer.Consumer
	// NeedsOnlyLatestValues reports whether the named consumer loses nothing if a newer message replaces an older one.
	NeedsOnlyLatestValues(name string) bool
}

// Target is a stream to search.
type Target struct {
	Stream
	Messages     store.TimedStream
	Name         string
	Domain       string // the JetStream domain of this server
	IsReplicated bool
}
