package flowlist

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/flows/summary"
)

// These limits keep the text on one screen. A filter lifts that of the rows.
const (
	maxRows  = 12
	maxMarks = 8
)

// text is the output under way.
type text struct {
	*List
	out             strings.Builder
	hasManyAccounts bool
	accountName     func(account string) string
}

// WriteText writes what needs attention, a table of the first flows, and what the figures lack.
func (l *List) WriteText(w io.Writer) error {
	t := &text{List: l, hasManyAccounts: l.countAccounts() > 1, accountName: flows.AccountNames(l.Report, l.before)}
	t.printf("Flows %s, on %s", describePeriod(l.Report), wording.Count(len(l.Report.Servers), "server"))
	if l.before != nil {
		t.printf(", compared with those %s", describePeriod(l.before))
	}
	t.printf(".\n")
	t.printFindings()
	if l.before != nil {
		t.printChanges()
		t.printMarks()
	} else {
		t.printFlows()
	}
	for _, gap := range summary.Gaps(l.Report, l.before) {
		t.printf("%s\n", gap)
	}
	_, err := io.WriteString(w, t.out.String())
	return err
}

func (l *List) countAccounts() int {
	accounts := make(map[string]bool)
	for _, f := range l.Report.Flows {
		accounts[f.Account] = true
	}
	for _, f := range l.Report.Findings {
		if f.Account != "" {
			accounts[f.Account] = true
		}
	}
	for _, c := range l.changes {
		accounts[c.Account] = true
	}
	return len(accounts)
}

func (t *text) printf(format string, args ...any) {
	fmt.Fprintf(&t.out, format, args...)
}

func (t *text) printFindings() {
	switch {
	case len(t.Report.Findings) > 0:
	case t.Report.Findings == nil:
		t.printf("This server makes no findings: upgrade it, or connect to another.\n")
	case t.Report.Restricted:
		t.printf("Nothing that this user may see needs attention.\n")
	case len(t.Report.Flows) == 0:
		t.printf("No messages were counted.\n")
	case !summary.SeesAll(t.Report):
		t.printf("Nothing needs attention among the clients that are seen.\n")
	default:
		t.printf("Nothing needs attention.\n")
	}
	t.out.WriteString(summary.FormatVerdict(&t.Report.Verdict, t.hasManyAccounts))
}

func (t *text) printFlows() {
	var rows []string
	for _, f := range t.shown.Flows[:t.countRows(len(t.shown.Flows))] {
		figures, messages := t.figuresOf(f.Counts), wording.Thousands(f.Messages)
		if f.Sampled {
			messages = "~" + messages
		}
		rows = append(rows, t.row(f.Key, messages, formatRate(figures.Rate), formatCount(f.Errors), formatCount(f.Dropped),
			formatTime(figures.P50), formatTime(figures.P99), formatTime(figures.WaitedP50)))
	}
	t.printTable("MESSAGES\tRATE\tERRORS\tDROPPED\tP50\tP99\tWAITED", rows, len(t.shown.Flows))
}

func (t *text) printChanges() {
	var rows []string
	for _, c := range t.changes[:t.countRows(len(t.changes))] {
		was, is := c.Before, c.Now
		rows = append(rows, t.row(c.Key, cmp.Or(c.What, "-"), formatChange(formatRate, was.Rate, is.Rate),
			formatChange(formatShare, was.ErrorShare, is.ErrorShare), formatChange(formatShare, was.DropShare, is.DropShare),
			formatChange(formatTime, was.P50, is.P50), formatChange(formatTime, was.P99, is.P99), formatChange(formatTime, was.WaitedP50, is.WaitedP50)))
	}
	t.printTable("CHANGE\tRATE\tERRORS\tDROPPED\tP50\tP99\tWAITED", rows, len(t.changes))
	if len(t.before.Flows) == 0 {
		t.printf("No messages were counted in the earlier period.\n")
	}
}

// printMarks prints the latest marks.
func (t *text) printMarks() {
	if len(t.marks) > 0 {
		t.printf("\nSince the earlier period:\n")
	}
	for _, m := range t.marks[max(len(t.marks)-maxMarks, 0):] {
		what := wording.Text(m.Kind)
		if m.Name != "" {
			what += " " + t.account(m.Account, ": ") + summary.Name(m.Name)
		}
		t.printf("  %s  %s  %s\n", summary.FormatMoment(m.Time), summary.Name(m.Server), what)
	}
	t.printRest(len(t.marks)-maxMarks, "mark")
}

func (t *text) countRows(numFlows int) int {
	if t.filter != "" {
		return numFlows
	}
	return min(numFlows, maxRows)
}

func (t *text) printTable(heading string, rows []string, numFlows int) {
	if len(rows) == 0 {
		if t.filter != "" {
			t.printf("No flow matches %s.\n", wording.Name(t.filter))
		}
		return
	}
	t.printf("\n")
	table := tabwriter.NewWriter(&t.out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "%sCLIENT\tROLE\tOF\t%s\n%s\n", t.account("ACCOUNT", "\t"), heading, strings.Join(rows, "\n"))
	_ = table.Flush() // a strings.Builder does not fail
	if n := numFlows - len(rows); n > 0 {
		t.printf("%s: add a name to filter by, or '%s' for all.\n", wording.CountThousands(n, "more flow"), flowmap.All)
	}
}

func (t *text) printRest(n int, noun string) {
	if n > 0 {
		t.printf("--json has %s.\n", wording.CountThousands(n, "more "+noun))
	}
}

func (t *text) row(k flows.Key, cells ...string) string {
	target := summary.Target(k)
	if k.Queue != "" {
		target += " (queue " + summary.Name(k.Queue) + ")"
	}
	return t.account(k.Account, "\t") + strings.Join(append([]string{summary.Name(k.Client), wording.Text(string(k.Role)), target}, cells...), "\t")
}

// account returns the name and the separator, or nothing if all flows are in one account.
func (t *text) account(name, separator string) string {
	if !t.hasManyAccounts {
		return ""
	}
	return summary.Name(t.accountName(name)) + separator
}

func describePeriod(r *flows.Report) string {
	return "from " + summary.FormatMoment(r.Since) + " to " + summary.FormatMoment(r.Until)
}

func formatChange(format func(float64) string, before, now float64) string {
	if format(before) == format(now) {
		return format(now)
	}
	return format(before) + " → " + format(now)
}

func formatRate(perSecond float64) string {
	switch {
	case perSecond >= 10:
		return wording.Thousands(uint64(perSecond+0.5)) + "/s"
	case perSecond > 0 && perSecond < 0.1:
		return "<0.1/s"
	}
	return fmt.Sprintf("%.1f/s", perSecond)
}

func formatShare(share float64) string {
	switch {
	case share == 0:
		return "-"
	case share < 0.01:
		return "<1%"
	}
	return fmt.Sprintf("%.0f%%", 100*share)
}

func formatCount(n uint64) string {
	if n == 0 {
		return "-"
	}
	return wording.Thousands(n)
}

func formatTime(milliseconds float64) string {
	if milliseconds == 0 {
		return "-"
	}
	return wording.Latency(time.Duration(milliseconds * float64(time.Millisecond)))
}
