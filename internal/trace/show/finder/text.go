package finder

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxConsumerColumn is the width beyond which a consumer's name does not indent the states of the others.
const maxConsumerColumn = 30

// ConnectFlags holds the flags that a suggested command needs to reach the same servers. Each flag has a space before
// it.
type ConnectFlags struct {
	SameUser string // with the user's credentials
	AnyUser  string // without them
}

// resultText builds the text output of midge find.
type resultText struct {
	strings.Builder
	result    *Result
	query     *Query
	now       time.Time
	connect   ConnectFlags // for a suggested command
	mentioned []string     // see claimFirstMention
}

// FormatResult returns the text of midge find for the result of q. Times are shown in the location of now.
func FormatResult(r *Result, q *Query, connect ConnectFlags, now time.Time) string {
	t := &resultText{result: r, query: q, now: now, connect: connect}
	duplicates := make(map[*Message][]*drops.Entry)
	var others []*drops.Entry
	for i := range slices.Backward(r.Drops) {
		d := &r.Drops[i]
		switch m, c := r.MessageOf(d), r.findConsumerOf(d); {
		case m != nil && d.IsDuplicate() && !d.IsOtherMessage():
			duplicates[m] = append(duplicates[m], d)
		case c != nil && (c.Missed || c.State == api.StateTerminated || c.State == api.StateMaxDeliveries) && (m.Removal != nil || d.IsGivenUp()),
			c != nil && (r.judge(d) == outcome.ValueReplaced || r.judge(d) == outcome.DeliveredAgain),
			d.Reason == drops.MaxDeliveries.String() && r.judge(d) == outcome.AcknowledgedLater:
			// The consumer's line says the same.
		default:
			others = append(others, d)
		}
	}
	for _, isRelated := range []bool{false, true} {
		messages := slices.DeleteFunc(slices.Clone(r.Messages), func(m *Message) bool { return m.isRelated != isRelated })
		dropped := slices.DeleteFunc(slices.Clone(others), func(d *drops.Entry) bool { return r.isRelated(d) != isRelated })
		if isRelated && len(messages)+len(dropped) > 0 {
			t.WriteString("\nWith the same trace id:\n")
		}
		for _, m := range messages {
			t.writeMessage(m, duplicates[m])
		}
		for _, d := range slices.Backward(dropped) {
			t.writeDrop(d)
		}
	}
	t.writeTimelines()
	if r.IsEmpty() {
		t.writeNothingFound()
	}
	t.WriteString("\n")
	t.writeCoverage()
	t.writeUnknown()
	t.writeNextStep()
	return t.String()
}

