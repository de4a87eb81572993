// Package timeline is the model of a stored message's life, from the publish to the last acknowledgement. The terminal,
// the trace page, the live page and midge find all draw it. [D-44]
//
// [Build] makes a [Message] from a trace and lifecycle events, and [Join] puts the messages of one trace id under their
// causes. [Summarize] has package outcome judge them, [NewChart] gives the rows and the axis, and [WriteText] draws
// them in a terminal.
//
// Names come from the network. Only WriteText makes them safe to show.
package timeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Message is one published message. Members that are unknown are zero.
type Message struct {
	Subject   string
	ID        string    // its Nats-Msg-Id
	Publisher string    // the name of the client
	Published time.Time // by the clock of the first server

	// Context is the message's traceparent, and Spans has the ids of the spans that servers have made for it.
	Context trace.SpanContext
	Spans   []trace.SpanID

	// Responder is the client that has responded to it, after ServiceTime.
	Responder   string
	ServiceTime time.Duration

	// Took is how long its way through the servers took.
	Took time.Duration
	// Age is for how long after the publish its fate is known. What still waits is drawn up to there.
	Age time.Duration
	// IsCut is set if it has had more than MaxEvents events.
	IsCut bool

	Stored  []*Stored
	Effects []*Message // the messages that it has caused; see Join
}

// Stored is a message in one stream.
type Stored struct {
	Account, Stream string
	Seq             uint64
	Server          string // that has stored it, and measures the attempts
	// Time is when it was stored. It is by the clock of the stream's server, as are all times below it.
	Time time.Time
	// HasTimeOfOrigin is set if Time is that of the original, which a mirror keeps. When the copy arrived is unknown.
	HasTimeOfOrigin bool
	// After is the time from the publish until then. It is 0 for a copy.
	After time.Duration
	// CopiedBy is set for a copy: to trace.LifeMirror or trace.LifeSource, or trace.LifeCopy if it may be either.
	// Stream may then be unknown.
	CopiedBy trace.LifeType
	// Missing is 0 unless a copy is not known to be stored. DiscardedBy is the reason for outcome.CopyDiscarded.
	Missing     outcome.Code
	DiscardedBy string
	// These are as in outcome.Stored.
	IsWorkQueue, IsDamaged, IsSchedule, HasEffect bool

	// Consumers are those that match the message. There may be others unless ListsConsumers is set.
	Consumers      []*Consumer
	ListsConsumers bool
	MoreConsumers  int // that match too, and of which nothing is known
	Copies         []*Stored
	Marks          []Mark
	// Unfollowed is when the server stopped reporting on the message, and UnfollowedBy is why, such as
	// trace.FollowTimeLimit.
	Unfollowed   time.Time
	UnfollowedBy string
}

// Mark is something that has happened to a stored message without a consumer.
type Mark struct {
	Type   trace.LifeType // trace.LifeExpire, trace.LifeDelete, trace.LifeRemove, trace.LifeFire or trace.LifeRepublish
	Time   time.Time
	Detail string // the subject of a republish, or the cause of a removal
	IsLast bool   // see trace.Life
}

// Consumer is what one consumer has done with a stored message.
type Consumer struct {
	Name  string
	State outcome.Code
	// Settled is when it reached a final state, if that is known.
	Settled time.Time
	// Attempts has the earliest first, and may have gaps.
	Attempts []Attempt
}

// Attempt is one delivery. Members that are unknown are zero.
type Attempt struct {
	Number       uint64 // the delivery count
	Client       Client
	Start, Ended time.Time
	// End is Unacknowledged while it lasts, and then Acknowledged, NAK, TimedOut, Terminated, Implied, Sent or, if that
	// is unknown, Settled.
	End         outcome.Code
	Delay       time.Duration // that a NAK has asked for
	IsAckDenied bool          // permissions have refused the client's answer
	// LateEnd is Acknowledged or Terminated if its client has settled the message so after the attempt had ended.
	LateEnd   outcome.Code
	LateEnded time.Time
}

// duration returns how long the attempt took, up to a late answer if there was one, or 0 if that is unknown.
func (a Attempt) duration() time.Duration { return between(a.Start, cmp.Or(a.LateEnded, a.Ended)) }

// findLongest returns the attempt that took longest, and of equal ones the last. The list must not be empty.
func findLongest(attempts []Attempt) Attempt {
	longest := attempts[0]
	for _, a := range attempts {
		if a.duration() >= longest.duration() {
			longest = a
		}
	}
	return longest
}

// Client is the client that has got a delivery.
type Client struct{ Name, User, Server string }

// String returns the best name that the client has, or "" if it is unknown.
func (c Client) String() string {
	switch {
	case c.Name != "":
		return c.Name
	case c.User != "":
		return "user " + c.User
	case c.Server != "":
		return "on " + link.ShortName(c.Server)
	}
	return ""
}

func (c *Consumer) isOpen() bool { return c.State.Status() == outcome.UnderWay }

// isWaiting reports whether the message waits for a delivery, which may be a further one.
func (c *Consumer) isWaiting() bool { return c.isOpen() && c.State != outcome.Unacknowledged }

func (c *Consumer) isDone() bool { return c.State == outcome.Acknowledged || c.State == outcome.Sent }

// lastAttempt returns the latest attempt, or nil.
func (c *Consumer) lastAttempt() *Attempt {
	if len(c.Attempts) == 0 {
		return nil
	}
	return &c.Attempts[len(c.Attempts)-1]
}

// findLateAnswer returns the attempt whose client has settled the message with end after that attempt, or nil.
func (c *Consumer) findLateAnswer(end outcome.Code) *Attempt {
	if i := slices.IndexFunc(c.Attempts, func(a Attempt) bool { return a.LateEnd == end }); i >= 0 {
		return &c.Attempts[i]
	}
	return nil
}

// responsibleClient returns the client that has terminated the message, or else the one that has got it last.
func (c *Consumer) responsibleClient() Client {
	a := c.lastAttempt()
	if a != nil && c.State == outcome.Terminated && a.End != outcome.Terminated {
		a = c.findLateAnswer(outcome.Terminated)
	}
	if a == nil || a.End == outcome.Implied {
		return Client{}
	}
	return a.Client
}

// settledAt returns when the consumer was done with the message, or the zero time.
func (c *Consumer) settledAt() time.Time {
	if last := c.lastAttempt(); last != nil && c.isDone() {
		return cmp.Or(c.Settled, last.Ended)
	}
	return c.Settled
}

// walkMessages calls f for the messages and their effects, causes first.
func walkMessages(list []*Message, f func(*Message)) {
	for _, m := range list {
		f(m)
		walkMessages(m.Effects, f)
	}
}

// walkStored calls f for the stored messages and their copies, originals first.
func walkStored(list []*Stored, f func(*Stored)) {
	for _, s := range list {
		f(s)
		walkStored(s.Copies, f)
	}
}
