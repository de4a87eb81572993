// Package flowlist prints a report of flows for midge flows, as a short table or as JSON.
package flowlist

import (
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/flows/judge"
)

// List is a report with what package judge says about it.
type List struct {
	Report   *flows.Report   // worst first
	Findings []judge.Finding // of all flows, so that a filter hides no trouble

	filter  string
	shown   *flows.Report // what passes the filter
	before  *flows.Report // nil without a comparison
	changes []judge.Change
	marks   []flows.Mark // since the earlier period
}

// New judges a report, and sorts its flows. With a filter, which is that of the live page, the list has all the flows
// that pass it. Without one, the table has the first few.
func New(r *flows.Report, filter string) *List {
	l := &List{Report: r, Findings: judge.Findings(r), filter: filter}
	judge.SortWorstFirst(r.Flows, l.Findings)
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
	l.changes = slices.DeleteFunc(judge.Compare(l.Report, before), func(c judge.Change) bool { return !passes[c.Key] })
	l.marks = marks
}

// WriteHTML writes the findings, and the map of the flows that pass the filter.
func (l *List) WriteHTML(w io.Writer) error {
	return flowmap.WriteHTML(w, l.Report, l.Findings, l.filter)
}

// jsonList is a report in which the flows have figures in place of histograms.
type jsonList struct {
	flows.Report
	Flows      []jsonFlow      `json:"flows"`
	Lines      []flows.Line    `json:"lines"`
	Findings   []judge.Finding `json:"findings"`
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
	judge.Figures
}

type jsonComparison struct {
	Since      time.Time      `json:"since"`
	Until      time.Time      `json:"until"`
	Unanswered []string       `json:"unanswered,omitempty"`
	Changes    []judge.Change `json:"changes"`
	Marks      []flows.Mark   `json:"marks,omitempty"`
}

// WriteJSON writes all flows that pass the filter. The lists of flows, lines, findings and changes are never null.
func (l *List) WriteJSON(w io.Writer) error {
	out := jsonList{Report: *l.Report, Flows: []jsonFlow{}, Findings: append([]judge.Finding{}, l.Findings...)}
	out.Lines = append([]flows.Line{}, l.shown.Lines...)
	out.Total = nil
	for _, f := range l.shown.Flows {
		flow := jsonFlow{Key: f.Key, jsonCounts: l.withFigures(f.Counts), IsFolded: f.IsFolded}
		for _, i := range f.Instances {
			flow.Instances = append(flow.Instances, jsonInstance{i.Instance, l.withFigures(i.Counts)})
		}
		out.Flows = append(out.Flows, flow)
	}
	if b := l.before; b != nil {
		out.Comparison = &jsonComparison{b.Since, b.Until, b.Unanswered, append([]judge.Change{}, l.changes...), l.marks}
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(out)
}

func (l *List) withFigures(c flows.Counts) jsonCounts {
	figures := l.figuresOf(c)
	c.Took, c.Waited = flows.Histogram{}, flows.Histogram{}
	return jsonCounts{c, figures}
}

func (l *List) figuresOf(c flows.Counts) judge.Figures {
	return judge.FiguresOf(c, l.Report.Until.Sub(l.Report.Since))
}
