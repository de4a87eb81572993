// Package flowlist prints a report of flows for midge flows, as a short table or as JSON.
package flowlist

import (
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/flows/summary"
)

// List is a report as it is printed.
type List struct {
	Report *flows.Report // worst first; its findings are those of all flows, so that a filter hides no trouble

	filter  string
	shown   *flows.Report // what passes the filter
	before  *flows.Report // nil without a comparison
	changes []summary.Change
	marks   []flows.Mark // since the earlier period
}

// New sorts the flows of a report. With a filter, which is that of the live page, the list has all the flows
// that pass it. Without one, the table has the first few.
func New(r *flows.Report, filter string) *List {
	l := &List{Report: r, filter: filter}
	flows.SortWorstFirst(r.Flows, r.Findings)
	l.shown = flowmap.Filter(r, filter)
	return l
}

// CompareWith adds the comparison with an earlier period. The marks are those since its end.
func (l *List) CompareWith(before *flows.Report, marks []flows.Mark) {
	l.before = before
	// A flow may be a neighbour in only one period, and has not appeared or vanished for that.
	passes := make(map[flows.Key]bool)
	for _, f := range slices.Concat(l.shown.Flows, flowmap.Filter(before, l.filter).Flows) {
		passes[f.Key] = true
	}
	l.changes = slices.DeleteFunc(summary.Compare(l.Report, before), func(c summary.Change) bool { return !passes[c.Key] })
	l.marks = marks
}

// WriteHTML writes the findings, and the map of the flows that pass the filter.
func (l *List) WriteHTML(w io.Writer) error {
	return flowmap.WriteHTML(w, l.Report, l.Report.Findings, l.filter)
}

// jsonList is a report in which the flows have figures in place of histograms.
type jsonList struct {
	flows.Report
	Flows      []jsonFlow      `json:"flows"`
	Lines      []flows.Line    `json:"lines"`
	Comparison *jsonComparison `json:"comparison,omitempty"`
}

type jsonFlow struct {
	flows.Key
	jsonCounts
	IsFolded  bool           `json:"folded,omitempty"`
	Instances []jsonInstance `json:"instances,omitempty"`
}

type jsonInstance struct {
	flows.Instance
	jsonCounts
}

type jsonCounts struct {
	flows.Counts
	summary.Figures
}

type jsonComparison struct {
	Since      time.Time        `json:"since"`
	Until      time.Time        `json:"until"`
	Unanswered []string         `json:"unanswered,omitempty"`
	Changes    []summary.Change `json:"changes"`
	Marks      []flows.Mark     `json:"marks,omitempty"`
}

// WriteJSON writes all flows that pass the filter. The lists of flows, lines, findings and changes are never null.
func (l *List) WriteJSON(w io.Writer) error {
	out := jsonList{Report: *l.Report, Flows: []jsonFlow{}}
	out.Findings = append([]flows.Finding{}, out.Findings...)
	out.Lines = append([]flows.Line{}, l.shown.Lines...)
	out.Total, out.Paths = nil, listTakenPaths(l.Report)
	for _, f := range l.shown.Flows {
		flow := jsonFlow{Key: f.Key, jsonCounts: l.withFigures(f.Counts), IsFolded: f.IsFolded}
		for _, i := range f.Instances {
			flow.Instances = append(flow.Instances, jsonInstance{i.Instance, l.withFigures(i.Counts)})
		}
		out.Flows = append(out.Flows, flow)
	}
	if b := l.before; b != nil {
		out.Comparison = &jsonComparison{b.Since, b.Until, b.Unanswered, append([]summary.Change{}, l.changes...), l.marks}
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(out)
}

// listTakenPaths leaves out the paths into the streams that have had no message.
func listTakenPaths(r *flows.Report) []flows.Path {
	hasLine := make(map[flows.Key]bool)
	for _, l := range r.Lines {
		hasLine[l.To] = true
	}
	return slices.DeleteFunc(slices.Clone(r.Paths), func(p flows.Path) bool {
		return p.To.Stream != "" && !hasLine[flows.Key{Account: p.To.Account, Stream: p.To.Stream}]
	})
}

func (l *List) withFigures(c flows.Counts) jsonCounts {
	figures := l.figuresOf(c)
	c.Took, c.Waited = flows.Histogram{}, flows.Histogram{}
	return jsonCounts{c, figures}
}

func (l *List) figuresOf(c flows.Counts) summary.Figures {
	return summary.FiguresOf(c, l.Report.Until.Sub(l.Report.Since))
}
