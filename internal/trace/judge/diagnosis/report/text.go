package report

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxPendingRows keeps the diagnosis and its remedy on one screen. The JSON may have more messages.
const maxPendingRows = 10

// formatRedaction returns why subjects and ids are left out. permitErr is the error of the request for a permit, if
// there was one.
func formatRedaction(permitErr error) string {
	if errors.Is(permitErr, nats.ErrMaxPayload) {
		return "Subjects and ids are left out, because the request for them exceeds max_payload. Raise that of the account or user.\n"
	}
	return "Subjects and ids are left out, because the user may not read the stream's messages with STREAM.MSG.GET.\n"
}

// FormatConsumer returns the text about one consumer: the answer and its remedy, and then the details. connection has
// the flags for a suggested command. [I-10]
func FormatConsumer(x *api.ConsumerExplanation, connection string, permitErr error) string {
	var b strings.Builder
	text, verdict := wording.Escape(x.Text), diagnosis.Verdict(&x.ConsumerSummary)
	if at := x.CauseOffset; at > 0 && at < len(x.Text) { // the cause is easier to find at the start of a line
		text = wording.Escape(strings.TrimSpace(x.Text[:at])) + "\n" + wording.Escape(x.Text[at:])
	}
	fmt.Fprintf(&b, "%s > %s %s: %s\n", wording.Text(x.Stream), wording.Text(x.Consumer), verdict, text)
	if x.Cause != api.CauseHealthy {
		if x.Remedy != "" {
			fmt.Fprintf(&b, "Remedy: %s\n", wording.Escape(x.Remedy))
		}
		fmt.Fprintf(&b, "Cause:  %s", wording.Escape(string(x.Cause)))
		if len(x.Also) > 0 {
			fmt.Fprintf(&b, " (also %s)", joinCauses(x.Also))
		}
		b.WriteString("\n")
	}
	writeNotes(&b, x, true, connection)
	if len(x.Pending) > 0 {
		b.WriteString("\n")
		writePendingTable(&b, x)
	}
	var notes strings.Builder
	writeNotes(&notes, x, false, connection)
	if len(x.Unknown) > 0 {
		fmt.Fprintf(&notes, "Could not check %s: %s.\n", joinCauses(x.Unknown), wording.Escape(x.UnknownReason))
	}
	if x.Redacted {
		notes.WriteString(formatRedaction(permitErr))
	}
	if notes.Len() > 0 {
		b.WriteString("\n" + notes.String())
	}
	return b.String()
}

// writeNotes writes either the problems or the other notes, and below each what to do. [I-15]
func writeNotes(b *strings.Builder, x *api.ConsumerExplanation, areProblems bool, connection string) {
	label := "Note:   "
	if areProblems {
		label = "Problem: "
	}
	indent := strings.Repeat(" ", len(label))
	for _, n := range x.Notes {
		if n.Problem != areProblems {
			continue
		}
		b.WriteString(label + wording.Escape(n.Text) + "\n")
		if n.Remedy != "" {
			b.WriteString(indent + wording.Escape(n.Remedy) + "\n")
		}
		if n.Seq > 0 {
			fmt.Fprintf(b, "%sFor the last one: midge find --stream %s --seq %d%s\n", indent, shell.Quote(x.Stream), n.Seq, connection)
		}
	}
}

func writePendingTable(b *strings.Builder, x *api.ConsumerExplanation) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SEQ\tSUBJECT\tID\tDELIVERIES\tFIRST\tNEXT\tHELD BY")
	rows := x.Pending[:min(len(x.Pending), maxPendingRows)]
	for _, m := range rows {
		first := "unknown"
		next := "never"
		holder := "unknown"
		if m.FirstDelivered != nil {
			first = wording.Duration(x.Time.Sub(*m.FirstDelivered)) + " ago"
		}
		if m.NextDelivery != nil {
			next = "due"
			if m.NextDelivery.After(x.Time) {
				next = "in " + wording.Duration(m.NextDelivery.Sub(x.Time))
			}
		}
		if h := m.Holder; h != nil {
			holder = wording.Text(cmp.Or(h.Name, h.User, "a client without a name"))
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\t%s\t%s\t%s\n", m.Seq, wording.Text(cmp.Or(m.Subject, "-")),
			wording.Text(cmp.Or(m.ID, "-")), m.Deliveries, first, next, holder)
	}
	_ = w.Flush() // a strings.Builder does not fail
	if n := x.NumAckPending - len(rows); n > 0 {
		fmt.Fprintf(b, "and %d more\n", n)
	}
}

