package tracepage

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/judge/timeline"
)

// This file shows what has become of the message in streams. [D-44]

// lifeChart is a timeline.Chart, prepared for the template.
type lifeChart struct {
	axis
	Identity string
	Rows     []lifeRow
	Legend   []lifeLegendEntry
	// Breaks lists the times at which the scale of the axis changes.
	Breaks string
}

// lifeRow is a row whose texts are safe to show.
type lifeRow struct {
	timeline.Row
	Indent int
	Spans  []lifeBar
	// IsUnanswered is set if the time that still grows is Took, and not Waited.
	IsUnanswered bool
}

// lifeBar is a timeline.Bar. Its places are percentages of the chart's width.
type lifeBar struct {
	Kind            timeline.BarKind
	From, To, Width string
	IsLine, IsOpen  bool
}

type lifeLegendEntry struct {
	lifeBar
	Text string
}

// lifeLegend has the kinds of bars in the order of the legend.
var lifeLegend = []struct {
	kind timeline.BarKind
	text string
}{
	{timeline.WayBar, "on its way"}, {timeline.WaitBar, "waited in the stream"}, {timeline.StillWaitBar, "still waiting"},
	{timeline.RunningBar, "with a client"}, {timeline.HandledBar, "handled"}, {timeline.FailedBar, "not handled"},
	{timeline.UnknownBar, "end unknown"}, {timeline.ResponseBar, "with the responder"},
}

// listMessages returns the messages of the picture.
func (r *Report) listMessages() []*timeline.Message {
	if r.Timeline != nil || !r.Delivered {
		return r.Timeline
	}
	return []*timeline.Message{timeline.Build(r.Root, nil, 0)}
}

// newLifeChart returns nil if c shows no more than the message's way does.
func newLifeChart(c *timeline.Chart) *lifeChart {
	if !c.HasMoreThanWay() {
		return nil
	}
	l := &lifeChart{axis: drawAxis(&c.Axis), Identity: SanitizeText(c.Identity)}
	isShown := make(map[timeline.BarKind]bool)
	for _, r := range c.Rows {
		r.Name, r.Client = SanitizeText(r.Name), SanitizeText(r.Client)
		r.ID = SanitizeText(r.ID)
		row := lifeRow{Row: r, Indent: min(r.Depth, maxIndent), IsUnanswered: r.Status == outcome.UnderWay && r.Took != ""}
		for _, b := range r.Bars {
			row.Spans = append(row.Spans, newLifeBar(b.Kind, c.Axis.Position(b.From), c.Axis.Position(b.To)))
			isShown[b.Kind] = true
		}
		l.Rows = append(l.Rows, row)
	}
	for _, entry := range lifeLegend {
		if isShown[entry.kind] {
			l.Legend = append(l.Legend, lifeLegendEntry{newLifeBar(entry.kind, 0, 0.8), entry.text})
		}
	}
	l.Breaks = wording.JoinWithAnd(slices.Compact(l.breaks))
	return l
}

func newLifeBar(kind timeline.BarKind, from, to float64) lifeBar {
	const minWidth = 0.008 // keeps a short attempt visible
	isLine := kind == timeline.WaitBar || kind == timeline.StillWaitBar
	if !isLine && to-from < minWidth {
		from = min(from, 1-minWidth)
		to = from + minWidth
	}
	return lifeBar{
		Kind: kind, From: formatShare(from), To: formatShare(to), Width: formatShare(to - from),
		IsLine: isLine, IsOpen: kind == timeline.StillWaitBar || kind == timeline.RunningBar,
	}
}

func formatShare(share float64) string { return fmt.Sprintf("%.2f%%", 100*share) }
