package watchclient

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
	"github.com/midge-nats/midge/trace/render"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

const (
	minColumnWidth = 14 // keeps the first lines aligned
	maxColumnWidth = 32 // a longer subject or publisher does not widen its column
)

// earlierMark follows the time of a message that was published before one that has already been printed.
const earlierMark = "^"

// unseenNote is for a watch that no message has matched. [D-20]
const unseenNote = "A watch sees what clients and leafnodes publish, and what streams republish. For what a consumer delivers, watch the stream's own subject."

// OutputOptions say where the results of a watch go, and in which form.
type OutputOptions struct {
	Stdout, Stderr io.Writer
	Spec           watch.Spec
	Tree, JSON     bool   // the form of each result, instead of one line
	HTMLFile       string // where to write the page, or ""
	BySubject      bool   // the summary is grouped by subject instead of by path

	// Sender exports the spans that Maker makes of the results. It may be nil. CloseTimeout is for the last spans.
	Sender       *otlp.Sender
	Maker        *spans.Maker
	CloseTimeout time.Duration
}

// Output prints and exports the results of a watch. [D-23]
type Output struct {
	opts    OutputOptions
	summary summary
	strays  *strayFinder // set by Lease.Receive

	followed watch.Followed[*followedMessage]
	writeErr error // of a followed message

	subjectWidth, publisherWidth int // the widest so far
	numSpans                     int
	latest                       time.Time // the latest time that a line has shown
	hasEarlierLine               bool      // a line has had the earlierMark
}

// NewOutput returns an Output, which the caller must close.
func NewOutput(opts OutputOptions) *Output {
	o := &Output{
		opts: opts, summary: summary{keepExamples: opts.HTMLFile != ""}, subjectWidth: minColumnWidth, publisherWidth: minColumnWidth,
	}
	o.followed.Finish = o.finishFollowed
	if opts.BySubject {
		o.summary.subjects = make(subjectSummaries)
	}
	return o
}

// Close sends the remaining spans. It may be called more than once.
func (o *Output) Close() {
	if o.opts.Sender != nil {
		o.opts.Sender.Close(o.opts.CloseTimeout)
	}
}

// add prints and counts one result, or takes in a lifecycle event. It ignores other data.
func (o *Output) add(data []byte) error {
	if bytes.HasPrefix(data, []byte(`{"server":{`)) {
		if e, ok := trace.ParseLife(data); ok {
			o.followed.AddEvent(e, time.Now())
		}
		return o.wrapWriteErr()
	}
	r := new(watch.Result)
	if json.Unmarshal(data, r) != nil || r.Subject == "" {
		return nil
	}
	root, _ := r.Tree()
	r.Response.AddCause(root)
	if o.strays != nil {
		o.strays.addStray(r)
		o.summary.addAbsence(r, o.strays)
	}
	path := DescribePath(r, root)
	counted := o.summary.add(path, r, len(data))
	o.summary.status = outcome.Worse(o.summary.status, outcome.DecideWatched(r, root).Status)
	var stores []spans.StoreSpan
	if o.opts.Sender != nil {
		var list []*tracepb.ResourceSpans
		list, stores = o.opts.Maker.SampledMessageSpans(root)
		o.export(list)
	}
	o.writeErr = cmp.Or(o.writeErr, o.print(r, root, path))
	o.follow(r, root, stores, counted)
	return o.wrapWriteErr()
}

func (o *Output) wrapWriteErr() error {
	if o.writeErr != nil {
		return fmt.Errorf("write the result: %w", o.writeErr)
	}
	return nil
}

func (o *Output) export(list []*tracepb.ResourceSpans) {
	for _, made := range list {
		o.numSpans += len(made.ScopeSpans[0].Spans)
		o.opts.Sender.Add(made, nil)
	}
}

func (o *Output) print(r *watch.Result, root *link.Node, path string) error {
	if o.opts.JSON {
		return json.NewEncoder(o.opts.Stdout).Encode(r)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s  %s  %7s  %s\n", o.formatTime(r.Time), padColumn(wording.Text(r.Subject), &o.subjectWidth),
		padColumn(o.describePublisher(r, root), &o.publisherWidth), formatIfKnown(r.Duration, r.HasDuration()),
		path+describeMapping(r, root)+describeReply(r.Response)+describeLostMessage(r.Loss))
	if o.opts.Tree && root != nil {
		var tree strings.Builder
		if err := render.Tree(&tree, root, render.Options{Timestamps: true}); err != nil {
			return err
		}
		for line := range strings.Lines(tree.String()) {
			b.WriteString("    " + line)
		}
		b.WriteByte('\n')
	}
	_, err := fmt.Fprint(o.opts.Stdout, b.String())
	return err
}

// formatTime returns the first column of a line. It marks a time that is out of order, and explains the first such
// mark. Sorting the lines instead would hold each one back for as long as a request may wait for its response.
func (o *Output) formatTime(t time.Time) string {
	text := t.Local().Format("15:04:05.000")
	t = t.Truncate(time.Millisecond)
	if !t.Before(o.latest) {
		o.latest = t
		return text + " "
	}
	if !o.hasEarlierLine {
		o.hasEarlierLine = true
		fmt.Fprintln(o.opts.Stderr, earlierMark+" marks a message that was published before one above it: a line appears when its outcome is known.")
	}
	return text + earlierMark
}

