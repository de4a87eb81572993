package finder

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace/link"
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
		switch m := r.MessageOf(d); {
		case m != nil && isDuplicate(d) && !d.IsOtherMessage():
			duplicates[m] = append(duplicates[m], d)
		case m != nil && m.IsLostTo(d.Consumer) && (m.Removal != nil || d.Reason == drops.MaxDeliveries.String()),
			m.findConsumer(d.Consumer) != nil && r.Judge(d) == Replaced,
			d.Reason == drops.MaxDeliveries.String() && r.Judge(d) == AcknowledgedLater:
			// The consumer's line says the same.
		default:
			others = append(others, d)
		}
	}
	for _, m := range r.Messages {
		t.writeMessage(m, duplicates[m])
	}
	for _, d := range slices.Backward(others) {
		t.writeDrop(d)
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
	if len(duplicates) > 0 {
		facts = append(facts, t.describeRetries(duplicates))
	}
	if t.wasNeverStored(m) {
		facts = append(facts, "acknowledged to its publisher, but not stored: the stream has interest retention, and no consumer wanted it")
	} else if m.Removal != nil {
		facts = append(facts, t.describeRemoval(m))
	}
	if m.Unverified {
		facts = append(facts, "whether it matches --subject, --since and --until is unknown")
	}
	t.WriteString(strings.Join(facts, "; ") + "\n")
	if m.Removal != nil && m.Rollup != nil {
		t.writeIndented(describeRollup(m.Stream, m.Rollup))
	}
	if m.Damaged {
		t.writeRemedy(2, "Check the disk of the stream's server, and "+publishAgain+".")
	}
	width := 0
	for _, c := range m.Consumers {
		width = max(width, min(utf8.RuneCountInString(wording.Text(c.Name)), maxConsumerColumn))
	}
	for _, c := range m.Consumers {
		fmt.Fprintf(t, "  %-*s   %s\n", width, wording.Text(c.Name), t.describeState(m, &c))
		remedy := t.writeConsumerCause(m, &c, width+5)
		if remedy == "" || c.Missed { // a healthy consumer would not get it either
			remedy = remedyForConsumer(m, &c)
		}
		t.writeRemedy(width+5, remedy)
	}
	if advice := adviseOnReplacement(m); advice != "" && t.claimFirstMention(advice) {
		t.writeIndented(advice)
	}
	t.writeLackOfConsumers(m)
	if t.query.Seq != 0 && m.Stream == t.query.Stream && (m.Removal == nil || m.RemovedBy == api.RemovedByUnknown) {
		t.writeIndented(t.describeYoungStream())
	}
	for i := range m.MissingCopies {
		t.writeMissingCopy(&m.MissingCopies[i])
	}
	if m.ConsumersRedacted {
		t.WriteString("  Consumers with a filter are left out, because their states would tell the subject.\n")
	}
	if m.MatchesNoConsumer() {
		t.WriteString("  No consumer's filter matches this message, so none of them delivers it.\n")
	}
	if m.Truncated {
		t.WriteString("  Its subject or id is cut off or left out, to fit max_payload or the limit on an id's length.\n")
	}
	if i := slices.IndexFunc(duplicates, func(d *drops.Entry) bool { return d.Detail != drops.DuplicateSame }); i >= 0 {
		fmt.Fprintf(t, "  Whether the duplicate of %s was a retry or another message is unknown: %s.\n",
			t.clock(duplicates[i].Time), wording.Text(cmp.Or(duplicates[i].Detail, "its record does not say")))
	}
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
		if d.From != nil && !slices.Contains(senders, describeSender(d.From)) {
			senders = append(senders, describeSender(d.From))
		}
	}
	text := "sent again at " + wording.List(times) + ", a duplicate"
	if len(senders) > 0 {
		text += ", " + wording.List(senders)
	}
	return text
}

var removalTexts = map[api.RemovalCause]string{
	api.RemovedByAck: "removed, because no consumer needed it any more,", api.RemovedByPurge: "removed by a purge",
	api.RemovedByDelete: "removed by a delete", api.RemovedByRollup: "removed by a rollup",
}

func (t *resultText) describeRemoval(m *Message) string {
	r := m.Removal
	if r.RemovedBy == api.RemovedByUnknown {
		return "removed; the cause is unknown, because the stream's leader has no record of it"
	}
	text := cmp.Or(removalTexts[r.RemovedBy], "removed by "+wording.Text(string(r.RemovedBy)))
	// The end of a consumer removes messages in the same way, so only a consumer's state shows an acknowledgement.
	isAcknowledged := func(c api.ConsumerMessageState) bool { return c.State == api.StateAcknowledged }
	if r.RemovedBy == api.RemovedByAck && slices.ContainsFunc(m.Consumers, isAcknowledged) {
		text = strings.TrimSuffix(text, ",") + " (acknowledged),"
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
		text += ", at the request of " + describeParty(&drops.Party{Kind: by.Kind, Name: by.Name, User: by.User})
	}
	return text
}

func describeRollup(stream string, r *api.RollupMessage) string {
	text := fmt.Sprintf("The rollup was %s %d", wording.Text(stream), r.Seq)
	if r.ID != "" {
		text += ", id " + wording.Text(r.ID)
	}
	if r.Subject != "" {
		text += ", on " + wording.Text(r.Subject)
	}
	switch r.Scope {
	case "all":
		return text + ". Its header Nats-Rollup: all removed the earlier messages on all subjects."
	case "sub":
		return text + ". Its header Nats-Rollup: sub removed the earlier messages on its subject."
	}
	return text + "."
}

