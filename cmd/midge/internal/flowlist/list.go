// Package flowlist prints a report of flows for midge flows, as a short table or as JSON.
package flowlist

import (
	"encoding/json"
	"io"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/judge"
)

// List is a report with what package judge says about it.
type List struct {
	Report   *flows.Report // worst first
	Findings []judge.Finding

	before  *flows.Report // nil without a comparison
	changes []judge.Change
	marks   []flows.Mark // since the earlier period
}

// New judges a report, and sorts its flows.
func New(r *flows.Report) *List {
	l := &List{Report: r, Findings: judge.Findings(r)}
	judge.SortWorstFirst(r.Flows, l.Findings)
	return l
}

// CompareWith adds the comparison with an earlier period. The marks are those since its end.
func (l *List) CompareWith(before *flows.Report, marks []flows.Mark) {
	l.before = before
	l.changes = judge.Compare(l.Report, before)
	l.marks = marks
}

// jsonList is a report in which the flows have figures in place of histograms.
type jsonList struct {
	flows.Report
	Flows      []jsonFlow      `json:"flows"`
	Findings   []judge.Finding `json:"findings"`
	Comparison *jsonComparison `json:"comparison,omitempty"`
}

type jsonFlow struct {
	flows.Key
	jsonCounts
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

// WriteJSON writes all flows. The lists of flows, findings and changes are never null.
func (l *List) WriteJSON(w io.Writer) error {
	out := jsonList{Report: *l.Report, Flows: []jsonFlow{}, Findings: append([]judge.Finding{}, l.Findings...)}
	out.Total = nil
	for _, f := range l.Report.Flows {
		flow := jsonFlow{Key: f.Key, jsonCounts: l.withFigures(f.Counts)}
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