// Finish prints the summary of a watch that has stopped, writes the page and sends the remaining spans.
func (o *Output) Finish(l *Lease) error {
	o.followed.FinishAll()
	totals, caveats := l.totals, l.describeCaveats()
	w := o.opts.Stdout
	if o.opts.JSON {
		w = o.opts.Stderr
	}
	if o.opts.Tree && o.summary.count > 0 {
		fmt.Fprintln(w, render.Legend)
	}
	if o.summary.count == 0 && totals == (watch.Stats{}) {
		caveats = append(caveats, unseenNote)
	}
	if spec := &o.opts.Spec; spec.Failed && spec.Client+spec.User != "" {
		caveats = append(caveats, "What fails later, at a consumer or with its batch, is not shown, because a stream does not know the publishers.")
	}
	counts := o.summary.describeCounts(totals, &o.opts.Spec)
	if _, err := fmt.Fprintf(w, "\n%s\n%s", strings.Join(append([]string{counts}, caveats...), "\n"), o.summary.formatTable()); err != nil {
		return fmt.Errorf("write the summary: %w", err)
	}
	if o.opts.HTMLFile != "" {
		if err := o.writePage(totals, counts, caveats); err != nil {
			return err
		}
		fmt.Fprintf(w, "\nPage: %s\n", o.opts.HTMLFile)
	}
	if o.opts.Sender != nil {
		o.Close()
		if sent := int(o.opts.Sender.SpanCount(otlp.Sent)); sent < o.numSpans {
			return remedy.With(fmt.Errorf("the collector accepted %d of %s", sent, wording.Count(o.numSpans, "span")),
				"is a collector running there? If it cannot keep up, lower --rate")
		}
		fmt.Fprintf(w, "\nThe collector accepted %s\n", wording.Count(o.numSpans, "span"))
	}
	return nil
}

// writePage writes the file that --html names.
func (o *Output) writePage(totals watch.Stats, counts string, caveats []string) error {
	report := &tracepage.WatchReport{
		Subject: o.opts.Spec.Subject, About: o.opts.Spec.Describe(), Counts: counts, Notes: slices.Concat(caveats, o.summary.explainDrops()),
	}
	report.Status = outcome.Worse(o.summary.status, outcome.Done)
	if totals.Skipped+totals.Pending+totals.Filtered > 0 || totals.Reported > o.summary.count || len(caveats) > 0 {
		report.Status = outcome.Worse(report.Status, outcome.Unknown)
	}
	for _, s := range o.summary.sortedPaths() {
		path := tracepage.WatchPath{Text: s.text, Count: s.count, Mean: s.mean(), Max: s.longest, Failed: s.failed, Unhandled: s.unhandled}
		if r := s.example; r != nil {
			if root, _ := r.Tree(); root != nil {
				path.Example = &tracepage.Report{
					Root: root, Subject: r.Subject, Size: root.Message.Request.Size, Delivered: true, Published: r.Time, InIframe: true,
					Response: r.Response,
				}
				if s.timeline != nil {
					path.Example.Timeline = []*timeline.Message{s.timeline}
				}
			}
		}
		report.Paths = append(report.Paths, path)
	}
	var b bytes.Buffer
	if err := tracepage.WatchHTML(&b, report); err != nil {
		return fmt.Errorf("write %q: %w", o.opts.HTMLFile, err)
	}
	return os.WriteFile(o.opts.HTMLFile, b.Bytes(), 0o644)
}

// describePublisher returns the connection name and the user of a message's publisher, if it has them. It adds the
// account if the message came through an import.
func (o *Output) describePublisher(r *watch.Result, root *link.Node) string {
	if r.Loss != nil {
		return "stream " + outcome.FormatName(r.Loss.Stream)
	}
	name := r.Client
	if name == "" && root != nil {
		name = "cid:" + strconv.FormatUint(root.Message.Ingress().CID, 10)
	}
	name = outcome.FormatName(cmp.Or(name, "client"))
	if r.Stream != "" {
		name = "stream " + outcome.FormatName(r.Stream)
	} else if r.User != "" && r.User != r.Client {
		name += " (" + outcome.FormatName(r.User) + ")"
	}
	if r.Account != o.opts.Spec.Account && o.opts.Spec.Account != "" {
		name += " in " + outcome.FormatName(cmp.Or(r.AccountName, r.Account))
	}
	return name
}

// padColumn pads text to the width of its column, after widening the column if necessary.
func padColumn(text string, width *int) string {
	if n := utf8.RuneCountInString(text); n <= maxColumnWidth {
		*width = max(*width, n)
	}
	return fmt.Sprintf("%-*s", *width, text)
}

// formatIfKnown is like wording.Latency, but returns "-" if the duration is not known.
func formatIfKnown(d time.Duration, known bool) string {
	if !known {
		return "-"
	}
	return wording.Latency(d)
}
