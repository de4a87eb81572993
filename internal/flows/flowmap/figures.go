package flowmap

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/judge"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// The thresholds of the colours, which the legend repeats. Work in a stream is expected to take longer than a request.
const (
	notableShare = 0.01
	slowResponse = 250.0 // milliseconds
	slowConsumer = 2000.0
)

// Tone says how well a flow goes. It is the name of a CSS class.
type Tone string

// The tones.
const (
	Good    Tone = "good"
	Warning Tone = "warning" // slow, or dropped
	Bad     Tone = "bad"     // errors
)

func (t Tone) severity() int { return map[Tone]int{Warning: 1, Bad: 2}[t] }

func worse(a, b Tone) Tone {
	if b.severity() > a.severity() {
		return b
	}
	return a
}

// Figures are those of package judge, with their tone.
type Figures struct {
	judge.Figures
	Tone Tone `json:"tone"`
}

// FiguresOf returns the figures of what was counted during span.
func FiguresOf(role flows.Role, c flows.Counts, span time.Duration) Figures {
	f := Figures{judge.FiguresOf(c, max(span, time.Second)), Good}
	slow := slowResponse
	if role == flows.Consume {
		slow = slowConsumer
	}
	switch {
	case f.ErrorShare >= notableShare:
		f.Tone = Bad
	case f.DropShare >= notableShare || max(f.P99, f.WaitedP99) >= slow:
		f.Tone = Warning
	}
	return f
}

// String returns the rate, and the one other figure that tells most.
func (f Figures) String() string {
	return strings.TrimSuffix(formatRate(f.Rate)+" · "+f.remark(), " · ")
}

func (f Figures) remark() string {
	switch {
	case f.ErrorShare >= notableShare:
		return formatShare(f.ErrorShare) + " errors"
	case f.DropShare >= notableShare:
		return formatShare(f.DropShare) + " dropped"
	case f.WaitedP99 >= slowConsumer && f.WaitedP99 > f.P99:
		return "p99 wait " + formatTime(f.WaitedP99)
	case f.P99 > 0:
		return "p99 " + formatTime(f.P99)
	}
	return ""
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
	Figures
	Account string `json:"account"`
	Client  string `json:"client"`
	Does    string `json:"does"`   // such as "sends on"
	Object  string `json:"object"` // a subject, or a stream and its consumer
	Address string `json:"address"`
}

// RowOf returns the row of a flow that was counted during span.
func (o *Options) RowOf(f *flows.Flow, span time.Duration) Row {
	row := Row{Figures: FiguresOf(f.Role, f.Counts, span), Account: o.accountName(f.Account), Client: clientName(f.Key), Does: "sends on", Object: f.Subject}
	switch f.Role {
	case flows.Receive:
		row.Does = "receives"
	case flows.Consume:
		row.Does, row.Object = "consumes", f.Stream+" > "+f.Consumer
	}
	if f.Queue != "" {
		row.Object += " (queue " + f.Queue + ")"
	}
	row.Object = tracepage.SanitizeText(row.Object)
	if o.isTroubled(f.Key) {
		row.Tone = worse(row.Tone, Warning)
	}
	if o.FlowAddress != nil {
		row.Address = o.FlowAddress(f.Key)
	}
	return row
}

func clientName(k flows.Key) string { return tracepage.SanitizeText(cmp.Or(k.Client, "(no name)")) }

// DescribeChange returns the figure of a flow that has changed most, as it is and as it was.
func DescribeChange(c judge.Change) string {
	describe := func(f judge.Figures) string {
		return cmp.Or(map[string]string{
			"errors": formatShare(f.ErrorShare) + " errors", "drops": formatShare(f.DropShare) + " dropped",
			"time": "median " + formatTime(f.P50) + ", p99 " + formatTime(f.P99), "waited": "median wait " + formatTime(f.WaitedP50),
		}[c.What], formatRate(f.Rate))
	}
	return describe(c.Now) + ", against " + describe(c.Before)
}
