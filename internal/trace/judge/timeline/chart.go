package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/trace"
)

// Limits of a chart. Its headline counts what it leaves out.
const (
	MaxConsumers = 100 // of one stored message; the worst and the slowest are shown
	MaxAttempts  = 10  // of one consumer; the first, the last ones and the longest in between are shown
	MaxRows      = 1000
	maxIDRunes   = 100
)

const mirrorNote = "A mirror keeps the time of the original, so whether the message waited for the mirror or for its consumer is unknown."

// RowKind says what a row of a chart is about.
type RowKind string

// The kinds of rows.
const (
	MessageRow  RowKind = "message"
	StreamRow   RowKind = "stream"
	ConsumerRow RowKind = "consumer" // its first attempt, or its wait
	AttemptRow  RowKind = "attempt"  // a further row of the consumer above
	NoteRow     RowKind = "note"
)

// Row is one row of a chart. Its texts are empty if they are unknown or do not apply.
type Row struct {
	Kind  RowKind
	Depth int
	// Before, Name and After are the label. Only Name comes from the network.
	Before, Name, After string
	ID                  string // of a message; it comes from the network
	Client              string
	End                 string
	Status              outcome.Status // of End
	Waited, Took        string
	Bars                []Bar
	IsSlowest           bool // the row has the longest attempt of the consumer that the headline calls the slowest
}

// BarKind says how the time of a bar was spent.
type BarKind string

// The kinds of bars.
const (
	WayBar       BarKind = "way"      // through the servers, and into a stream
	WaitBar      BarKind = "wait"     // in the stream, before an attempt
	StillWaitBar BarKind = "waiting"  // likewise, and not over yet
	HandledBar   BarKind = "handled"  // an attempt that has succeeded
	FailedBar    BarKind = "failed"   // one that has not
	RunningBar   BarKind = "running"  // one that is not over yet
	UnknownBar   BarKind = "unknown"  // one whose end is unknown
	ResponseBar  BarKind = "response" // with the responder of a request
	MarkBar      BarKind = "mark"     // a moment
)

// Bar is a span of time since the first publish.
type Bar struct {
	Kind     BarKind
	From, To time.Duration
}

// Chart is the picture of some messages, ready to be drawn.
type Chart struct {
	Headline Headline
	// Identity has the trace id of the messages, and the id of a single one, as far as they are known. It comes from
	// the network.
	Identity string
	Rows     []Row
	Axis     Axis
	Notes    []string

	placement *placement
	work      []Bar // the bars that are no wait, be it for a delivery or for a timeout
}

// NewChart returns the chart of the messages and their effects. A single message has no row of its own.
func NewChart(messages []*Message) *Chart {
	c := &Chart{Headline: Summarize(messages), Identity: describeIdentity(messages), placement: place(messages)}
	for _, m := range messages {
		c.addMessage(m, 0, len(messages) > 1 || len(m.Effects) > 0)
	}
	if more := len(c.Rows) - MaxRows; more > 0 {
		c.Rows = append(c.Rows[:MaxRows], Row{Kind: NoteRow, Before: wording.CountThousands(more, "more row")})
	}
	var times []time.Duration
	for _, m := range messages {
		times = append(times, c.placement.published[m]+m.Took)
	}
	for i := range c.Rows {
		for _, b := range c.Rows[i].Bars {
			times = append(times, b.To)
			if b.Kind == WayBar || b.Kind == ResponseBar {
				c.work = append(c.work, b)
			}
		}
	}
	c.Axis = newWorkAxis(times, c.work)
	if c.placement.isSkewed {
		c.Notes = append(c.Notes, "The clocks of the servers differ, so the time from a message to its copy or effect is unknown.")
	}
	walkMessages(messages, func(m *Message) {
		if m.IsCut {
			c.Notes = append(c.Notes, fmt.Sprintf("A message has had more than %d events; the later ones are left out.", MaxEvents))
		}
	})
	return c
}

func describeIdentity(messages []*Message) string {
	var parts []string
	if len(messages) == 1 && len(messages[0].Effects) == 0 && messages[0].ID != "" {
		parts = append(parts, "id "+wording.Truncate(messages[0].ID, maxIDRunes))
	}
	if i := slices.IndexFunc(messages, func(m *Message) bool { return m.Context.TraceID != trace.TraceID{} }); i >= 0 {
		parts = append(parts, "trace id "+messages[i].Context.TraceID.String())
	}
	return strings.Join(parts, ", ")
}

// HasMoreThanWay reports whether the chart shows more than that streams have stored one message.
func (c *Chart) HasMoreThanWay() bool {
	return slices.ContainsFunc(c.Rows, func(r Row) bool { return r.Kind != StreamRow || r.Depth > 0 })
}