// writeMessage writes a message and its consumers. duplicates has its retries, the oldest first.
func (t *resultText) writeMessage(m *Message, duplicates []*drops.Entry) {
	fmt.Fprintf(t, "%s %d  ", wording.Text(m.Stream), m.Seq)
	if m.Subject != "" {
		t.WriteString(wording.Text(m.Subject) + "  ")
	}
	if m.ID != "" && m.ID != t.query.ID {
		t.WriteString("id " + wording.Text(m.ID) + "  ")
	}
	var facts []string
	if !m.Time.IsZero() && !t.wasNeverStored(m) {
		facts = append(facts, "stored "+t.clockAndAgeAt(m.Time, m.now))
	}
	if m.Damaged {
		facts = append(facts, "damaged on disk")
	}
	if o := m.CopyOf; o != nil && o.External {
		facts = append(facts, fmt.Sprintf("a copy of %s %d in another account or domain", wording.Text(o.Stream), o.Seq))
	} else if o != nil {
		facts = append(facts, fmt.Sprintf("a copy of %s %d", wording.Text(o.Stream), o.Seq))
	}
	if m.Schedule {
		facts = append(facts, "a schedule")
	} else if m.firedBy != nil {
		facts = append(facts, fmt.Sprintf("produced by the schedule %s %d", wording.Text(m.Stream), m.firedBy.Seq))
	}
	if len(duplicates) > 0 {
		facts = append(facts, t.describeRetries(duplicates))
	}
	if t.wasNeverStored(m) {
		facts = append(facts, outcome.NeverStored)
	} else if m.Removal != nil {
		facts = append(facts, t.describeRemoval(m))
	}
	if m.Unverified {
		facts = append(facts, "whether it matches --subject, --since and --until is unknown")
	}
	t.WriteString(strings.Join(t.appendTraceID(facts, m.traceID()), "; ") + "\n")
	if m.Removal != nil && m.Rollup != nil {
		t.writeIndented(outcome.DescribeRollup(m.Stream, m.Rollup))
	}
	findings := (&timeline.Message{Stored: []*timeline.Stored{m.buildStored()}}).Headline().Verdict
	if f := findings.Find(outcome.Damaged, outcome.JobLost); f != nil {
		t.writeRemedy(2, f.Remedy())
	}
	width := 0
	for _, c := range m.Consumers {
		width = max(width, min(utf8.RuneCountInString(wording.Text(c.Name)), maxConsumerColumn))
	}
	for _, c := range m.Consumers {
		fmt.Fprintf(t, "  %-*s   %s\n", width, wording.Text(c.Name), t.describeState(m, &c))
		remedy := t.writeConsumerCause(m, &c, width+5)
		i := slices.IndexFunc(findings.Findings, func(f outcome.Finding) bool { return f.Name == c.Name && f.Code.IsOfConsumer() })
		if i >= 0 && (remedy == "" || c.Missed) { // a healthy consumer would not get it either
			remedy = findings.Findings[i].Remedy()
		}
		t.writeRemedy(width+5, remedy)
	}
	if m.IsReplaced() {
		isOfAll := m.Rollup != nil && m.Rollup.Scope == "all"
		if advice := outcome.AdviseOnReplacement(m.Stream, m.RemovedBy, isOfAll); advice != "" && t.claimFirstMention(advice) {
			t.writeIndented(advice)
		}
	}
	for _, h := range m.ListHints() {
		if h != outcome.StreamWithoutConsumers || t.claimFirstMention("consumers of "+m.Stream) {
			t.writeIndented(h.String())
		}
	}
	if t.query.Seq == m.Seq && m.Stream == t.query.Stream && (m.Removal == nil || m.RemovedBy == api.RemovedByUnknown) {
		t.writeIndented(t.describeYoungStream())
	}
	for i := range m.MissingCopies {
		t.writeMissingCopy(&m.MissingCopies[i])
	}
	if m.ConsumersRedacted {
		t.WriteString("  Consumers with a filter are left out, because their states would tell the subject.\n")
	}
	if m.Truncated {
		t.WriteString("  Its subject or id is cut off or left out, to fit max_payload or the limit on an id's length.\n")
	}
	if i := slices.IndexFunc(duplicates, func(d *drops.Entry) bool { return !d.IsRetry() }); i >= 0 {
		fmt.Fprintf(t, "  Whether the duplicate of %s was a retry or another message is unknown: %s.\n",
			t.clock(duplicates[i].Time), wording.Text(cmp.Or(duplicates[i].Detail, "its record does not say")))
	}
}

// writeRemedy writes a remedy below what it is for, unless it is empty or has been written before.
func (t *resultText) writeRemedy(indent int, text string) {
	if text != "" && t.claimFirstMention("remedy "+text) {
		fmt.Fprintf(t, "%*sRemedy: %s\n", indent, "", text)
	}
}

// appendTraceID appends a trace id, unless it is empty or the reader already has it.
func (t *resultText) appendTraceID(facts []string, id string) []string {
	if id == "" || id == t.query.TraceID || !t.claimFirstMention("trace "+id) {
		return facts
	}
	return append(facts, "trace id "+wording.Text(id))
}

// wasNeverStored reports whether a drop shows that m only got a sequence.
func (t *resultText) wasNeverStored(m *Message) bool {
	return m.Removal != nil && slices.ContainsFunc(t.result.Drops, func(d drops.Entry) bool {
		return d.Reason == drops.StreamNoInterest.String() && t.result.MessageOf(&d) == m
	})
}

