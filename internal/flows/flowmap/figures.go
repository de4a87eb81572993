package flowmap

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// Tone is the colour of a finding, as the name of a CSS class. It is empty if there is none.
type Tone string

// The tones.
const (
	Warning Tone = "warning"
	Bad     Tone = "bad"
)

func (t Tone) compare(other Tone) int {
	order := []Tone{"", Warning, Bad}
	return slices.Index(order, t) - slices.Index(order, other)
}

func worse(a, b Tone) Tone { return slices.MaxFunc([]Tone{a, b}, Tone.compare) }

func toneOfFinding(f *flows.Finding) Tone {
	switch {
	case f == nil:
		return ""
	case f.IsCritical():
		return Bad
	}
	return Warning
}

func formatRate(rate float64) string {
	switch {
	case rate >= 10:
		return humanize.Commaf(math.Round(rate)) + "/s"
	case rate > 0 && rate < 0.01:
		return "<0.01/s"
	}
	return fmt.Sprintf("%.2g/s", rate)
}

func formatShare(share float64) string {
	if share >= 0.1 {
		return fmt.Sprintf("%.0f%%", 100*share)
	}
	return fmt.Sprintf("%.2g%%", math.Round(1e4*share)/100)
}

func formatTime(millis float64) string {
	if millis == 0 {
		return "–"
	}
	return wording.Latency(time.Duration(millis * float64(time.Millisecond)))
}

// Row is one flow in a table.
type Row struct {
	summary.Figures
	Tone    Tone   `json:"tone"`
	Account string `json:"account"`
	Client  string `json:"client"`
	Does    string `json:"does"`   // such as "sends on"
	Object  string `json:"object"` // a subject, or a stream and its consumer
	Address string `json:"address"`
}

var verbs = map[flows.Role]string{flows.Send: "sends on", flows.Receive: "receives", flows.Consume: "consumes"}

// RowOf returns the row of a flow that was counted during span.
func (o *Options) RowOf(f *flows.Flow, span time.Duration) Row {
	object := objectOf(f.Key)
	if f.Queue != "" {
		object += " (queue " + f.Queue + ")"
	}
	return Row{
		Figures: summary.FiguresOf(f.Counts, span), Tone: o.toneOf(f.Key), Account: o.accountName(f.Account),
		Client: clientName(f.Key), Does: verbs[f.Role], Object: tracepage.SanitizeText(object), Address: o.flowAddress(f.Key),
	}
}

// objectOf returns the subject of a flow, or its stream and consumer.
func objectOf(k flows.Key) string {
	switch {
	case k.Role != flows.Consume:
		return k.Subject
	case k.Consumer == summary.Ephemeral:
		return summary.Target(k)
	}
	return k.Stream + " > " + k.Consumer
}

func clientName(k flows.Key) string { return tracepage.SanitizeText(cmp.Or(k.Client, "(no name)")) }

// DescribeChange returns the figure of a flow that has changed most, as it is and as it was.
func DescribeChange(c summary.Change) string {
	describe := func(f summary.Figures) string {
		return cmp.Or(map[string]string{
			"errors": formatShare(f.ErrorShare) + " errors", "drops": formatShare(f.DropShare) + " dropped",
			"time": "median " + formatTime(f.P50) + ", p99 " + formatTime(f.P99), "waited": "median wait " + formatTime(f.WaitedP50),
		}[c.What], formatRate(f.Rate))
	}
	return describe(c.Now) + ", against " + describe(c.Before)
}
