package timeline

import (
	"cmp"
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// MaxEvents is the number of lifecycle events of one message that a timeline takes in.
const MaxEvents = 5000

// builder holds the indexes with which Build finds the place of an event.
type builder struct {
	message   *Message
	stored    map[storedKey]*Stored
	arrivals  map[*Stored]time.Time // when the message reached the stream's server
	consumers map[consumerKey]*Consumer
	feeders   map[consumerKey]*Stored // the copy that a consumer feeds
	copies    map[string]*Stored      // by the name of their stream
}

type storedKey struct {
	stream string
	seq    uint64
}

type consumerKey struct {
	stored *Stored
	name   string
}

// Build returns the timeline of the message with the trace root, which may be nil. The events of each stream must be in
// their order, but some may be missing. age is the time since the publish; see Message.Age.
func Build(root *link.Node, events []trace.Life, age time.Duration) *Message {
	m := &Message{Age: age, IsCut: len(events) > MaxEvents}
	b := &builder{
		message: m, stored: make(map[storedKey]*Stored), arrivals: make(map[*Stored]time.Time),
		consumers: make(map[consumerKey]*Consumer), feeders: make(map[consumerKey]*Stored), copies: make(map[string]*Stored),
	}
	if root != nil {
		b.addTrace(m, root)
	}
	for i := range events[:min(len(events), MaxEvents)] {
		b.addEvent(&events[i])
		m.Subject = cmp.Or(m.Subject, events[i].Subject)
	}
	walkStored(m.Stored, func(s *Stored) { s.closeConsumers(m.IsCut) })
	if root == nil && len(m.Stored) > 0 {
		m.Published = m.Stored[0].Time
	}
	return m
}

// addTrace adds the message's way into its streams.
func (b *builder) addTrace(m *Message, root *link.Node) {
	in := root.Message.Ingress()
	m.Subject = in.Subject
	m.Publisher = in.Name
	m.Published = in.Time
	m.Context, _ = root.Message.Request.Context()
	clocks := NewClocks(root, nil)
	root.Walk(func(n *link.Node) {
		if id, ok := parseSpanID(n.Message.Span); ok {
			m.Spans = append(m.Spans, id)
		}
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			at := clocks.EventTime(n, e)
			m.Took = max(m.Took, at)
			if isStoring(e) {
				s := &Stored{Stream: e.Stream, Seq: e.Seq, Server: n.Message.Server.Name, Time: e.Time, After: at}
				m.Stored = append(m.Stored, s)
				b.stored[storedKey{e.Stream, e.Seq}] = s
				b.arrivals[s] = n.Message.Ingress().Time
			}
		}
	})
}

// isStoring reports whether e says that a stream has stored the message.
func isStoring(e *trace.Event) bool {
	return e.Type == trace.JetStreamType && e.Error == "" && e.StoredSubject != "" && !e.NoInterest && !e.Duplicate
}

// parseSpanID returns the span id in a [trace.Message.Span].
func parseSpanID(span string) (id trace.SpanID, ok bool) {
	fields := strings.Split(span, "-")
	if len(fields) != 3 || len(fields[1]) != 2*len(id) {
		return id, false
	}
	_, err := hex.Decode(id[:], []byte(fields[1]))
	return id, err == nil
}

// findStored returns the stored message that e is about, and creates it if the trace does not show it.
func (b *builder) findStored(e *trace.Life) *Stored {
	key, withoutSeq := storedKey{e.Stream, e.Seq}, storedKey{stream: e.Stream}
	s := cmp.Or(b.stored[key], b.stored[withoutSeq]) // a trace has the sequence only on request
	isCopy := e.Type == trace.LifeMirror || e.Type == trace.LifeSource
	switch {
	case s != nil:
	case len(b.message.Stored) > 0 && (isCopy || b.copies[e.Stream] != nil):
		s = b.findCopy(b.message.Stored[0], e.Stream)
	default:
		s = &Stored{Stream: e.Stream}
		b.message.Stored = append(b.message.Stored, s)
	}
	delete(b.stored, withoutSeq)
	b.stored[key] = s
	s.Account, s.Seq = e.Account, e.Seq
	return s
}