// describeRetries says when a message was sent again, and by whom.
func (t *resultText) describeRetries(duplicates []*drops.Entry) string {
	var times, senders []string
	for _, d := range duplicates {
		times = append(times, t.clock(d.Time))
		if d.From != nil {
			senders = distinct.Append(senders, describeSender(d.From))
		}
	}
	text := "sent again at " + wording.List(times) + ", a duplicate"
	if len(senders) > 0 {
		text += ", " + wording.List(senders)
	}
	return text
}

func (t *resultText) describeRemoval(m *Message) string {
	r, text := m.Removal, m.LabelRemoval()
	if r.RemovedBy == api.RemovedByUnknown {
		return text
	}
	if !r.RemovedAfter.IsZero() && t.clock(r.RemovedAfter) != t.clock(r.RemovedAt) {
		text += " between " + t.clock(r.RemovedAfter) + " and " + t.clockAndAgeAt(r.RemovedAt, m.now)
	} else {
		text += " at " + t.clockAndAgeAt(r.RemovedAt, m.now)
	}
	switch {
	case r.Limit > 0 && r.RemovedBy == api.RemovedByMaxAge:
		text += "; the limit is " + time.Duration(r.Limit).String()
	case r.Limit > 0:
		text += "; the limit is " + wording.Thousands(uint64(r.Limit))
	}
	if by := r.RequestedBy; by != nil && by.OtherAccount {
		text += ", at the request of another account"
	} else if by != nil {
		text += ", at the request of " + outcome.DescribeParty(&drops.Party{Kind: by.Kind, Name: by.Name, User: by.User})
	}
	return text
}

// describeState adds the times and the clients to what has become of m at the consumer c.
func (t *resultText) describeState(m *Message, c *api.ConsumerMessageState) string {
	text, deliveries := m.LabelState(c), describeDeliveries(", after ", c)
	switch c.State {
	case api.StateUnacknowledged:
		text += deliveries
		if c.NextDelivery != nil {
			text += "; due again at " + t.clock(*c.NextDelivery)
		}
	case api.StateTerminated, api.StateMaxDeliveries:
		if c.Time != nil {
			text += " at " + t.clock(*c.Time)
		}
		text += deliveries
		if c.Reason != "" {
			text += ", with the reason " + strconv.Quote(c.Reason)
		}
		if c.Retrying {
			text += ", and waits for its retry"
		}
	case api.StateAcknowledged:
		if c.Deliveries > 1 && c.Time == nil { // a late acknowledgement has a detail that continues the word
			text += deliveries
		}
		text += m.QualifyImplied(c)
		if h := c.Holder; c.Deliveries <= 1 && nameClient(h) != "" {
			text += "; it was delivered to " + outcome.DescribeParty(&drops.Party{Name: h.Name, User: h.User})
		}
	}
	if c.Detail != "" {
		text += ": " + wording.Text(c.Detail)
	}
	if c.State == api.StateAcknowledged && c.Deliveries > 1 && c.Time != nil {
		text += describeDeliveries("; it had ", c)
	}
	return text
}

