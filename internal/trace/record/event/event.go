// Package event has the one vocabulary for what happens to a message in a stream, and keeps what a leader has seen.
//
// A stream or consumer reports each thing once, as an Event, of which the stream makes lifecycle events, spans and
// records in the history. A consumer's Observer first keeps what find and the diagnosis need, and completes the event.
// It can only read its consumer, and nothing that it keeps decides a delivery or a removal. What it has evicted is
// unknown, and never taken for acknowledged. [I-21] [I-90]
package event

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Kind is what has happened to a message.
type Kind uint8

// The kinds of events. The zero Kind is none.
const (
	Stored       Kind = iota + 1 // the stream has committed it
	Delivered                    // a consumer has sent it
	Acknowledged                 // also by another acknowledgement; see Event.IsImplied
	Nak                          // the client has asked for it again
	TimedOut                     // the ack wait of a delivery has ended
	Terminated                   // the client has sent +TERM
	GivenUp                      // the consumer has reached max_deliver
	Copied                       // a mirror or source has stored it
	Discarded                    // a stream has not stored it, and never will
	Removed                      // the stream has removed it
	Fired                        // it was a schedule, and has produced its last message
	Republished                  // the stream has published it on its republish subject
)

// Failure is how a delivery has failed. It is zero if that is unknown.
type Failure struct {
	Kind      Kind
	IsDelayed bool // for a NAK that has asked for a delay
}

// Event is one thing that has happened to one message. It names only what was seen. Fields that are unknown or do not
// apply are zero.
type Event struct {
	Kind Kind
	// After is, for GivenUp, how the last delivery has failed. For an acknowledgement that comes late, it is what had
	// happened before: a NAK or timeout, or that the message was given up or removed.
	After Failure
	// IsImplied is set if the event follows from one about a later message: a cumulative acknowledgement, or the
	// progress of a mirror or source. Such an event has no client.
	IsImplied bool
	IsLast    bool // see trace.Life
	Seq       uint64
	Delivery  uint64               // the delivery that it is about, 1 for the first
	Time      int64                // of the stream, in Unix nanoseconds
	Client    *core.ClientIdentity // has got that delivery
	// Took is, for a first delivery, how long the message has waited for it. For the end of a delivery, it is how long
	// the client has had the message.
	Took time.Duration
	// Delay is for how long a NAK has postponed the next delivery.
	Delay time.Duration
	// Detail is the text after +TERM, the api.RemovalCause of a removal, the drops.Reason for which a mirror or source
	// has discarded the message, or the subject on which it was republished.
	Detail string
	// Message is set if the message is at hand, and then only for the time of the call.
	Message *store.Record
	// Drop is set if the stream itself has discarded the message, and then only for the time of the call. Such an event
	// has no Seq.
	Drop *Drop
}

// Drop is what a stream knows about a message that it drops. Any field may be zero. [I-30]
type Drop struct {
	Reason           drops.Reason
	NumOthers        int64 // further messages that are dropped with it
	Subject, Header  []byte
	Payload          []byte // only compared or measured
	Published, Reply []byte // the subjects that its publisher has given it, if it has one
	Sender           *core.Conn
	Seq              uint64 // for a duplicate, the sequence of the original
	Detail           string
	Refusal          *api.Error // what the publisher gets; it replaces Detail
	Origin           string     // the stream from which it is mirrored or sourced
	OriginSeq        uint64

	IsUncommitted bool // the commit of the message has failed
}