// findCopy returns the copy in the named stream, and creates it under origin if it is new or has no name.
func (b *builder) findCopy(origin *Stored, stream string) *Stored {
	s := b.copies[stream]
	if s == nil || stream == "" {
		s = &Stored{Stream: stream, CopiedBy: trace.LifeCopy, CopyState: Waiting}
		b.copies[stream] = s
		origin.Copies = append(origin.Copies, s)
	}
	return s
}

func (b *builder) findConsumer(s *Stored, name string) *Consumer {
	c := b.consumers[consumerKey{s, name}]
	if c == nil {
		c = &Consumer{Name: name, State: Waiting}
		b.consumers[consumerKey{s, name}] = c
		s.Consumers = append(s.Consumers, c)
	}
	return c
}

func (b *builder) addEvent(e *trace.Life) {
	if e.Type == trace.LifeHeartbeat {
		return
	}
	s := b.findStored(e)
	if copied := b.feeders[consumerKey{s, e.Consumer}]; copied != nil {
		copied.addFeederEvent(e)
		return
	}
	switch e.Type {
	case trace.LifeStored:
		b.applyStoredEvent(s, e)
	case trace.LifeCopy:
		b.findCopy(s, e.To).addFeederEvent(e)
	case trace.LifeMirror, trace.LifeSource:
		s.CopiedBy = e.Type
		s.CopyState = Handled
		s.Time = e.Time
	case trace.LifeExpire, trace.LifeDelete, trace.LifeRemove:
		if s.findRemoval() == nil { // a stream may report it in two ways
			s.Marks = append(s.Marks, Mark{Type: e.Type, Time: e.Time, Detail: e.Reason})
		}
	case trace.LifeRepublish:
		s.Marks = append(s.Marks, Mark{Type: e.Type, Time: e.Time, Detail: e.To})
	case trace.LifeEnd:
		if e.Reason != trace.FollowDone && e.Reason != trace.FollowRemoved {
			s.Unfollowed, s.UnfollowedBy = e.Time, e.Reason
		}
	case trace.LifeDeliver, trace.LifeRedeliver, trace.LifeAck, trace.LifeNak, trace.LifeTimeout, trace.LifeTerm,
		trace.LifeMaxDeliveries, trace.LifeSkip, trace.LifeClient:
		b.findConsumer(s, e.Consumer).addEvent(e)
	}
}

// applyStoredEvent takes the time of storing, the consumers and the copies from a LifeStored event.
func (b *builder) applyStoredEvent(s *Stored, e *trace.Life) {
	// A trace has the times at which the message arrived and was confirmed. If the event lies between them, the clocks
	// agree, and the time of the confirmation is kept.
	if arrival, isTraced := b.arrivals[s]; !isTraced || e.Time.Before(arrival) || e.Time.After(s.Time) {
		s.Time = e.Time
	}
	matches := cmp.Or(e.Matches, &trace.LifeMatches{})
	listed := matches.Consumers[:min(len(matches.Consumers), trace.MaxFollowedConsumers)]
	omitted := min(max(matches.Omitted, 0), math.MaxInt32/MaxEvents) // a sum over all events must not overflow
	s.ListsConsumers = true
	s.MoreConsumers = omitted + len(matches.Consumers) - len(listed)
	for _, match := range listed {
		if match.IsCopy {
			b.feeders[consumerKey{s, match.Name}] = b.findCopy(s, match.To)
		} else {
			c := b.findConsumer(s, match.Name)
			c.IsPush = match.IsPush
			c.IsHeldBack = match.IsHeldBack
		}
	}
}

// addFeederEvent takes in an event of the consumer that feeds the copy s. Its deliveries are not shown.
func (s *Stored) addFeederEvent(e *trace.Life) {
	switch {
	case s.CopyState == Handled:
	case e.Type == trace.LifeCopy:
		s.CopyState, s.Time = Handled, e.Time
	case e.Type == trace.LifeSkip: // a mirror or source that reconnects makes a new consumer
		s.CopyState = Untold
	}
}

