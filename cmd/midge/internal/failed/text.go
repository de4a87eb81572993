package failed

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/jetstream/api"
)

const maxUnknownLines = 10

func countMessages(n uint64) string { return wording.CountThousands(n, "message") }

func nameConsumer(stream, consumer string) string {
	return wording.Name(stream) + " > " + wording.Name(consumer)
}

func formatCommand(name, stream, consumer, flags string) string {
	return wording.Escape(fmt.Sprintf("midge %s %s %s%s", name, shell.Quote(stream), shell.Quote(consumer), flags))
}

// listCounts returns the counts that are not 0, each before its label.
func listCounts(counts []uint64, labels ...string) string {
	var parts []string
	for i, n := range counts {
		if n > 0 {
			parts = append(parts, wording.Thousands(n)+" "+labels[i])
		}
	}
	return strings.Join(parts, ", ")
}

func describeCounts(c *api.FailedCounts) string {
	text := listCounts([]uint64{c.MaxDeliveries, c.Terminated, c.Unlisted}, "given up", "terminated", "too old to be listed")
	if c.Retrying > 0 {
		text += "; " + wording.Thousands(c.Retrying) + " being retried"
	}
	return text
}

// Format returns the list for a terminal. connection has the flags for a suggested command.
func (l *List) Format(connection string) string {
	var b strings.Builder
	what := wording.CountThousands(l.Total, "failed message")
	if l.Total == 0 {
		what = "no failed messages"
	}
	if l.isSelection {
		what += " among the selected ones"
	}
	fmt.Fprintf(&b, "%s has %s", nameConsumer(l.Stream, l.Consumer), what)
	if l.Total > 0 {
		fmt.Fprintf(&b, ": %s", describeCounts(&l.FailedCounts))
	}
	b.WriteString(".\n")
	l.writeTable(&b)
	if rest := l.Total - l.Unlisted - uint64(len(l.Failed)); rest > 0 && len(l.Failed) > 0 {
		fmt.Fprintf(&b, "... and %s more; see --limit.\n", wording.Thousands(rest))
	}
	if l.Unselectable > 0 {
		fmt.Fprintf(&b, "Unknown: whether %s would match, because the stream no longer has them.\n", countMessages(l.Unselectable))
	}
	if l.UnknownUpTo > 0 {
		fmt.Fprintf(&b, "Unknown: whether others up to sequence %d have failed, because the server kept no list then.\n", l.UnknownUpTo)
	}
	if l.Redacted {
		fmt.Fprintf(&b, "Subjects and ids are left out: %s.\n", ErrNoPermit)
	}
	areAllGone := l.Total == uint64(len(l.Failed)) && !slices.ContainsFunc(l.Failed, func(m Message) bool { return m.Stored })
	switch {
	case l.Total == l.Retrying, l.isSelection:
	case areAllGone:
		fmt.Fprintf(&b, "\nThe stream no longer has them. Once you have dealt with that, take them off the list:\n  %s\n",
			formatCommand("failed", l.Stream, l.Consumer, " --dismiss --all"+connection))
	default:
		fmt.Fprintf(&b, "\nOnce the cause is fixed, have them delivered again, to this consumer only:\n  %s\n",
			formatCommand("retry", l.Stream, l.Consumer, " --all --wait 1m"+connection))
	}
	return b.String()
}

func (l *List) writeTable(b *strings.Builder) {
	if len(l.Failed) == 0 {
		return
	}
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SEQ\tCAUSE\tDELIVERIES\tSTORED\tSUBJECT\tID")
	for i := range l.Failed {
		m := &l.Failed[i]
		cause, stored := wording.Text(string(m.Cause)), "no longer"
		if m.Retrying {
			cause += " (retrying)"
		}
		if m.Stored {
			stored = m.Time.Local().Format(time.DateTime)
		}
		fmt.Fprintf(w, "%d\t%s\t%d\t%s\t%s\t%s\n", m.Seq, cause, m.Deliveries, stored, wording.Text(cmp.Or(m.Subject, "-")), wording.Text(cmp.Or(m.ID, "-")))
	}
	_ = w.Flush() // a Builder takes everything
	head, rows, _ := strings.Cut(table.String(), "\n")
	fmt.Fprintf(b, "\n%s\n", head)
	i := 0
	for row := range strings.Lines(rows) {
		b.WriteString(row)
		l.Failed[i].writeContent(b)
		i++
	}
}

