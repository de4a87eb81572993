package tracepage

import (
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/timeline"
)

// This file shows what has become of the message in streams. [D-44]

// lifeChart is a timeline.Chart, prepared for the template.
type lifeChart struct {
	axis
	Rows   []lifeRow
	Legend []lifeLegendEntry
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
	{timeline.UnknownBar, "end unknown"},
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
	l := &lifeChart{axis: drawAxis(&c.Axis)}
	isShown := make(map[timeline.BarKind]bool)
	for _, r := range c.Rows {
		r.Name, r.Client = SanitizeText(r.Name), SanitizeText(r.Client)
		row := lifeRow{Row: r, Indent: min(r.Depth, maxIndent), IsUnanswered: r.End == string(timeline.NoAnswerYet)}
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
	l.Breaks = joinWithAnd(l.breaks)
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

// splitNames turns a sentence of a headline, whose names stand between backquotes, into a phrase.
func splitNames(sentence string) (phrase []phrasePart) {
	for i, text := range strings.Split(SanitizeProse(sentence), "`") {
		phrase = append(phrase, phrasePart{Text: text, Name: i%2 == 1})
	}
	return phrase
}

// addHeadline makes the headline of the whole the verdict. The verdict on the way goes below it, unless that is the
// worse one.
func (v *verdict) addHeadline(h *timeline.Headline, way time.Duration) {
	v.Status = h.Status
	if h.Text == "" {
		return
	}
	classes := map[timeline.Status]string{timeline.Done: "good", timeline.Open: "partly", timeline.Failed: "bad", timeline.Unknown: "unknown"}
	if v.IsWayGood || h.Status == timeline.Failed {
		v.Class = classes[h.Status]
	}
	if !h.IsFollowed {
		v.Below = append(v.Below, []phrasePart{{Text: "What consumers did with it is unknown: it was not followed."}})
		return
	}
	v.Text = strings.Replace(v.Text, describeWayTime(way), "", 1) // that is not the time of the whole
	v.Headline, v.Took = SanitizeProse(h.Text), h.Took
	if h.Slowest != "" {
		v.Below = append(v.Below, splitNames(h.Slowest))
	}
	if v.IsWayGood {
		v.Lead = splitNames(h.Text)
		if v.hasOtherReceivers {
			v.Below = append(v.Below, []phrasePart{{Text: v.Text}})
		}
	} else {
		v.Below = append([][]phrasePart{splitNames(h.Text)}, v.Below...)
	}
}