func (c *Consumer) addEvent(e *trace.Life) {
	switch e.Type {
	case trace.LifeDeliver, trace.LifeRedeliver:
		c.beginAttempt(e)
	case trace.LifeAck:
		c.endAttempt(e, Acknowledged, Handled)
	case trace.LifeNak:
		c.endAttempt(e, Refused, Waiting)
	case trace.LifeTimeout:
		c.endAttempt(e, TimedOut, Waiting)
	case trace.LifeTerm:
		c.endAttempt(e, Termination, Terminated)
	case trace.LifeMaxDeliveries:
		c.endAttempt(e, EndUnknown, GivenUp)
	case trace.LifeSkip:
		if c.isOpen() {
			c.State, c.Settled = Skipped, e.Time
		}
	}
	// The client of a delivery on another server becomes known later.
	for i, a := range slices.Backward(c.Attempts) {
		if a.Number == e.Deliveries {
			c.Attempts[i].Client = cmp.Or(a.Client, Client(e.Client))
			break
		}
	}
}

func (c *Consumer) beginAttempt(e *trace.Life) {
	if last := c.lastAttempt(); last != nil && last.End == NoAnswerYet {
		last.End, last.Ended = EndUnknown, e.Time
	}
	a := Attempt{Number: e.Deliveries, Start: e.Time, End: NoAnswerYet}
	c.State, c.Settled = Working, time.Time{}
	if e.Feed != "" && !e.Acknowledged { // an older server does not tell whether the consumer expects one
		a.End, a.Ended = Sent, e.Time
		c.State = Handled
	}
	c.Attempts = append(c.Attempts, a)
}

// endAttempt ends the running attempt. One that has already ended keeps its end, as when the acknowledgement comes too
// late.
func (c *Consumer) endAttempt(e *trace.Life, end End, next State) {
	if last := c.lastAttempt(); last == nil || last.Number < e.Deliveries { // the event of the delivery is missing
		c.beginAttempt(&trace.Life{Deliveries: e.Deliveries})
	}
	last := c.lastAttempt()
	own := last
	if i := slices.IndexFunc(c.Attempts, func(a Attempt) bool { return a.Number == e.Deliveries }); i >= 0 && e.Deliveries < last.Number {
		own = &c.Attempts[i]
	}
	switch {
	case own.End == NoAnswerYet:
		own.End = end
		own.Ended = e.Time
		own.Delay = e.Delay
	case end == Acknowledged && c.State != Handled, end == Termination && c.isOpen():
		own.LateEnd, own.LateEnded = end, e.Time
	case next == Waiting:
		return // about an attempt that is over
	}
	isLateAck := next == Handled && c.State != Handled
	if !c.isOpen() && !isLateAck {
		return
	}
	c.State = next
	if !c.isOpen() {
		c.Settled = e.Time
	}
}

// findRemoval returns the mark of the message's removal, or nil.
func (s *Stored) findRemoval() *Mark {
	i := slices.IndexFunc(s.Marks, func(m Mark) bool { return m.Type != trace.LifeRepublish })
	if i < 0 {
		return nil
	}
	return &s.Marks[i]
}

// closeConsumers corrects the state of the consumers from which no further event will come.
func (s *Stored) closeConsumers(isCut bool) {
	removal := s.findRemoval()
	for _, c := range s.Consumers {
		switch {
		case !c.isOpen():
		case isCut:
			c.State = Untold
		case removal != nil && c.State == Waiting:
			c.State, c.Settled = Lost, removal.Time
		case removal != nil: // its client may still finish the work, but the consumer no longer waits for that
			c.State, c.Settled = Untold, removal.Time
		}
		if last := c.lastAttempt(); !c.isOpen() && last != nil && last.End == NoAnswerYet {
			last.End, last.Ended = EndUnknown, c.Settled
		}
	}
	for _, copied := range s.Copies {
		if copied.CopyState == Waiting && (isCut || removal != nil || !s.Unfollowed.IsZero()) {
			copied.CopyState = Untold
		}
	}
}
