package summary

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
)

// These limits keep the text on one screen.
const (
	maxFindings      = 8
	maxFindingsApart = 4
)

// FormatVerdict returns the findings for a terminal, without empty lines. It is empty if there are none of any sort.
func FormatVerdict(v *flows.Verdict, namesAccounts bool) string {
	var b strings.Builder
	write := func(heading string, list []flows.Finding, limit int, hasDetails bool) {
		if len(list) > 0 {
			b.WriteString(heading + "\n")
		}
		for _, f := range list[:min(len(list), limit)] {
			b.WriteString("  ")
			if namesAccounts && f.Account != "" {
				b.WriteString(Name(cmp.Or(f.AccountName, f.Account)) + ": ")
			}
			b.WriteString(wording.Escape(f.Text) + "\n")
			if hasDetails {
				fmt.Fprintf(&b, "    %s\n", strings.TrimSpace("Since "+FormatMoment(f.Since)+". "+wording.Escape(f.Remedy)))
			}
		}
		if n := len(list) - limit; n > 0 {
			fmt.Fprintf(&b, "--json has %s.\n", wording.CountThousands(n, "more finding"))
		}
	}
	write("Needs attention:", v.Findings, maxFindings, true)
	write("Expected:", v.Expected, maxFindingsApart, false)
	write("Too new to judge:", v.New, maxFindingsApart, false)
	return b.String()
}

// FormatMoment formats a time as --since takes it, with the date unless that is today's.
func FormatMoment(t time.Time) string {
	return strings.TrimPrefix(t.Local().Format(time.DateTime), time.Now().Format(time.DateOnly)+" ")
}
