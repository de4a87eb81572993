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
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// maxRows limits the table of a page that is renewed every few seconds.
const maxRows = 200

// Style is the style sheet of a drawing. The page defines the colours.
//
//go:embed map.css
var Style string

//go:embed map.html
var markup string

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("file").Funcs(template.FuncMap{
		"rate": formatRate, "share": formatShare, "time": formatTime,
	}).Parse(markup))
})

// Options select what a map shows, and where its links lead. The zero value selects everything, without links.
type Options struct {
	Account  string          // the name of the only account to show, with its neighbours
	Filter   string          // see the function Filter
	Kept     string          // Map.Drawn of the previous map, whose lines stay unless those with findings need the room
	Findings []flows.Finding // the worst first

	AccountName   func(id string) string
	FlowAddress   func(flows.Key) string
	FilterAddress func(filter string) string

	tones map[flows.Key]Tone // of Findings
}

func (o *Options) accountName(id string) string {
	if o.AccountName != nil {
		id = o.AccountName(id)
	}
	return tracepage.SanitizeText(id)
}

// toneOf returns the tone of the worst finding about some flows.
func (o *Options) toneOf(keys ...flows.Key) (tone Tone) {
	if o.tones == nil {
		o.tones = make(map[flows.Key]Tone)
		for _, f := range o.Findings {
			o.tones[f.Flow] = worse(o.tones[f.Flow], toneOfFinding(&f))
		}
	}
	for _, k := range keys {
		tone = worse(tone, o.tones[k])
	}
	return tone
}

// flowAddress returns "" for a stream.
func (o *Options) flowAddress(k flows.Key) string {
	if o.FlowAddress == nil || k.Role == "" {
		return ""
	}
	return o.FlowAddress(k)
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
	Drawn   string        `json:"drawn"`   // identifies the lines that are drawn
	Rows    []Row         `json:"rows"`    // those with findings first, and then by name
	Notes   []string      `json:"notes"`   // what the map leaves out of the report; see also summary.Gaps
}

// Draw returns the map of a finished report, for the live page.
func Draw(r *flows.Report, o *Options) (*Map, error) {
	m, err := draw(r, o)
	if err == nil && len(m.Rows) > maxRows {
		m.Notes = append(m.Notes, fmt.Sprintf("The table lists %d of %s.", maxRows, wording.CountThousands(len(m.Rows), "flow")))
		m.Rows = m.Rows[:maxRows]
	}
	return m, err
}

func draw(r *flows.Report, o *Options) (*Map, error) {
	r, hidesCalls := o.selectFlows(r)
	g := newGraph(r, o.Findings)
	m := &Map{Drawn: o.choose(g), Rows: []Row{}}
	m.Notes = describeChoice(g)
	if len(g.nodes) == 0 {
		return m, nil
	}
	p := newPicture(r, g, o)
	p.HidesCalls = hidesCalls
	p.layOut()
	var drawing strings.Builder
	if err := templates().ExecuteTemplate(&drawing, "drawing", p); err != nil {
		return nil, fmt.Errorf("draw the map: %w", err)
	}
	m.Drawing = template.HTML(drawing.String())
	slices.SortFunc(r.Flows, func(a, b flows.Flow) int {
		return cmp.Or(o.toneOf(b.Key).compare(o.toneOf(a.Key)), nodeKey(a.Key).Compare(nodeKey(b.Key)), a.Compare(b.Key))
	})
	for i := range r.Flows {
		m.Rows = append(m.Rows, o.RowOf(&r.Flows[i], p.span))
	}
	return m, nil
}

// describeChoice returns the notes on what is not drawn of a graph.
func describeChoice(g *graph) []string {
	nodes := slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return !n.isDrawn })
	edges := slices.DeleteFunc(slices.Clone(g.edges), func(e *edge) bool { return !e.isDrawn })
	if len(nodes) == len(g.nodes) && len(edges) == len(g.edges) {
		return []string{}
	}
	const format = "The map draws %d of %s applications and streams, and %d of %s: those with findings, and then the busiest."
	return []string{
		fmt.Sprintf(format, len(nodes), wording.Thousands(len(g.nodes)), len(edges), wording.CountThousands(len(g.edges), "line")),
		"Filter by a name to see it with its neighbours.",
	}
}

// WriteHTML writes a page with the findings of a report, and the map and table of what passes a filter. It needs no
// other file, so a label leads to its row of the table.
func WriteHTML(w io.Writer, r *flows.Report, findings []flows.Finding, filter string) error {
	m, err := draw(r, &Options{
		Filter: filter, Findings: findings, AccountName: flows.AccountNames(r), FlowAddress: func(k flows.Key) string { return "#" + idOf(k) },
	})
	if err != nil {
		return err
	}
	return templates().Execute(w, map[string]any{
		"Map": m, "Report": r, "Findings": findings, "Gaps": summary.Gaps(r), "Filter": tracepage.SanitizeText(filter),
		"Style": template.CSS(Style), "Mark": tracepage.Mark,
	})
}
