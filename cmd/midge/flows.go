package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/duration"
	"github.com/midge-nats/midge/cmd/midge/internal/flowlist"
	"github.com/midge-nats/midge/cmd/midge/internal/jsclient"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	defaultFlowsPeriod  = 5 * time.Minute
	defaultFlowsTimeout = 10 * time.Second // includes the server's own wait for the others
)

// flowsFlags are the flags of midge flows.
type flowsFlags struct {
	connect connectFlags
	filter  string
	json    bool
	html    string
	timeout time.Duration

	since, until, compare string
}

func (p *program) flowsCommand() *cobra.Command {
	f := &flowsFlags{}
	c := &cobra.Command{
		Use:   "flows [FILTER]",
		Short: "Show who talks to whom, and what needs attention",
		Long: `Show what each application sends, receives and consumes, with its errors, drops and
times, worst first. The servers count this all the time, and keep it for a week.
A user sees its own account, and a user of the system account sees all.
The findings are those that are open now, or with --since or --until those of the period.

The table has the first flows. With a FILTER, it has all those with that client,
subject, queue, stream or consumer, and those that they talk to. A part of a name
will do, and '>' matches all. --json and --html follow the filter; the findings and
the exit status do not.

Exit status 0 if nothing needs attention; 1 if something does; 2 if the question
could not be asked; 3 if nothing was found, but some clients are not seen: their
server did not answer, is a nats-server or has flows off, or they are hidden from
the user.`,
		Example: `  midge flows                      # the last five minutes
  midge flows billing              # one application and its neighbours
  midge flows '>'                  # all rows
  midge flows --compare 1h         # what differs from an hour ago?
  midge flows --since 14:00 --until 14:10 --html map.html
  midge flows --json | jq .findings`,
		Annotations: map[string]string{investigatesAnnotation: ""},
		Args:        cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			f.filter = strings.TrimSpace(strings.Join(args, ""))
			return p.showFlows(f)
		},
	}
	flags := c.Flags()
	f.connect.register(flags, p.getenv)
	flags.StringVar(&f.since, "since", "", "begin at this `time`, such as 2h, 14:00 or 2026-05-01T14:00:00Z (default 5m before the end)")
	flags.StringVar(&f.until, "until", "", "end at this `time` (default now)")
	flags.StringVar(&f.compare, "compare", "", "compare with the period that is this `duration` earlier, such as 1h or 1d")
	flags.BoolVar(&f.json, "json", false, "print the flows and their lines as JSON")
	flags.StringVar(&f.html, "html", "", "also write the map to a `file`, as a self-contained HTML page")
	flags.DurationVar(&f.timeout, "timeout", defaultFlowsTimeout, "how long to wait for each response")
	return c
}

// parsePeriod returns the query, and how much earlier the period of --compare is. An end that is not given stays zero,
// so that the server's clock says what "now" is.
func (f *flowsFlags) parsePeriod(now time.Time) (q flows.Query, shift time.Duration, err error) {
	q.Since, err = parseTimeFlag("since", f.since, now)
	if err != nil {
		return q, 0, err
	}
	q.Until, err = parseTimeFlag("until", f.until, now)
	if err != nil {
		return q, 0, err
	}
	end := now
	if !q.Until.IsZero() {
		end = q.Until
	}
	if !q.Since.Before(end) {
		return q, 0, remedy.With(errors.New("--since is not before the end of the period"), "a duration counts back from now, as in --since 2h --until 1h")
	}
	if f.compare == "" {
		return q, 0, nil
	}
	shift, err = duration.Parse(f.compare)
	switch earlierEnd := end.Add(-shift); {
	case err != nil || shift < flows.Step:
		return q, 0, remedy.With(fmt.Errorf("--compare: %q is not a duration of at least %v", f.compare, flows.Step), "write one such as 1h or 1d")
	case q.Since.IsZero() && shift < defaultFlowsPeriod:
		q.Since = earlierEnd
	case !q.Since.IsZero() && q.Since.Before(earlierEnd):
		return q, 0, remedy.With(errors.New("the periods to compare overlap"), "go back further, as in --since 10m --compare 1h")
	}
	return q, shift, nil
}

// showFlows implements midge flows.
func (p *program) showFlows(f *flowsFlags) error {
	query, shift, err := f.parsePeriod(time.Now())
	if err != nil {
		return err
	}
	if err := (&pageOutputFlags{html: f.html}).check(); err != nil {
		return err
	}
	list, err := f.fetch(query, shift)
	if errors.Is(err, nats.ErrPermissionViolation) {
		return remedy.With(err, "connect as a user who may publish to $JS.API.FLOWS.GET, and subscribe to its inbox")
	} else if err != nil {
		return err
	}
	if f.json {
		err = list.WriteJSON(p.stdout)
	} else {
		err = list.WriteText(p.stdout)
	}
	if err == nil && f.html != "" {
		err = writeMap(f.html, list)
	}
	switch {
	case err != nil:
		return err
	case len(list.Report.Findings) > 0:
		return silentExitError(exitUnhealthy)
	case list.Report.Findings == nil || !summary.SeesAll(list.Report):
		return silentExitError(exitNotDone)
	}
	return nil
}

// fetch asks for the flows of the period, and unless shift is 0, for those of the period that is so much earlier.
func (f *flowsFlags) fetch(query flows.Query, shift time.Duration) (*flowlist.List, error) {
	if err := f.connect.mergeSettingSources(); err != nil {
		return nil, err
	}
	nc, err := f.connect.connect("midge flows", f.timeout)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	ctx, client := context.Background(), jsclient.New(nc, api.Prefix, f.timeout)
	query.Findings = f.since != "" || f.until != ""
	now, err := client.Flows(ctx, query)
	if err != nil {
		return nil, err
	}
	if !query.Findings {
		open, err := client.Flows(ctx, flows.Query{Findings: true})
		if err != nil {
			return nil, err
		}
		now.Verdict = open.Verdict
	}
	list := flowlist.New(now, f.filter)
	if shift == 0 {
		return list, nil
	}
	earlier := flows.Query{Since: now.Since.Add(-shift), Until: now.Until.Add(-shift)}
	if now.Since.Before(earlier.Until) { // the period has been widened to whole steps
		earlier = flows.Query{Since: now.Since.Add(-shift), Until: now.Since}
	}
	before, err := client.Flows(ctx, earlier)
	if err != nil {
		return nil, err
	}
	between, err := client.Flows(ctx, flows.Query{Since: earlier.Until, Until: now.Until})
	if err != nil {
		return nil, err
	}
	list.CompareWith(before, between.Marks)
	return list, nil
}

func writeMap(file string, list *flowlist.List) error {
	var page bytes.Buffer
	if err := list.WriteHTML(&page); err != nil {
		return fmt.Errorf("write %q: %w", file, err)
	}
	return os.WriteFile(file, page.Bytes(), 0o644)
}
