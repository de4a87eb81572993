package tracepage

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// The embedded files that make up the page. drawing.css is also included in the standalone SVG image.
var (
	//go:embed drawing.css
	drawingCSS string
	//go:embed page.css
	pageCSS string
	//go:embed page.js
	pageJS string
	//go:embed page.html
	pageHTML string
	//go:embed drawing.svg
	drawingSVG string
)

var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("page").Parse(pageHTML + drawingSVG))
})

// Style returns the page's style sheet, so that other pages can have the same look.
func Style() string { return drawingCSS + pageCSS }

// ContentSecurityPolicy returns the content security policy of the page: its own style and script, and nothing
// else.
func ContentSecurityPolicy() string {
	return fmt.Sprintf("default-src 'none'; style-src '%s'; script-src '%s'", cspHash(Style()), cspHash(pageJS))
}

// Mark is a string that appears near the beginning of every generated page and SVG image. midge uses it to recognize
// files that it wrote.
const Mark = "midge-trace"

// page is the data passed to the HTML template.
type page struct {
	Mark, Policy string // the text that marks the file as midge's, and the content security policy
	Style        template.CSS
	Script       template.JS

	Title, About string // the message's subject, and the subtitle
	Verdict      verdict
	Notes        []string
	Rules        []explain.Step // configuration rules that affected the delivery
	Nearest      []string       // subjects that are similar to the message's and have subscribers
	Drawings     []*drawing
	Legend       []legendEntry
	Steps        []waterfallRow
	Axis         axis       // of Steps
	Life         *lifeChart // what became of the message in streams, or nil
	Headers      []header
	Made         string // footer that names the midge version; "" in an iframe
}

// header is one header of the traced message.
type header struct{ Name, Value string }

// legendEntry is an entry of the drawing's legend. Way is the SVG path of a sample hop, and Path is the SVG path of an
// icon; an entry has one or the other.
type legendEntry struct{ Class, Way, Path, Text string }

// HTML writes the report to w as a self-contained HTML page.
func HTML(w io.Writer, r *Report) error {
	if err := r.checkSize(); err != nil {
		return err
	}
	f, chart := newWaterfall(r), timeline.NewChart(r.listMessages())
	p := &page{
		Mark: Mark, Style: template.CSS(Style()), Script: template.JS(pageJS),
		Policy: ContentSecurityPolicy(),
		Title:  SanitizeText(r.Subject), About: describeMessage(r), Verdict: f.buildVerdict(r, chart.Headline), Notes: append(f.notes(r), chart.Notes...),
		Legend: f.legend(), Steps: f.steps, Headers: headers(r), Axis: drawAxis(&f.axis), Life: newLifeChart(chart),
	}
	if !r.InIframe {
		p.Made = "Made by " + strings.TrimSpace("midge "+r.Build) + ". This file is complete: it loads nothing."
	}
	if r.Explanation != nil {
		p.Rules = appliedRules(r.Explanation)
	}
	// The trace may show a receiver that the explanation lacks.
	if r.Explanation != nil && len(outcome.Judge(r.Root).Receivers) == 0 && p.Verdict.Status == outcome.Failed {
		for _, subject := range r.Explanation.Nearest {
			p.Nearest = append(p.Nearest, SanitizeText(subject))
		}
	}
	wide, narrow := f.draw(r, wideLayout), f.draw(r, narrowLayout)
	wide.Class, narrow.Class = "wide", "narrow"
	for _, d := range []*drawing{wide, narrow} {
		d.Title, d.Linked = p.Verdict.Text, true
		p.Drawings = append(p.Drawings, d)
	}
	return renderTemplate(w, "page", p)
}

// Summary summarizes the outcome of a traced message.
type Summary struct {
	Text    outcome.Phrase // the outcome, as a sentence
	Lost    bool           // Status is outcome.Failed
	Errors  []string       // short reasons for the failed deliveries
	Servers []string       // the servers that the message passed through

	Status outcome.Status
	Took   time.Duration // as in timeline.Headline
}

// Summarize returns the outcome of the traced message. All strings in the result have been sanitized with SanitizeText.
func Summarize(r *Report) Summary {
	w, h := newWaterfall(r), timeline.Summarize(r.listMessages())
	v := w.buildVerdict(r, h)
	c := Summary{Text: v.Summary, Lost: v.Status == outcome.Failed, Status: v.Status, Took: h.Took, Errors: []string{}}
	for _, f := range h.Findings {
		if f.Status() == outcome.Failed {
			c.Errors = append(c.Errors, f.Code.Label())
		}
	}
	for _, s := range w.steps {
		if s.Fault != nil {
			c.Errors = append(c.Errors, SanitizeText(s.Fault.Short))
		}
	}
	r.Root.Walk(func(n *link.Node) { c.Servers = append(c.Servers, SanitizeText(n.Message.Server.Name)) })
	slices.Sort(c.Errors)
	slices.Sort(c.Servers)
	c.Errors, c.Servers = slices.Compact(c.Errors), slices.Compact(c.Servers)
	return c
}

// describeMessage returns the page's subtitle: the size of the message, when it was published, and whether it was
// trace-only.
func describeMessage(r *Report) string {
	text := wording.Count(r.Size, "byte")
	if !r.Published.IsZero() {
		text += ", published at " + r.Published.Format("15:04:05.000 MST on 2 January 2006")
	}
	if !r.Delivered {
		text += ", only traced: nobody has received it and no stream has stored it"
	}
	return text
}

// legend returns an entry for each kind of line and mark in the drawing.
func (w *waterfall) legend() (list []legendEntry) {
	for _, k := range []trace.Kind{trace.Route, trace.Gateway, trace.Leaf} {
		if slices.ContainsFunc(w.visits, func(v serverVisit) bool { return v.via != nil && v.via.Kind == k }) {
			list = append(list, legendEntry{Class: "hop " + k.String(), Way: "M-11 0h22", Text: k.String()})
		}
	}
	for _, k := range []legendEntry{
		{Class: "mapping", Text: "mapped to"}, {Class: "account", Text: "into account"}, {Class: "stream", Text: "stream"},
		{Class: "client", Text: "client"}, {Class: "queue", Text: "client of a queue group"}, {Class: "fault", Text: "not delivered"},
	} {
		if slices.ContainsFunc(w.steps, func(s waterfallRow) bool { return s.iconClass() == k.Class }) {
			list = append(list, legendEntry{Class: "line " + k.Class, Path: icons[k.Class], Text: k.Text})
		}
	}
	return list
}

// SVG writes only the drawing, for use in documents.
func SVG(w io.Writer, r *Report) error {
	if err := r.checkSize(); err != nil {
		return err
	}
	f := newWaterfall(r)
	d := f.draw(r, wideLayout)
	d.Title = fmt.Sprintf("The path of a message on %s. %s", SanitizeText(r.Subject), f.describeWay(r, outcome.Judge(r.Root), true))
	return renderTemplate(w, "drawing", struct {
		*drawing
		Mark  string
		Style template.CSS
	}{d, Mark, template.CSS(drawingCSS)})
}

// renderTemplate renders the named template to w. If rendering fails, nothing is written.
func renderTemplate(w io.Writer, name string, data any) error {
	var b bytes.Buffer
	if err := templates().ExecuteTemplate(&b, name, data); err != nil {
		return fmt.Errorf("make the %s: %w", name, err)
	}
	_, err := w.Write(b.Bytes())
	return err
}

// cspHash returns the hash by which a content security policy allows a script or style.
func cspHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}