func (c *Chart) addMessage(m *Message, depth int, hasRow bool) {
	at := c.placement.published[m]
	if hasRow {
		row := Row{Kind: MessageRow, Depth: depth, Name: cmp.Or(m.Subject, "a message"), ID: m.ID, Client: m.Publisher, End: "published"}
		if !m.Published.IsZero() {
			row.Bars = []Bar{{MarkBar, at, at}}
		}
		c.Rows = append(c.Rows, row)
		depth++
	}
	if m.Responder != "" && (hasRow || len(m.Stored) > 0) { // a request alone has its way, which shows the responder
		from := at + m.Took
		c.Rows = append(c.Rows, Row{
			Kind: NoteRow, Depth: depth, Before: "request", Client: m.Responder, End: "responded", Took: formatKnown(m.ServiceTime),
			Bars: []Bar{{ResponseBar, from, from + max(m.ServiceTime, 0)}},
		})
	}
	for _, s := range m.Stored {
		c.addStored(s, depth, at)
	}
	for _, effect := range m.Effects {
		c.addMessage(effect, depth, true)
	}
}

// addStored adds the rows of a stored message, which left its publisher or its original at the time from.
func (c *Chart) addStored(s *Stored, depth int, from time.Duration) {
	at := c.placement.stored[s]
	row := Row{Kind: StreamRow, Depth: depth, Before: "stream", Name: s.Stream, End: "stored", Took: formatKnown(at - from)}
	if s.CopiedBy != "" {
		row.Before = "copy in"
		row.Name = cmp.Or(s.Stream, unnamedCopy)
		row.End = "copied"
	}
	if s.Seq != 0 {
		row.After = "#" + strconv.FormatUint(s.Seq, 10)
	}
	switch known := c.placement.known[s]; {
	case s.Missing == outcome.CopyWaits:
		row.Waited, row.Bars = formatKnown(known-from), []Bar{{StillWaitBar, from, known}}
	case s.Missing == 0 && !s.Time.IsZero():
		row.Bars = []Bar{{WayBar, from, at}}
	}
	if s.Missing != 0 {
		row.End, row.Status = s.Missing.Label(), s.Missing.Status()
	}
	c.Rows = append(c.Rows, row)
	consumers := sortConsumers(s)
	if s.HasTimeOfOrigin && len(consumers) > 0 && !slices.Contains(c.Notes, mirrorNote) {
		c.Notes = append(c.Notes, mirrorNote)
	}
	for _, consumer := range consumers[:min(len(consumers), MaxConsumers)] {
		c.addConsumer(s, consumer, depth+1)
	}
	if more := max(len(consumers)-MaxConsumers, 0) + s.MoreConsumers; more > 0 {
		c.Rows = append(c.Rows, Row{Kind: NoteRow, Depth: depth + 1, Before: wording.CountThousands(more, "more consumer")})
	}
	for _, mark := range s.Marks {
		c.addMark(s, mark, depth+1)
	}
	for _, copied := range s.Copies {
		c.addStored(copied, depth+1, at)
	}
}

func (c *Chart) addMark(s *Stored, mark Mark, depth int) {
	row := Row{Kind: NoteRow, Depth: depth, Before: "removed"}
	switch mark.Type {
	case trace.LifeRepublish:
		row.Before, row.Name = "republished on", mark.Detail
	case trace.LifeExpire:
		row.Before = "expired"
	case trace.LifeFire:
		row.Before = outcome.Fired.Label()
	case trace.LifeRemove:
		if mark.Detail != "" {
			row.Before, row.Name = "removed by", mark.Detail
		}
	}
	if !mark.Time.IsZero() && !s.Time.IsZero() {
		at := c.placement.at(s, mark.Time)
		row.Waited, row.Bars = formatKnown(at-c.placement.stored[s]), []Bar{{MarkBar, at, at}}
	}
	c.Rows = append(c.Rows, row)
}

