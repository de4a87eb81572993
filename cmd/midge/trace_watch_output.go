package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/internal/ui/tracepage"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace/link"
	"github.com/midge-nats/midge/trace/render"
)

const (
	minWatchColumnWidth = 14  // keeps the first lines aligned
	maxWatchColumnWidth = 32  // a longer subject or publisher does not widen its column
	maxDisplayTextRunes = 200 // longer names and subjects are truncated
)

// watchOutput prints and exports the results of a watch. [D-23]
type watchOutput struct {
	p       *program
	flags   *watchFlags
	summary watchSummary

	subjectWidth, publisherWidth int // the widest so far

	// Only with --otlp.
	sender   *otlp.Sender
	maker    *spans.Maker
	numSpans int
}

// newWatchOutput checks the destinations that the flags name. The caller must close the result.
func (p *program) newWatchOutput(f *watchFlags) (*watchOutput, error) {
	o := &watchOutput{
		p: p, flags: f, summary: watchSummary{keepExamples: f.html != ""}, subjectWidth: minWatchColumnWidth, publisherWidth: minWatchColumnWidth,
	}
	if f.html != "" {
		if err := checkOverwritable(f.html); err != nil {
			return nil, err
		}
	}
	if f.otlp == "" {
		return o, nil
	}
	log := &stderrLogger{p}
	settings, warnings, err := otlp.Resolve(&conf.OTLP{URL: f.otlp}, p.getenv)
	for _, w := range warnings {
		log.Warnf("%s", w)
	}
	if err != nil {
		return nil, remedy.With(err, "--otlp takes the address of a collector, such as http://127.0.0.1:4318")
	}
	if settings == nil {
		return nil, remedy.With(errors.New("OTEL_SDK_DISABLED switches the export off"), "unset it for this command")
	}
	o.sender = otlp.NewSender(settings, otlp.Options{Version: server.Build(), Log: log})
	o.maker = &spans.Maker{Version: server.Build(), Service: settings.Service, Attributes: settings.Attributes}
	return o, nil
}

// close sends the remaining spans. It may be called more than once.
func (o *watchOutput) close() {
	if o.sender != nil {
		o.sender.Close(exportCloseTimeout)
	}
}

// add prints and counts one result. It ignores data that is not a result.
func (o *watchOutput) add(data []byte) error {
	r := new(watch.Result)
	if json.Unmarshal(data, r) != nil || r.Subject == "" {
		return nil
	}
	root, _ := r.Tree()
	path := describeWatchedPath(r, root)
	o.summary.add(path, r, len(data))
	if o.sender != nil {
		for _, made := range o.maker.SampledMessageSpans(root) {
			o.numSpans += len(made.ScopeSpans[0].Spans)
			o.sender.Add(made, nil)
		}
	}
	if err := o.print(r, root, path); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return nil
}

func (o *watchOutput) print(r *watch.Result, root *link.Node, path string) error {
	if o.flags.json {
		return json.NewEncoder(o.p.stdout).Encode(r)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %s  %s  %7s  %s\n", r.Time.Local().Format("15:04:05.000"), padColumn(displayText(r.Subject), &o.subjectWidth),
		padColumn(describePublisher(r, root), &o.publisherWidth), formatIfKnown(r.Duration, r.HasDuration()), path)
	if o.flags.tree && root != nil {
		var tree strings.Builder
		if err := render.Tree(&tree, root, render.Options{Timestamps: true}); err != nil {
			return err
		}
		for line := range strings.Lines(tree.String()) {
			b.WriteString("    " + line)
		}
		b.WriteByte('\n')
	}
	_, err := fmt.Fprint(o.p.stdout, b.String())
	return err
}

