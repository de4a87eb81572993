package consumer

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Stream is the interface through which a consumer uses its stream. All methods except EnqueueForConsumer and Enqueue
// are called on the stream's goroutine. That goroutine works in turns: in each turn it handles its queued input, and
// then commits the resulting changes together.
type Stream interface {
	// Config returns the stream's current configuration.
	Config() *api.StreamConfig
	// LastSeq returns the sequence of the stream's last message.
	LastSeq() uint64
	// LastCommittedSeq returns the sequence of the last committed message. Later messages must not be delivered yet.
	LastCommittedSeq() uint64

	// Propose applies a change to a consumer's state, and includes the change in the stream's next commit. It returns 1
	// if the change is an Ack or GiveUp that affected a pending message, and 0 otherwise.
	Propose(state store.Consumer, ch StateChange) (count uint64)
	// HasRoomForChanges reports whether the next commit can take more changes that could also wait for a later one.
	HasRoomForChanges() bool
	// SyncIfConsumerNameReused is called for a new consumer, which may reuse the name of a deleted consumer. If the
	// deleted consumer's state may still be on disk, SyncIfConsumerNameReused commits the stream's pending changes and
	// syncs the store. The new consumer then cannot inherit that state after a crash. hasOldState is true if the caller
	// has seen the old state in the store.
	SyncIfConsumerNameReused(name string, hasOldState bool) error
	// SaveConsumer writes a consumer's metadata, or removes it if n describes a deleted consumer.
	SaveConsumer(n layout.ConsumerRecord) error
	// ConfirmAck confirms a client's acknowledgement by sending an empty message to the given reply subject. The
	// message is sent only after the stream's next commit is durable.
	ConfirmAck(reply []byte)
	// RemoveMessageIfUnneeded removes a message that a consumer has finished with, unless another consumer needs the
	// message. subj is the message's subject, or nil if the caller does not know it.
	RemoveMessageIfUnneeded(by *Consumer, seq uint64, subj []byte)
	// RemoveInStepsIfMany is for n messages within seqs that a consumer has finished with. If they are too many for one
	// Raft entry, it starts to remove those that no consumer needs, and returns true.
	RemoveInStepsIfMany(by *Consumer, seqs store.SeqRange, n int) bool
	// RemoveUnneededMessages removes the messages that match filters and that no consumer needs. It is called after a
	// consumer's filters or position have changed.
	RemoveUnneededMessages(changed *Consumer, filters []string)

	// Send publishes a message to the subject dest and reports whether it had a receiver. If shownSubject is not nil,
	// the receiver sees shownSubject instead of dest as the message's subject.
	Send(dest, reply, shownSubject, header, payload []byte) bool
	// SendWithIntent publishes a message at once, and reports whether it had a receiver.
	SendWithIntent(intent core.PublishIntent, dest, reply, header, payload []byte) bool
	// Deliver sends a stored message to the subject dest, and reports whether it had a receiver. If shownSubject is not
	// nil, the receiver sees it as the message's subject. If needsCommit is true, the message is held back until the
	// stream's Raft group has committed the delivery.
	Deliver(needsCommit bool, dest, reply, shownSubject, header, payload []byte) bool
	// Push is like Deliver, for a push consumer. Its subject is part of a configuration and not a requester's choice,
	// so it may be under $MQTT.pub.
	Push(needsCommit bool, dest, reply, shownSubject, header, payload []byte) bool
	// ReportReceiver must directly follow a successful Deliver or Push, with the same needsCommit. It calls
	// Consumer.RecordSent once the message has been sent.
	ReportReceiver(needsCommit bool, c *Consumer, s Sending)
	// PublishAdvisory publishes an advisory; see events.Publish.
	PublishAdvisory(subj, typ string, body func(events.Advisory) any)
	// Observe takes what has happened to a message of c. It changes nothing but what is reported.
	Observe(c *Consumer, e event.Event)
	// IsFollowing reports whether somebody follows the message at seq.
	IsFollowing(seq uint64) bool

	// EnqueueForConsumer queues a client's message, and reports whether the queue had space. The stream's goroutine
	// later passes the message to the consumer's Handle method.
	EnqueueForConsumer(c *Consumer, kind MessageKind, p *core.Publisher, m *core.Msg) bool
	// Enqueue queues fn to run on the stream's goroutine.
	Enqueue(fn func())
	// WakeConsumer schedules a call of the consumer's Deliver method. The stream makes the call after it has handled
	// its current or next batch of input.
	WakeConsumer(c *Consumer)
	// WakeConsumerAfterCommit calls WakeConsumer when the Raft group has committed its next entry.
	WakeConsumerAfterCommit(c *Consumer)
	// DeleteConsumer closes and deletes the consumer. If that fails with a disk error, the consumer keeps running.
	DeleteConsumer(c *Consumer) error
}

