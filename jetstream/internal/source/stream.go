package source

import (
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
)

// Stream is what a Source needs from the stream that it stores into. All methods but ReceiveFrom are
// called on the stream's goroutine.
type Stream interface {
	// Config returns the configuration in force.
	Config() *api.StreamConfig
	// LastSeq returns the sequence of the last message.
	LastSeq() uint64

	// StoreMirrored stores a message under the sequence and time that it has, and
	// StoreSourced stores one as the stream's own. They report false if there is no space
	// for it now.
	StoreMirrored(m store.Record) bool
	StoreSourced(from Sourced, subj, header, payload []byte) bool
	// Skip makes an empty stream continue after a sequence.
	Skip(seq uint64)

	// Propose changes the state that holds the position in the origin; RemoveState removes
	// it.
	Propose(state store.Consumer, ch consumer.Change) (count uint64)
	RemoveState(name string)
	// RequireCommit makes this turn commit all its changes at its end.
	RequireCommit()
	// AfterTurn calls fn at the end of this turn, with the result of the commit if there was one.
	AfterTurn(fn func(err error))

	// SendFor publishes a message at once and reports whether it had a receiver.
	SendFor(intent core.Intent, to, reply, header, payload []byte) bool
	// ReceiveFrom queues a message from the origin for src.Handle, in the stream's next turn. shown is
	// the message's subject.
	ReceiveFrom(src *Source, attempt string, response bool, shown []byte, m *core.Msg) bool
	// ServeDirectFor serves the direct gets that are addressed to the named origin.
	ServeDirectFor(name string) ([]*core.Subscription, error)
}

// Env is what the sources of one stream have in common. It is immutable.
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
	Attempt                         string // which request or feed it belongs to
	Response                        bool   // it is the response to a request
	Subject, Reply, Header, Payload []byte
}

// Sourced identifies the origin of a sourced message.
type Sourced struct {
	Source  string // the origin's name
	Subject []byte // the message's subject in the origin
}
