package flowmap

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/judge"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// Style is the style sheet of a drawing. The page defines the colours.
//
//go:embed map.css
var Style string

//go:embed map.html
var markup string

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("file").Funcs(template.FuncMap{
		"rate": formatRate, "share": formatShare, "time": formatTime,
		"box": func() [2]int { return [2]int{boxHeight, -boxHeight / 2} },
	}).Parse(markup))
})

// Options select what a map shows, and where its links lead. The zero value selects everything, without links.
type Options struct {
	Account  string          // the name of the only account to show
	Filter   string          // show only the flows with this in a name, and those that they talk to
	Kept     string          // Map.Drawn of the previous map, whose flows stay unless troubled ones need the room
	Findings []judge.Finding // their flows are in trouble, whatever their figures

	AccountName   func(id string) string
	FlowAddress   func(flows.Key) string
	FilterAddress func(filter string) string
}

func (o *Options) accountName(id string) string {
	if o.AccountName != nil {
		id = o.AccountName(id)
	}
	return tracepage.SanitizeText(id)
}

func (o *Options) isTroubled(k flows.Key) bool {
	return slices.ContainsFunc(o.Findings, func(f judge.Finding) bool { return f.Flow == k })
}

// isAffected reports whether the trouble of a flow is that of a service that it calls.
func (o *Options) isAffected(e *entry) bool {
	affects := func(f judge.Finding) bool { return f.Affects(e.Key) }
	return e.row.Tone != Good && e.Requests > 0 && !o.isTroubled(e.Key) && slices.ContainsFunc(o.Findings, affects)
}

func (o *Options) filterAddress(filter string) string {
	if o.FilterAddress == nil {
		return ""
	}
	return o.FilterAddress(filter)
}

// Map is the picture of a report, and its flows as a table.
type Map struct {
	Drawing template.HTML `json:"drawing"` // with its legend; empty if there is no flow
	Drawn   string        `json:"drawn"`   // identifies the flows that are drawn
	Rows    []Row         `json:"rows"`    // the worst first, and then by name
	Notes   []string      `json:"notes"`   // what is left out
}

// Draw returns the map of a report.
func Draw(r *flows.Report, o *Options) (*Map, error) {
	list, numCalls := o.candidates(r)
	var ids []string
	for _, e := range choose(list, r.Paths) {
		ids = append(ids, e.id)
	}
	m := &Map{Drawn: strings.Join(ids, "."), Rows: []Row{}, Notes: notesOn(r, list)}
	if len(list) == 0 {
		return m, nil
	}
	g := newGraph(r, o, list)
	g.HidesCalls = numCalls > 0
	g.layOut()
	var drawing strings.Builder
	if err := templates().ExecuteTemplate(&drawing, "drawing", g); err != nil {
		return nil, fmt.Errorf("draw the map: %w", err)
	}
	m.Drawing = template.HTML(drawing.String())
	list = list[:min(len(list), maxRows)]
	slices.SortFunc(list, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(b.row.Tone.severity(), a.row.Tone.severity()), compareEntries(a, b))
	})
	for _, e := range list {
		m.Rows = append(m.Rows, e.row)
	}
	return m, nil
}

// notesOn says what the map of the listed flows leaves out.
func notesOn(r *flows.Report, list []*entry) []string {
	notes := []string{}
	add := func(holds bool, format string, args ...any) {
		if holds {
			notes = append(notes, tracepage.SanitizeProse(fmt.Sprintf(format, args...)))
		}
	}
	var drawn, all uint64
	var numDrawn, numUnwell int
	for _, e := range list {
		all += e.Messages
		if e.isDrawn {
			drawn += e.Messages
			numDrawn++
		} else if e.row.Tone != Good {
			numUnwell++
		}
	}
	add(numDrawn < len(list), "The map draws %d of %s, with %s of their messages: those in trouble, and then the busiest.",
		numDrawn, wording.CountThousands(len(list), "flow"), formatShare(float64(drawn)/float64(max(all, 1))))
	add(numUnwell > 0, "Of the others, %s errors, drops or delays.", wording.CountIrregular(numUnwell, "has", "have"))
	add(len(list) > maxRows, "The table lists %d.", maxRows)
	add(slices.ContainsFunc(list, func(e *entry) bool { return e.Sampled }), "Subjects and times of the busiest clients are sampled.")
	add(r.Shortened, "Small flows count as %s, for lack of room.", flows.Other)
	add(r.Restricted, "Permissions or a tracing domain hide flows or their clients.")
	add(len(r.Unanswered) > 0, "No answer from %s.", wording.List(r.Unanswered))
	add(len(r.NotCounted) > 0, "The clients of %s are not counted.", wording.List(r.NotCounted))
	return notes
}

// WriteHTML writes a page with the findings of a report, its map and a table of its flows. It needs no other file.
func WriteHTML(w io.Writer, r *flows.Report) error {
	findings := judge.Findings(r)
	m, err := Draw(r, &Options{Findings: findings, AccountName: flows.AccountNames(r)})
	if err != nil {
		return err
	}
	return templates().Execute(w, map[string]any{"Map": m, "Report": r, "Findings": findings, "Style": template.CSS(Style), "Mark": tracepage.Mark})
}
