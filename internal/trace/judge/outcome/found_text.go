package outcome

// This file has the words for what a search has found. They are safe to print. A function named clock formats a time.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace/link"
)

// LabelState returns the state of m at the consumer c in words that are safe to print.
func (m *Found) LabelState(c *api.ConsumerMessageState) string {
	switch {
	case c.State == api.StateFiltered:
		return strings.TrimSpace("does not match its filter " + wording.ListFunc(c.Filters, wording.Text))
	case c.State == api.StateBeforeStart:
		return "lies before its start"
	case c.Dismissed:
		return "failed, and dismissed"
	case c.State == api.StateMaxDeliveries:
		return "given up"
	case c.State == api.StateSettled:
		return "settled in an unknown way, so a loss cannot be ruled out"
	case c.State != api.StateWaiting:
		return wording.Text(string(c.State))
	case c.Uncertain:
		return "perhaps lost"
	case c.Missed:
		return "lost"
	case m.Removal != nil || m.Damaged:
		return "not delivered"
	case c.Ahead == 0:
		return "waiting, next in line"
	case c.AheadAtMost:
		return "waiting, behind at most " + wording.CountThousands(c.Ahead, "other")
	}
	return "waiting, behind " + wording.CountThousands(c.Ahead, "other")
}

// QualifyImplied returns a clause that continues the label of an acknowledged message, or "". The leader has a clause
// of its own for ack_policy none.
func (m *Found) QualifyImplied(c *api.ConsumerMessageState) string {
	if m.JudgeConsumer(c) != Implied || c.Detail != "" {
		return ""
	}
	return ", perhaps only by the acknowledgement of a later message, because ack_policy is all"
}

// NeverStored takes the place of the removal of a message that has only got a sequence.
const NeverStored = "acknowledged to its publisher, but not stored: the stream has interest retention, and no consumer wanted it"

var removalTexts = map[api.RemovalCause]string{
	api.RemovedByAck: "removed, because no consumer needed it any more,", api.RemovedByPurge: "removed by a purge",
	api.RemovedByDelete: "removed by a delete", api.RemovedByRollup: "removed by a rollup", api.RemovedByFiring: "a schedule, which fired",
}

// LabelRemoval returns why m was removed. Unless the cause is unknown, the time can follow.
func (m *Found) LabelRemoval() string {
	// The end of a consumer removes messages in the same way, so only a consumer's state shows an acknowledgement.
	isAcknowledged := func(c api.ConsumerMessageState) bool { return c.State == api.StateAcknowledged }
	switch {
	case m.RemovedBy == api.RemovedByUnknown:
		return "removed; the cause is unknown, because the stream's leader has no record of it"
	case m.RemovedBy == api.RemovedByAck && !m.MayBeAbandoned() && slices.ContainsFunc(m.Consumers, isAcknowledged):
		return "removed, because no consumer needed it any more (acknowledged),"
	}
	return cmp.Or(removalTexts[m.RemovedBy], "removed by "+wording.Text(string(m.RemovedBy)))
}