func (t *resultText) writeDrop(d *drops.Entry) {
	fmt.Fprintf(t, "dropped %s", t.clockAndAge(d.Time))
	if d.Subject != "" {
		t.WriteString("  " + wording.Text(d.Subject))
	}
	if d.ID != "" && d.ID != t.query.ID {
		t.WriteString("  id " + wording.Text(d.ID))
	}
	fmt.Fprintf(t, "  %s: %s\n", wording.Text(d.Reason), d.Explain())
	t.writeIndented(wording.Escape(d.DescribeRenaming()))
	var facts []string
	if d.Detail != "" {
		facts = append(facts, wording.Text(d.Detail))
	}
	if d.From != nil {
		facts = append(facts, describeSender(d.From))
	}
	if d.Seq != 0 && d.IsDuplicate() {
		facts = append(facts, fmt.Sprintf("the original is %s %d", wording.Text(d.Stream), d.Seq))
	} else if d.Seq != 0 {
		facts = append(facts, fmt.Sprintf("message %s %d", wording.Text(d.Stream), d.Seq))
	}
	if t.result.streams[d.Stream].isInOtherDomain(d) {
		facts = append(facts, "in another JetStream domain, "+wording.Text(cmp.Or(d.Domain, "which has no name")))
	}
	if d.Consumer != "" {
		facts = append(facts, "for consumer "+wording.Text(d.Consumer))
	}
	if d.To != nil && !d.IsDuplicate() && (d.Consumer == "" || d.IsDelivery()) {
		facts = append(facts, "to "+outcome.DescribeParty(d.To))
	}
	if d.Server != "" {
		facts = append(facts, "on "+outcome.FormatName(d.Server))
	}
	finding := outcome.Finding{Code: t.result.judge(d)}
	m := t.result.MessageOf(d)
	if (finding.Code == outcome.StoredAnyway || finding.Code == outcome.MaybeStored) && d.Seq == 0 {
		at := position{m.Stream, m.Seq}
		if m.isCopyFrom(d.Stream) {
			at = position{d.Stream, m.CopyOf.Seq}
		}
		finding.Detail = fmt.Sprintf("%s %d", wording.Text(at.stream), at.seq)
	}
	if text := finding.Describe(); text != "" && (finding.Code != outcome.StoredAnyway || d.Seq == 0) {
		facts = append(facts, text)
	}
	t.writeIndented(strings.Join(t.appendTraceID(facts, d.TraceID), "; "))
	remedy := t.writeAbsence(d)
	if d.Reason == drops.NoInterest.String() && t.claimFirstMention("subject "+d.Subject) {
		t.writeIndented(t.result.findSubjectHint(d.Subject).Describe(d.Time, t.clock))
	}
	isLostJob := m != nil && m.IsWorkQueue && d.IsRemoval() && d.Consumer == "" // its message has the remedy
	if (finding.Status() == outcome.Failed && !isLostJob) || (finding.Code == outcome.MaybeMadeGood && !d.IsAskedForAgain()) {
		t.writeRemedy(2, remedy)
	}
}

// describeSender names the sender in a record. If that is a link, the publisher is behind it.
func describeSender(p *drops.Party) string {
	if p.Kind == "Router" && p.Name != "" { // a route does not say which connection a message came from
		return "from a publisher on or behind server " + outcome.FormatName(p.Name)
	}
	if p.Kind == "Router" || p.Kind == "Gateway" || p.Kind == "Leafnode" {
		return "from a publisher behind " + outcome.DescribeParty(p)
	}
	return "from " + outcome.DescribeParty(p)
}

// FormatProgress returns one line about a running search.
func FormatProgress(p Progress, now time.Time) string {
	t := resultText{now: now}
	streams := fmt.Sprintf("%s (%d done)", wording.Count(p.Streams, "stream"), p.StreamsDone)
	return fmt.Sprintf("Searching: %s; %d found", t.describeExtent(p.Messages, streams, p.BackTo, p.now), p.Matches)
}

// clock returns the local time of day, with the date unless that is today's.
func (t *resultText) clock(at time.Time) string {
	at = at.In(t.now.Location())
	if at.Format(time.DateOnly) == t.now.Format(time.DateOnly) {
		return at.Format(time.TimeOnly)
	}
	return at.Format(time.DateTime)
}

func (t *resultText) clockAndAge(at time.Time) string { return t.clockAndAgeAt(at, t.now) }

// clockAndAgeAt is for a time by a stream's clock, which reads now. That is zero if it is unknown.
func (t *resultText) clockAndAgeAt(at, now time.Time) string {
	return fmt.Sprintf("%s (%s ago)", t.clock(at), wording.Duration(cmp.Or(now, t.now).Sub(at)))
}
