package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/trace"
)

// Limits of a chart. Its headline counts what it leaves out.
const (
	MaxConsumers = 100 // of one stored message; the worst and the slowest are shown
	MaxAttempts  = 10  // of one consumer; the first, the last ones and the longest in between are shown
	MaxRows      = 1000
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
	Client              string
	End                 string
	Status              Status // of End
	Waited, Took        string
	Bars                []Bar
	IsSlowest           bool // the row has the longest attempt of the consumer that the headline calls the slowest
}

// BarKind says how the time of a bar was spent.
type BarKind string

// The kinds of bars.
const (
	WayBar       BarKind = "way"     // through the servers, and into a stream
	WaitBar      BarKind = "wait"    // in the stream, before an attempt
	StillWaitBar BarKind = "waiting" // likewise, and not over yet
	HandledBar   BarKind = "handled" // an attempt that has succeeded
	FailedBar    BarKind = "failed"  // one that has not
	RunningBar   BarKind = "running" // one that is not over yet
	UnknownBar   BarKind = "unknown" // one whose end is unknown
	MarkBar      BarKind = "mark"    // a moment
)

// Bar is a span of time since the first publish.
type Bar struct {
	Kind     BarKind
	From, To time.Duration
}

// Chart is the picture of some messages, ready to be drawn.
type Chart struct {
	Headline Headline
	Rows     []Row
	Axis     Axis
	Notes    []string

	placement *placement
}

// NewChart returns the chart of the messages and their effects. A single message has no row of its own.
func NewChart(messages []*Message) *Chart {
	c := &Chart{Headline: Summarize(messages), placement: place(messages)}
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
		}
	}
	c.Axis = NewAxis(times...)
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

// HasMoreThanWay reports whether the chart shows more than that streams have stored one message.
func (c *Chart) HasMoreThanWay() bool {
	return slices.ContainsFunc(c.Rows, func(r Row) bool { return r.Kind != StreamRow || r.Depth > 0 })
}

func (c *Chart) addMessage(m *Message, depth int, hasRow bool) {
	at := c.placement.published[m]
	if hasRow {
		row := Row{Kind: MessageRow, Depth: depth, Name: cmp.Or(m.Subject, "a message"), Client: m.Publisher, End: "published"}
		if !m.Published.IsZero() {
			row.Bars = []Bar{{MarkBar, at, at}}
		}
		c.Rows = append(c.Rows, row)
		depth++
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
	case s.CopiedBy != "" && s.CopyState == Waiting:
		row.End = "still waiting"
		row.Status = Open
		row.Waited = formatKnown(known - from)
		row.Bars = []Bar{{StillWaitBar, from, known}}
	case s.CopiedBy != "" && s.CopyState == Lost:
		row.End, row.Status = "not copied", Failed
	case s.CopiedBy != "" && s.CopyState == Untold:
		row.End, row.Status = "unknown", Unknown
	case !s.Time.IsZero():
		row.Bars = []Bar{{WayBar, from, at}}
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
			rows = append(rows, Row{End: wording.CountThousands(a.Number-number-1, "attempt") + " not shown", Status: Unknown})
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

func (c *Chart) makeAttemptRow(s *Stored, a *Attempt, idleSince time.Time) Row {
	row := Row{Client: a.Client.String(), End: string(a.End), Status: Failed}
	kind := FailedBar
	switch a.End {
	case Acknowledged, Sent:
		row.Status, kind = Done, HandledBar
	case NoAnswerYet:
		row.Status, kind = Open, RunningBar
	case EndUnknown:
		row.Status, kind = Unknown, UnknownBar
	}
	if a.Delay > 0 {
		row.End += ", asking to wait " + wording.SpacedLatency(a.Delay)
	}
	if a.IsAckDenied && row.Status != Done {
		row.End += ", acknowledgement denied"
	}
	if s.Time.IsZero() || cmp.Or(a.Start, a.Ended).IsZero() {
		row.Took = formatKnown(between(a.Start, a.Ended))
		return row
	}
	p := c.placement
	from, to := p.at(s, cmp.Or(a.Start, a.Ended)), p.at(s, cmp.Or(a.Ended, a.Start))
	if a.End == NoAnswerYet {
		to = p.known[s]
	}
	if !idleSince.IsZero() && !a.Start.IsZero() {
		// A wait can be too short for the clock, and earlier releases measure none within a turn.
		row.Waited = cmp.Or(formatKnown(between(idleSince, a.Start)), "at once")
		row.Bars = append(row.Bars, Bar{WaitBar, p.at(s, idleSince), from})
	}
	row.Took, row.Bars = formatKnown(to-from), append(row.Bars, Bar{kind, from, to})
	return row
}

// makeStateRow returns the row for what follows the consumer's last attempt, if anything does.
func (c *Chart) makeStateRow(s *Stored, consumer *Consumer, idleSince time.Time) (Row, bool) {
	var end End
	if last := consumer.lastAttempt(); last != nil {
		end = last.End
	}
	late := consumer.findLateAnswer(Acknowledged)
	var row Row
	switch state := consumer.State; {
	case consumer.isOpen() && !s.Unfollowed.IsZero():
		row = Row{End: "then not followed", Status: Unknown}
	case state == Skipped:
		row = Row{End: "skipped", Status: Unknown}
	case state == Waiting:
		row = Row{End: "still waiting", Status: Open}
	case state == Working && end != NoAnswerYet:
		row = Row{End: string(NoAnswerYet), Status: Open}
	case state == GivenUp:
		row = Row{End: "given up", Status: Failed}
	case state == Terminated && end != Termination:
		row = Row{Client: consumer.responsibleClient().String(), End: string(Termination), Status: Failed}
	case state == Lost:
		row = Row{End: "removed first", Status: Failed}
	case state == Untold && end != EndUnknown:
		row = Row{End: string(EndUnknown), Status: Unknown}
	case state == Handled && late != nil:
		row = Row{Client: late.Client.String(), End: "acknowledged late", Status: Done, Took: formatKnown(late.duration())}
	case state == Handled && end != Acknowledged && end != Sent:
		row = Row{End: string(Acknowledged), Status: Done}
	default:
		return row, false
	}
	if s.Time.IsZero() || idleSince.IsZero() {
		return row, true
	}
	p := c.placement
	from := p.at(s, idleSince)
	switch {
	case consumer.State == Waiting:
		row.Waited, row.Bars = formatKnown(p.known[s]-from), []Bar{{StillWaitBar, from, p.known[s]}}
	case consumer.State == Lost && !consumer.Settled.IsZero():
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
	return wording.SpacedLatency(d)
}