// Format returns one line for each consumer and source, the unhealthy ones first, and one for each note. [I-11]
func (l *ConsumerList) Format() string {
	var t table
	for _, s := range l.Sources {
		t.add(fmt.Sprintf("%s < %s (%s)", wording.Text(s.Stream), wording.Text(s.Origin), wording.Text(s.Kind)), &s.Diagnosis, true)
	}
	var unknown []api.Cause
	var unknownReasons []string // one for each consumer with unknown causes
	for i, c := range l.Consumers {
		name := wording.Text(c.Stream)
		if c.Consumer != "" {
			name += " > " + wording.Text(c.Consumer)
		}
		if c.Remedy != "" && (i == 0 || l.Consumers[i-1].Cause != c.Cause || l.Consumers[i-1].Remedy == "") { // the others of that cause would mostly repeat it
			c.Text += " Remedy: " + c.Remedy
		}
		t.add(name, &c.Diagnosis, false)
		if len(c.Unknown) > 0 {
			unknownReasons = append(unknownReasons, c.UnknownReason)
			unknown = distinct.Append(unknown, c.Unknown...)
		}
	}
	for _, s := range l.Streams {
		t.add(wording.Text(s.Stream), &api.Diagnosis{Notes: s.Notes}, true)
	}
	var b strings.Builder
	if findings := summary.FormatVerdict(&l.Verdict, false); findings != "" {
		b.WriteString(findings + "\n")
	}
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, t.unhealthy.String(), t.healthy.String())
	_ = w.Flush() // a strings.Builder does not fail
	for _, e := range l.Errors {
		fmt.Fprintf(&b, "%s could not be asked: %s\n", wording.Text(e.Stream), wording.Escape(e.Error))
	}
	if len(l.Consumers)+len(l.Sources)+len(l.Errors) == 0 {
		b.WriteString("There are no consumers, mirrors or sources.\n")
	}
	if n := len(unknownReasons); n > 0 {
		fmt.Fprintf(&b, "\nFor %s, could not check %s: %s.\n", wording.Count(n, "consumer"), joinCauses(unknown), wording.Escape(unknownReasons[0]))
	}
	if l.Stale {
		b.WriteString("\nThe cluster has no meta leader, so the newest streams may be missing.\n")
	}
	if l.Redacted {
		b.WriteString("\n" + formatRedaction(l.PermitError))
	}
	return b.String()
}

// table has the rows of a list, with tabs between the cells.
type table struct{ unhealthy, healthy strings.Builder }

// add adds the rows about a consumer or source, or about a stream if d has no cause. Without hasRemedies, it adds only
// those of problems, and leaves the others to --consumer.
func (t *table) add(name string, d *api.Diagnosis, hasRemedies bool) {
	w := &t.unhealthy
	if (d.Cause == "" || d.Cause == api.CauseHealthy) && !api.HasProblem(d.Notes) {
		w = &t.healthy
	}
	write := func(label, text, remedy string, showsRemedy bool) {
		fmt.Fprintf(w, "%s\t%s\t%s\n", name, wording.Escape(label), wording.Escape(text))
		if showsRemedy && remedy != "" {
			fmt.Fprintf(w, "\t\t%s\n", wording.Escape(remedy))
		}
	}
	if d.Cause == api.CauseHealthy && !d.IsWell() { // the word would deny the problem below it
		write("note", d.Text, "", false)
	} else if d.Cause != "" {
		write(string(d.Cause), d.Text, d.Remedy, hasRemedies)
	}
	for _, n := range d.Notes {
		if n.Problem {
			write("problem", n.Text, n.Remedy, true)
		} else {
			write("note", n.Text, n.Remedy, hasRemedies)
		}
	}
}

func joinCauses(causes []api.Cause) string {
	var names []string
	for _, c := range causes {
		names = append(names, wording.Escape(string(c)))
	}
	return strings.Join(names, ", ")
}