// finish prints the summary, writes the page and sends the remaining spans. totals are the servers' counts, and
// caveats are lines that say where the watch was incomplete.
func (o *watchOutput) finish(totals watch.Stats, caveats []string) error {
	w := o.p.stdout
	if o.flags.json {
		w = o.p.stderr
	}
	if o.flags.tree && o.summary.count > 0 {
		fmt.Fprintln(w, render.Legend)
	}
	counts := o.summary.describeCounts(totals, &o.flags.spec)
	if _, err := fmt.Fprintf(w, "\n%s\n%s", strings.Join(append([]string{counts}, caveats...), "\n"), o.summary.formatTable()); err != nil {
		return fmt.Errorf("write the summary: %w", err)
	}
	if o.flags.html != "" {
		if err := o.writePage(counts, caveats); err != nil {
			return err
		}
		fmt.Fprintf(w, "\nPage: %s\n", o.flags.html)
	}
	if o.sender != nil {
		o.close()
		if sent := int(o.sender.SpanCount(otlp.Sent)); sent < o.numSpans {
			return remedy.With(fmt.Errorf("the collector accepted %d of %s", sent, formatCount(o.numSpans, "span")),
				"is a collector running there? If it cannot keep up, lower --rate")
		}
		fmt.Fprintf(w, "\nThe collector accepted %s\n", formatCount(o.numSpans, "span"))
	}
	return nil
}

// writePage writes the file that --html names.
func (o *watchOutput) writePage(counts string, caveats []string) error {
	report := &tracepage.WatchReport{
		Subject: o.flags.spec.Subject, About: o.flags.spec.Describe(), Counts: counts, Notes: slices.Concat(caveats, o.summary.explainDrops()),
	}
	for _, s := range o.summary.sortedPaths() {
		path := tracepage.WatchPath{Text: s.text, Count: s.count, Mean: s.mean(), Max: s.longest, Failed: s.failed}
		if r := s.example; r != nil {
			if root, _ := r.Tree(); root != nil {
				path.Example = &tracepage.Report{
					Root: root, Subject: r.Subject, Size: root.Message.Request.Size, Delivered: true, Published: r.Time, InIframe: true,
				}
			}
		}
		report.Paths = append(report.Paths, path)
	}
	var b bytes.Buffer
	if err := tracepage.WatchHTML(&b, report); err != nil {
		return fmt.Errorf("write %q: %w", o.flags.html, err)
	}
	return os.WriteFile(o.flags.html, b.Bytes(), 0o644)
}

// describePublisher returns the connection name and the user of a message's publisher, if it has them.
func describePublisher(r *watch.Result, root *link.Node) string {
	name := r.Client
	if name == "" && root != nil {
		name = "cid:" + strconv.FormatUint(root.Message.Ingress().CID, 10)
	}
	if name = displayName(cmp.Or(name, "client")); r.User != "" && r.User != r.Client {
		name += " (" + displayName(r.User) + ")"
	}
	return name
}

// padColumn pads text to the width of its column, after widening the column if necessary.
func padColumn(text string, width *int) string {
	if n := utf8.RuneCountInString(text); n <= maxWatchColumnWidth {
		*width = max(*width, n)
	}
	return fmt.Sprintf("%-*s", *width, text)
}

// displayText truncates untrusted text, and quotes it if a terminal could interpret any of its characters.
func displayText(s string) string {
	if utf8.RuneCountInString(s) > maxDisplayTextRunes {
		s = fmt.Sprintf("%.*s…", maxDisplayTextRunes, s)
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

// displayName is like displayText, but also shortens a server id, and quotes a name that could be mistaken for other
// parts of a line.
func displayName(s string) string {
	if strings.ContainsAny(s, ` ,()[]"→×`) {
		return fmt.Sprintf("%.*q", maxDisplayTextRunes, s)
	}
	return displayText(link.ShortName(s))
}

// formatIfKnown is like formatElapsed, but returns "-" if the duration is not known.
func formatIfKnown(d time.Duration, known bool) string {
	if !known {
		return "-"
	}
	return formatElapsed(d)
}

// formatElapsed formats d with at most three significant digits.
func formatElapsed(d time.Duration) string {
	unit := time.Nanosecond
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit).String()
}
