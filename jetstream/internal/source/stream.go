package source

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// Stream is the interface through which a Source uses the local stream, which stores the messages. All methods except
// EnqueueFromOrigin are called on the stream's goroutine.
type Stream interface {
	// Config returns the stream's current configuration.
	Config() *api.StreamConfig
	// LastSeq returns the sequence of the last message.
	LastSeq() uint64

	// PassesNothingOn reports whether the stream only keeps its messages, as a backup does.
	PassesNothingOn() bool

	// StoreCopy stores a message of the origin, unless the stream has no use for it, and returns the event Copied or
	// Discarded. It returns the zero Event if the stream currently cannot take the message.
	StoreCopy(from MessageOrigin, subj, header, payload []byte) event.Event
	// AdvanceLastSeq advances the last sequence of an empty stream to seq, so that the next message gets seq+1.
	AdvanceLastSeq(seq uint64)

	// Propose applies a change to a cursor, and returns the result of StateChange.Apply. A cursor is a consumer state
	// that holds a source's position in the origin.
	Propose(state store.Consumer, ch consumer.StateChange) (count uint64)
	// RemoveSourceCursor removes the named cursor.
	RemoveSourceCursor(name string)
	// RequireCommit makes the stream commit all changes once it has handled its current batch of messages.
	RequireCommit()
	// AfterTurn calls fn once the stream has handled its current batch of messages. If the stream committed changes, fn
	// receives the result of the commit.
	AfterTurn(fn func(err error))

	// SendWithIntent publishes a message immediately and reports whether any subscriber received it.
	SendWithIntent(intent core.PublishIntent, to, reply, header, payload []byte) bool
	// EnqueueFromOrigin queues a message from the origin in the stream's inbox, and reports whether the inbox accepted
	// it. The stream later passes the message to src.Handle. The attempt argument is the ID of the request or
	// subscription that received the message. isResponse is true for an API response, and false for a message from the
	// consumer.
	EnqueueFromOrigin(src *Source, attempt string, isResponse bool, subject []byte, m *core.Msg) bool
	// ServeDirectGetsForOrigin makes the stream serve the direct get requests that are addressed to the named origin
	// stream, which has the given ID. It returns no subscriptions if that is not needed at present.
	ServeDirectGetsForOrigin(name, id string) ([]*core.Subscription, error)
	// WatchDirectGetsOf calls changed on the stream's goroutine when a replica of the named stream begins or ceases to
	// take direct gets.
	WatchDirectGetsOf(name string, changed func()) (stop func())
}

// Env holds the dependencies that all sources of one stream share. It is immutable.
type Env struct {
	Stream          string // name of the local stream
	Account         *core.Account
	Messages        store.Stream // the local stream's store
	Clock           *clock.Clock
	Log             core.Logger
	Domain          string           // this server's JetStream domain
	ConsumerCleaner *ConsumerCleaner // shared by all streams of the account
	InMemory        bool             // the stream has no directory, so it is lost when the server stops
}

// Message is one message from an origin. Its slices are valid only until the stream has handled its current batch of
// messages.
type Message struct {
	Attempt                         string // ID of the request or subscription that received the message
	IsResponse                      bool   // true for an API response, false for a message from the consumer
	Subject, Reply, Header, Payload []byte
}

// MessageOrigin identifies the origin of a mirrored or sourced message.
type MessageOrigin struct {
	Source  *Source
	Subject []byte // the message's subject in the origin
	Seq     uint64 // its sequence there
	Time    int64  // its timestamp there, in Unix nanoseconds
}