// writeContent escapes the headers and the payload, which strangers have written.
func (m *Message) writeContent(b *strings.Builder) {
	_, headers, _ := strings.Cut(string(m.Header), "\r\n")
	for line := range strings.SplitSeq(headers, "\r\n") {
		if line != "" {
			fmt.Fprintf(b, "    %s\n", wording.Escape(line))
		}
	}
	for line := range strings.Lines(string(m.Payload)) {
		fmt.Fprintf(b, "    | %s\n", wording.Escape(strings.TrimSuffix(line, "\n")))
	}
}

// Format returns the overview for a terminal. connection has the flags for a suggested command.
func (o *Overview) Format(connection string) string {
	var b strings.Builder
	if len(o.Consumers) == 0 {
		fmt.Fprintf(&b, "No failed messages in %s.\n", wording.CountThousands(o.numCounted, "consumer"))
	} else {
		w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "CONSUMER\tFAILED\tOF THOSE")
		for _, c := range o.Consumers {
			fmt.Fprintf(w, "%s\t%s\t%s\n", nameConsumer(c.Stream, c.Consumer), wording.Thousands(c.Total), describeCounts(&c.FailedCounts))
		}
		_ = w.Flush() // a Builder takes everything
		fmt.Fprintf(&b, "\nTo list them:\n  %s\n", formatCommand("failed", o.Consumers[0].Stream, o.Consumers[0].Consumer, connection))
	}
	if len(o.Partial) > 0 {
		fmt.Fprintf(&b, "Unknown: whether older messages have failed for %s, such as %s, because the server kept no list then.\n",
			wording.CountThousands(len(o.Partial), "consumer"), wording.Escape(o.Partial[0]))
	}
	for _, text := range o.Unknown[:min(len(o.Unknown), maxUnknownLines)] {
		fmt.Fprintf(&b, "Unknown: %s.\n", wording.Escape(text))
	}
	if rest := len(o.Unknown) - maxUnknownLines; rest > 0 {
		fmt.Fprintf(&b, "Unknown: %s more; see --json.\n", wording.Thousands(rest))
	}
	return b.String()
}

// FormatProgress returns one line about the state of the retry.
func (r *Retry) FormatProgress() string {
	rest := listCounts([]uint64{r.Failed, r.Open, r.NotStored, r.Unlisted}, "failed", "open", "no longer stored", "too old to be listed")
	return strings.TrimSuffix(fmt.Sprintf("%s retried: %s acknowledged, %s", wording.Thousands(r.Retried), wording.Thousands(r.Acknowledged), rest), ", ")
}

// Format returns the result for a terminal. connection has the flags for a suggested command.
func (r *Retry) Format(connection string) string {
	name := nameConsumer(r.Stream, r.Consumer)
	switch {
	case r.Dismissed > 0:
		return fmt.Sprintf("%s: %s dismissed, and not handled.\n", name, countMessages(r.Dismissed))
	case r.Retried+r.NotStored+r.Unlisted == 0 && r.isAll:
		return name + " has no failed messages.\n"
	case r.Retried+r.NotStored+r.Unlisted == 0:
		return name + " has no failed message with such a sequence. midge find says what has become of one.\n"
	}
	text := fmt.Sprintf("%s: %s.\n", name, r.FormatProgress())
	if r.Open > 0 {
		text += "The open ones are delivered as soon as a worker takes them, also after this command has ended.\n"
	}
	if r.Acknowledged < r.Retried || r.NotStored > 0 {
		text += fmt.Sprintf("To list what is left:\n  %s\n", formatCommand("failed", r.Stream, r.Consumer, connection))
	}
	return text
}
