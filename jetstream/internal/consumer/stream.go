package consumer

import (
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Stream is what a consumer needs of its stream. All methods but Receive and Enqueue are called on
// the stream's goroutine.
type Stream interface {
	// Config returns the configuration in force.
	Config() *api.StreamConfig
	// LastSeq returns the sequence of the last message, LastCommitted that of the last one which
	// may be delivered.
	LastSeq() uint64
	LastCommitted() uint64

	// Propose applies a change to a consumer's state as part of this turn, and returns its count; see
	// ChangeKind.
	Propose(state store.Consumer, ch Change) (count uint64)
	// SyncReusedName commits and syncs the turn so far, if the disk may still have the state of an
	// earlier consumer with the same name. found is set if the store had such a state.
	SyncReusedName(name string, found bool) error
	// SaveConsumer writes or removes a consumer's metadata.
	SaveConsumer(n layout.ConsumerNote) error
	// ConfirmAck sends an empty message when all changes of this turn are durable.
	ConfirmAck(reply []byte)
	// Release removes a message that a consumer is done with, unless another one needs it. subj may be
	// nil if it is not known.
	Release(by *Consumer, seq uint64, subj []byte)
	// ReleaseAll does the same for all messages that filters match, after a consumer's filters or
	// position have changed.
	ReleaseAll(filters []string)

	// Send publishes a message and reports whether it had a receiver. shown is the
	// subject that the receiver sees, nil for to.
	Send(to, reply, shown, header, payload []byte) bool
	// Deliver is like Send for a stored message. If counts is set, the message is held until the
	// stream's Raft group has committed the delivery.
	Deliver(counts bool, to, reply, shown, header, payload []byte) bool
	// Advise publishes an advisory; see events.Publish.
	Advise(subj, typ string, body func(events.Advisory) any)
	// TraceMessage reports a lifecycle event of a traced message; see events.Lifecycle. TraceSeq does
	// so once the turn is durable.
	TraceMessage(what string, m *store.Record, consumer string, deliveries uint64)
	TraceSeq(what string, seq uint64, consumer string, deliveries uint64)

	// Receive queues a client's message for the consumer's Handle in the stream's next turn. It
	// reports whether there was space.
	Receive(c *Consumer, kind MessageKind, p *core.Publisher, m *core.Msg) bool
	// Enqueue runs fn in the stream's next turn.
	Enqueue(fn func())
	// Wake schedules the consumer's Deliver for the end of this turn or the next.
	Wake(c *Consumer)
	// Delete ends and deletes the consumer. After a disk error the consumer keeps running.
	Delete(c *Consumer) error
}

// Env is what the consumers of one stream have in common. It is immutable.
type Env struct {
	Stream     string // its name
	Created    time.Time
	Account    *core.Account
	Messages   store.Stream
	Clock      *clock.Clock
	Log        core.Logger
	FS         vfs.FS
	Dir        string // the stream's directory, "" if it is in memory
	Replicated bool   // the stream is replicated
	Interest   *Interest
	Traced     bool // lifecycle tracing is on; see events.Lifecycle

	Domain        string
	FullAddresses bool  // subjects of acknowledgements name domain and account
	MaxPayload    int64 // the server's max_payload, in bytes
	// MaxAckPending returns the server's or account's limit for consumers, 0 for none.
	MaxAckPending func() int
	// PullsChanged, unless nil, is called when a pull starts or stops waiting. It must be very cheap.
	PullsChanged func()
}

// Change is a change of a consumer's state.
type Change struct {
	Kind     ChangeKind
	Flag     bool                 // see the kind
	Seq      uint64               // of the message, in the stream
	Delivery store.Delivery       // for Deliver
	State    *store.ConsumerState // for Reset
}

// ChangeKind is what a change does.
type ChangeKind uint8

// The kinds of changes, with the fields of Change that each uses.
const (
	Deliver ChangeKind = iota // Delivery; Flag: no acknowledgement is expected
	Ack                       // Seq; Flag: all below too. Counts 1 if anything was pending
	GiveUp                    // Seq; Flag: keep the number of deliveries. Counts 1 if it was pending
	Reset                     // State
)

// Apply applies the change to a state and returns its count; see ChangeKind.
func (ch *Change) Apply(to store.Consumer) (count uint64) {
	done := false
	switch ch.Kind {
	case Deliver:
		to.Deliver(ch.Delivery, ch.Flag)
	case Ack:
		done = to.Ack(ch.Seq, ch.Flag)
	case GiveUp:
		done = to.GiveUp(ch.Seq, ch.Flag)
	case Reset:
		to.Reset(*ch.State)
	}
	if done {
		return 1
	}
	return 0
}

// propose changes the consumer's state.
func (c *Consumer) propose(ch Change) uint64 { return c.stream.Propose(c.state, ch) }