// addConsumer adds a row for each attempt, and one for the consumer's state unless its last attempt tells that.
func (c *Chart) addConsumer(s *Stored, consumer *Consumer, depth int) {
	attempts := consumer.Attempts
	if len(attempts) > MaxAttempts {
		recent := len(attempts) - (MaxAttempts - 2)
		attempts = slices.Concat([]Attempt{attempts[0], findLongest(attempts[1:recent])}, attempts[recent:])
	}
	var rows []Row
	idleSince, number := s.Time, uint64(0)
	if s.HasTimeOfOrigin {
		idleSince = time.Time{}
	}
	for _, a := range attempts {
		if a.Number > number+1 {
			rows = append(rows, Row{End: wording.CountThousands(a.Number-number-1, "attempt") + " not shown", Status: outcome.Unknown})
			idleSince = time.Time{}
		}
		row := c.makeAttemptRow(s, &a, idleSince)
		if len(attempts) > 1 || a.Number > 1 {
			row.After = "attempt " + strconv.FormatUint(a.Number, 10)
		}
		row.IsSlowest = consumer == c.Headline.slowest && a == findLongest(attempts)
		rows = append(rows, row)
		idleSince, number = a.Ended, a.Number
	}
	if row, ok := c.makeStateRow(s, consumer, idleSince); ok {
		rows = append(rows, row)
	}
	for i := range rows {
		rows[i].Kind, rows[i].Depth = AttemptRow, depth
	}
	rows[0].Kind, rows[0].Name = ConsumerRow, consumer.Name
	c.Rows = append(c.Rows, rows...)
}

// retriedEnds has the labels of the ends with which an attempt fails, while its message is still under way.
var retriedEnds = map[outcome.Code]string{outcome.NAK: "NAK", outcome.TimedOut: "timed out"}

var attemptBars = map[outcome.Status]BarKind{outcome.Done: HandledBar, outcome.UnderWay: RunningBar, outcome.Unknown: UnknownBar, outcome.Failed: FailedBar}

func (c *Chart) makeAttemptRow(s *Stored, a *Attempt, idleSince time.Time) Row {
	row := Row{Client: a.Client.String(), End: a.End.Label(), Status: a.End.Status()}
	if label := retriedEnds[a.End]; label != "" {
		row.End, row.Status = label, outcome.Failed
	}
	kind := attemptBars[row.Status]
	if a.Delay > 0 {
		row.End += ", asking to wait " + wording.Latency(a.Delay)
	}
	if a.IsAckDenied && row.Status != outcome.Done {
		row.End += ", acknowledgement denied"
	}
	if s.Time.IsZero() || cmp.Or(a.Start, a.Ended).IsZero() {
		row.Took = formatKnown(between(a.Start, a.Ended))
		return row
	}
	p := c.placement
	from, to := p.at(s, cmp.Or(a.Start, a.Ended)), p.at(s, cmp.Or(a.Ended, a.Start))
	if a.End == outcome.Unacknowledged {
		to = p.known[s]
	}
	if !idleSince.IsZero() && !a.Start.IsZero() {
		// A wait can be too short for the clock, and earlier releases measure none within a turn.
		row.Waited = cmp.Or(formatKnown(between(idleSince, a.Start)), "at once")
		row.Bars = append(row.Bars, Bar{WaitBar, p.at(s, idleSince), from})
	}
	row.Took, row.Bars = formatKnown(to-from), append(row.Bars, Bar{kind, from, to})
	if kind == HandledBar || (kind == FailedBar && a.End != outcome.TimedOut) {
		c.work = append(c.work, Bar{kind, from, to})
	}
	return row
}

// makeStateRow returns the row for what follows the consumer's last attempt, if anything does.
func (c *Chart) makeStateRow(s *Stored, consumer *Consumer, idleSince time.Time) (Row, bool) {
	state := consumer.code()
	if consumer.isOpen() && !s.Unfollowed.IsZero() {
		state = outcome.Unfollowed
	}
	row := Row{End: state.Label(), Status: state.Status()}
	last := consumer.lastAttempt()
	switch late := consumer.findLateAnswer(outcome.Acknowledged); {
	case consumer.isDone() && late != nil:
		row.Client, row.Took = late.Client.String(), formatKnown(late.duration())
		row.End += " late"
	case last != nil && last.End == state && retriedEnds[state] == "": // its row says the same
		return row, false
	case state == outcome.Terminated:
		row.Client = consumer.responsibleClient().String()
	}
	if s.Time.IsZero() || idleSince.IsZero() {
		return row, true
	}
	p := c.placement
	from := p.at(s, idleSince)
	switch {
	case consumer.isWaiting():
		row.Waited, row.Bars = formatKnown(p.known[s]-from), []Bar{{StillWaitBar, from, p.known[s]}}
	case consumer.State == outcome.Lost && !consumer.Settled.IsZero():
		to := p.at(s, consumer.Settled)
		row.Waited, row.Bars = formatKnown(to-from), []Bar{{WaitBar, from, to}, {FailedBar, to, to}}
	case !consumer.Settled.IsZero():
		to := p.at(s, consumer.Settled)
		row.Bars = []Bar{{MarkBar, to, to}}
	}
	return row, true
}

// formatKnown formats a duration, or returns "" unless it is positive.
func formatKnown(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return wording.Latency(d)
}