// DescribeRollup returns the sentences about the message that has rolled up the stream.
func DescribeRollup(stream string, r *api.RollupMessage) string {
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

// AdviseOnReplacement returns what to do if a replaced message counts, or "". It is no loss, so this is no remedy.
func AdviseOnReplacement(stream string, removedBy api.RemovalCause, isRollupOfAll bool) string {
	const noRollup = "If each message counts, publish without Nats-Rollup, or turn off the stream's allow_rollup_hdrs."
	switch {
	case drops.IsBucket(stream):
		return ""
	case removedBy == api.RemovedByMaxMsgsPerSubject:
		return "If each message counts, raise max_msgs_per_subject, or give each message a subject of its own."
	case isRollupOfAll:
		return "To replace only the messages on one subject, publish with Nats-Rollup: sub. " + noRollup
	}
	return noRollup
}

// MissingCopy is a mirror or sourcing stream in which no copy of a message was found.
type MissingCopy struct {
	Stream string `json:"stream"`
	// Filters are the stream's filters for this origin, if the message matches none. BeforeStart is set if it precedes
	// the opt_start_seq or opt_start_time. Otherwise Source is the diagnosis of midge explain, if the stream is stuck
	// or lags.
	Filters     []string       `json:"filters,omitempty"`
	BeforeStart bool           `json:"before_start,omitempty"`
	Source      *api.Diagnosis `json:"source,omitempty"`
	// Discarded is the record of the drop instead, if the stream has discarded the copy.
	Discarded *drops.Entry `json:"discarded,omitempty"`
}

// Judge returns CopyDiscarded or CopyUnknown, or 0 if the stream does not want a copy.
func (c *MissingCopy) Judge() Code {
	switch {
	case c.Discarded != nil:
		return CopyDiscarded
	case len(c.Filters) > 0 || c.BeforeStart:
		return 0
	}
	return CopyUnknown
}

// Describe returns why the copy is missing, and the remedy or "".
func (c *MissingCopy) Describe(clock func(time.Time) string) (text, remedy string) {
	text = "Stream " + wording.Text(c.Stream) + " has no copy"
	if c.Judge() == CopyUnknown { // it may have had one
		text = "No copy was found in stream " + wording.Text(c.Stream)
	}
	switch d := c.Discarded; {
	case d != nil:
		text += fmt.Sprintf(": it discarded the copy at %s (%s): %s.", clock(d.Time), wording.Text(d.Reason), d.Explain())
		return text, drops.Remedy(d.Reason, &d.Record)
	case len(c.Filters) > 0:
		return text + ": the message does not match its filter " + wording.ListFunc(c.Filters, wording.Text) + ".", ""
	case c.BeforeStart:
		return text + ": the message lies before its opt_start_seq or opt_start_time.", ""
	case c.Source != nil:
		return text + ": " + wording.Escape(c.Source.Text), wording.Escape(c.Source.Remedy)
	}
	return text + ". It may not have taken one yet, or have removed it.", ""
}

// SubjectHint describes how the account's streams relate to a subject on which no message was stored.
type SubjectHint struct {
	Subject string `json:"subject"`
	// Stream has StreamSubject, which matches Subject if Matches is set, and otherwise is the nearest. Both are empty
	// if no stream comes close.
	Stream        string    `json:"stream,omitempty"`
	StreamSubject string    `json:"stream_subject,omitempty"`
	Matches       bool      `json:"matches,omitempty"`
	Created       time.Time `json:"created,omitzero"`    // of the stream
	StoredAs      string    `json:"stored_as,omitempty"` // the result of the stream's subject_transform
	IsImported    bool      `json:"-"`                   // the streams are those of another account
}

// Describe returns a sentence about the stream that the subject was meant for, or "". droppedAt is zero if nothing was
// found on the subject. h may be nil.
func (h *SubjectHint) Describe(droppedAt time.Time, clock func(time.Time) string) string {
	if h == nil {
		return ""
	}
	stream, filter := "stream "+wording.Text(h.Stream), wording.Text(h.StreamSubject)
	if h.IsImported {
		stream += " of the other account"
	}
	var caveat string
	if droppedAt.IsZero() { // a record has the subject after the mapping
		caveat = " If a mapping changes it, search for the result."
	}
	switch {
	case h.Stream == "":
		return "No stream has this subject." + caveat
	case !h.Matches:
		return fmt.Sprintf("No stream has this subject; the nearest is %s, of %s.%s", filter, stream, caveat)
	case droppedAt.IsZero() && h.StoredAs != "":
		return fmt.Sprintf("The subject_transform of %s stores this subject as %s. Search for that.", stream, wording.Text(h.StoredAs))
	case droppedAt.IsZero():
		return ""
	case h.Created.After(droppedAt):
		return fmt.Sprintf("It matches %s of %s, which was created later, at %s.", filter, stream, clock(h.Created))
	case h.IsImported:
		return fmt.Sprintf("It matches %s of %s, but was dropped in this account.", filter, stream)
	}
	return fmt.Sprintf("It matches %s of %s now. The stream may have got that subject later, or been out of reach.", filter, stream)
}

// DescribeParty returns a text such as `client mailer (user app)`.
func DescribeParty(p *drops.Party) string {
	text := wording.Text(strings.ToLower(cmp.Or(p.Kind, "Client")))
	if p.Name != "" {
		text += " " + FormatName(p.Name)
	} else if p.ID != 0 {
		text += fmt.Sprint(" ", p.ID)
	}
	if p.User != "" {
		text += " (user " + wording.Text(p.User) + ")"
	}
	return text
}

// FormatName makes the name of a server or client safe to print, and shortens it if it is a server id.
func FormatName(name string) string { return wording.Name(link.ShortName(name)) }