// Env holds the dependencies and settings that all consumers of one stream share. Only Shared, Latencies,
// SavedOutcomes and the unexported fields change, on the stream's goroutine.
type Env struct {
	Stream     string    // the stream's name
	Created    time.Time // when the stream was created
	Account    *core.Account
	Messages   store.IncrementalStream
	Clock      *clock.Clock
	Log        core.Logger
	FS         vfs.FS
	Dir        string            // the stream's directory, or "" for a memory stream
	Replicated bool              // the stream is replicated
	Clustered  bool              // the server belongs to a JetStream cluster
	Interest   *InterestNotifier // watches the deliver subjects of push consumers for subscribers

	Domain          string       // the JetStream domain, or ""
	FullAckSubjects *atomic.Bool // acknowledgement subjects include the domain and account; nil for never
	MaxPayload      int64        // the server's max_payload, in bytes
	// MaxAckPending returns the server's or account's limit on a consumer's max_ack_pending, or 0 if there is no
	// limit.
	MaxAckPending func() int
	// MayStoreMarks reports whether all servers that may get the stream can read store.Marks.
	MayStoreMarks func() bool
	// PullsChanged, if not nil, is called when a pull request starts (isNew) or stops waiting. It must be very cheap.
	PullsChanged func(isNew bool)
	// Strays has the pull requests whose clients could not be reached. It is nil on a standalone server.
	Strays *StrayPulls

	// Latencies is updated by the consumers.
	Latencies api.StreamLatencies
	event.Shared
	// SavedOutcomes has the results of an earlier leader's AppendOutcomes by name, until the consumers have been
	// opened.
	SavedOutcomes map[string][]byte

	// lastRecounted has, for each wildcard filter, the consumer that last counted its messages after a large removal.
	lastRecounted map[string]*Consumer
	predecessors  predecessors
	meter         *flowMeter // nil until a flow is counted
}

// StateChange describes one modification of a consumer's state, such as a delivery or an acknowledgement.
type StateChange struct {
	Kind     ChangeKind
	Flag     bool                 // an option of the operation; for example, it makes an Ack cumulative
	Seq      uint64               // the message's stream sequence
	Delivery store.Delivery       // used if Kind is Deliver
	State    *store.ConsumerState // used if Kind is Reset
	Marks    *store.MarkChange    // used if Kind is ChangeMarks
}

// ChangeKind selects the operation that a StateChange performs.
type ChangeKind uint8

// The kinds of changes.
const (
	// Deliver records the delivery in StateChange.Delivery. If StateChange.Flag is set, no acknowledgement is expected.
	Deliver ChangeKind = iota
	// Ack acknowledges the message at StateChange.Seq and, if StateChange.Flag is set, all earlier messages too.
	Ack
	// GiveUp stops the redelivery of the message at StateChange.Seq. If StateChange.Flag is set, the message's delivery
	// count is kept.
	GiveUp
	// Reset replaces the whole state with StateChange.State.
	Reset
	// ChangeMarks applies StateChange.Marks.
	ChangeMarks
)

// Apply applies the change to a consumer's state. It returns 1 if the change is an Ack or GiveUp that affected a
// pending message, and 0 otherwise.
func (ch *StateChange) Apply(to store.Consumer) (count uint64) {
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
	case ChangeMarks:
		to.(store.MarkingConsumer).ChangeMarks(*ch.Marks)
	}
	if done {
		return 1
	}
	return 0
}

// propose applies ch to the consumer's state, and includes it in the stream's next commit; see Stream.Propose.
func (c *Consumer) propose(ch StateChange) uint64 {
	c.deferred.dropOutdated(&ch)
	return c.stream.Propose(c.state, ch)
}
