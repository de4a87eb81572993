package source

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// Stream is what an origin needs of the stream that copies it. All of it but ReceiveFrom
// is called on the stream's goroutine.
type Stream interface {
	// Config returns the configuration in force.
	Config() *api.StreamConfig
	// LastSeq returns the sequence of the last message.
	LastSeq() uint64

	// StoreMirrored stores a message under the sequence and time that it has, and
	// StoreSourced stores one as the stream's own. They report false if there is no room
	// for it now.
	StoreMirrored(m store.Record) bool
	StoreSourced(from Sourced, subj, header, payload []byte) bool
	// Skip makes an empty stream continue after a sequence.
	Skip(seq uint64)

	// Propose changes the state that remembers how far the copy is; RemoveState removes
	// it.
	Propose(state store.Consumer, ch consumer.Change) (count uint64)
	RemoveState(name string)
	// RequireCommit makes this turn commit all its changes at its end.
	RequireCommit()
	// AfterTurn calls fn at the end of this turn, with the result of the commit if there was one.
	AfterTurn(fn func(err error))

	// SendFor publishes a message at once and reports whether anybody gets it.
	SendFor(intent core.Intent, to, reply, header, payload []byte) bool
	// ReceiveFrom queues a message from the origin for o.Handle, in the stream's next turn. shown is
	// the message's subject.
	ReceiveFrom(src *Source, attempt string, answer bool, shown []byte, m *core.Msg) bool
	// ResponseFor answers the direct gets of an origin's name.
	ResponseFor(name string) ([]*core.Subscription, error)
}

// Env is what the origins of one stream have in common. It is immutable.
type Env struct {
	Stream   string // its name
	Account  *core.Account
	Messages store.Stream
	Clock    *clock.Clock
	Log      core.Logger
	Domain   string
	Readers  *Readers // of the account
	InMemory bool     // the stream ends with the server
}

// Message is one message from an origin. Its slices are valid until the end of the
// stream's turn.
type Message struct {
	Attempt                         string // which call or feed it belongs to
	Response                        bool   // to a call
	Subject, Reply, Header, Payload []byte
}

// Sourced is where a message of a source comes from.
type Sourced struct {
	Source  string // the stream
	Subject []byte // in it
}