func (t *resultText) describeState(m *Message, c *api.ConsumerMessageState) string {
	at, deliveries := "", describeDeliveries(c)
	if c.Time != nil {
		at = " at " + t.clock(*c.Time)
	}
	text := wording.Text(string(c.State))
	switch c.State {
	case api.StateFiltered:
		text = strings.TrimSpace("does not match its filter " + wording.ListFunc(c.Filters, wording.Text))
	case api.StateBeforeStart:
		text = "lies before its start"
	case api.StateWaiting:
		switch {
		case c.Uncertain:
			text = "perhaps lost"
		case c.Missed:
			text = "lost"
		case m.Removal != nil || m.Damaged:
			text = "not delivered"
		case c.Ahead > 0:
			text += ", behind "
			if c.AheadAtMost {
				text += "at most "
			}
			text += wording.CountThousands(c.Ahead, "other")
		default:
			text += ", next in line"
		}
	case api.StateUnacknowledged:
		text += deliveries
		if c.NextDelivery != nil {
			text += "; due again at " + t.clock(*c.NextDelivery)
		}
	case api.StateTerminated:
		text += at + deliveries
		if c.Reason != "" {
			text += ", with the reason " + strconv.Quote(c.Reason)
		}
	case api.StateMaxDeliveries:
		text = "given up" + at + deliveries
	case api.StateSettled:
		text = "settled in an unknown way, so a loss cannot be ruled out"
	case api.StateAcknowledged:
		if c.Deliveries > 1 && c.Time == nil { // a late acknowledgement has a detail that continues the word
			text += deliveries
		}
		if c.Implied && c.Detail == "" {
			text += ", perhaps only by the acknowledgement of a later message, because ack_policy is all"
		}
		if h := c.Holder; c.Deliveries <= 1 && nameClient(h) != "" {
			text += "; it was delivered to " + describeParty(&drops.Party{Name: h.Name, User: h.User})
		}
	}
	if c.Detail != "" {
		text += ": " + wording.Text(c.Detail)
	}
	if c.State == api.StateAcknowledged && c.Deliveries > 1 && c.Time != nil {
		text += "; it had " + strings.TrimPrefix(deliveries, ", after ")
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
	if d.Seq != 0 && isDuplicate(d) {
		facts = append(facts, fmt.Sprintf("the original is %s %d", wording.Text(d.Stream), d.Seq))
	} else if d.Seq != 0 {
		facts = append(facts, fmt.Sprintf("message %s %d", wording.Text(d.Stream), d.Seq))
	}
	if d.Consumer != "" {
		facts = append(facts, "for consumer "+wording.Text(d.Consumer))
	}
	if d.To != nil && !isDuplicate(d) && (d.Consumer == "" || IsDelivery(d)) {
		facts = append(facts, "to "+describeParty(d.To))
	}
	if d.Server != "" {
		facts = append(facts, "on "+formatName(d.Server))
	}
	outcome := t.result.Judge(d)
	m := t.result.MessageOf(d)
	if outcome == StoredAnyway && d.Seq == 0 {
		at := position{m.Stream, m.Seq}
		if m.isCopyFrom(d.Stream) {
			at = position{d.Stream, m.CopyOf.Seq}
		}
		facts = append(facts, fmt.Sprintf("no loss, because it was stored as %s %d", wording.Text(at.stream), at.seq))
	} else if text := outcomeTexts[outcome]; text != "" {
		facts = append(facts, text)
	}
	t.writeIndented(strings.Join(facts, "; "))
	remedy := t.writeAbsence(d)
	if d.Reason == drops.NoInterest.String() && t.claimFirstMention("subject "+d.Subject) {
		t.writeIndented(t.describeSubjectHint(d.Subject, d.Time))
	}
	if outcome == Lost {
		t.writeRemedy(2, remedy)
	}
}

var outcomeTexts = map[Outcome]string{
	Conflict:          "no loss, because another writer of the key was first, and this one got the error",
	AcknowledgedLater: "no loss, because another delivery was acknowledged",
	ReadAgain:         "no loss, because the client of an ordered consumer asks for it again",
	ConsumerGone:      "no known loss: that consumer is gone, and the client of an ordered consumer goes on with a new one",
	Settled:           "no known loss: the consumer has settled it since",
	Replaced:          "no loss, because a newer value has replaced it, as the stream is configured",
}

// describeSender names the sender in a record. If that is a link, the publisher is behind it.
func describeSender(p *drops.Party) string {
	if p.Kind == "Router" && p.Name != "" { // a route does not say which connection a message came from
		return "from a publisher on or behind server " + formatName(p.Name)
	}
	if p.Kind == "Router" || p.Kind == "Gateway" || p.Kind == "Leafnode" {
		return "from a publisher behind " + describeParty(p)
	}
	return "from " + describeParty(p)
}

// describeParty returns a text such as `client mailer (user app)`.
func describeParty(p *drops.Party) string {
	text := wording.Text(strings.ToLower(cmp.Or(p.Kind, "Client")))
	if p.Name != "" {
		text += " " + formatName(p.Name)
	} else if p.ID != 0 {
		text += fmt.Sprint(" ", p.ID)
	}
	if p.User != "" {
		text += " (user " + wording.Text(p.User) + ")"
	}
	return text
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
	return fmt.Sprintf("%s (%s ago)", t.clock(at), wording.Age(cmp.Or(now, t.now).Sub(at)))
}

// formatName makes the name of a server or client safe to print, and shortens it if it is a server id.
func formatName(name string) string { return wording.Name(link.ShortName(name)) }
