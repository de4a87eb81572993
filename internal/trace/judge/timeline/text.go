package timeline

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/base/wording"
)

const (
	chartColumns = 42
	maxNameRunes = 32
	maxIndent    = 8 // levels
)

var barGlyphs = map[BarKind]rune{
	WayBar: '━', WaitBar: '·', StillWaitBar: '·', HandledBar: '█', FailedBar: '▒', RunningBar: '░', UnknownBar: '?', MarkBar: '◆',
	ResponseBar: '▓',
}

// WriteText draws the messages and their effects for a terminal: the headline, and below it a row for each stream and
// attempt. It writes nothing if no stream has stored a message. Each line begins with indent.
func WriteText(w io.Writer, messages []*Message, indent string) error {
	c := NewChart(messages)
	if c.Headline.Text == nil {
		return nil
	}
	lines := []string{wording.Escape(c.Headline.Text.String())}
	if c.Headline.Slowest != nil {
		lines = append(lines, wording.Escape(c.Headline.Slowest.String()))
	}
	if c.Identity != "" {
		lines = append(lines, wording.Escape(c.Identity))
	}
	table := [][]string{{"", "client", "", "waited", "took", c.drawTicks()}}
	for i := range c.Rows {
		r := &c.Rows[i]
		table = append(table, []string{r.formatLabel(), formatName(r.Client), r.End, r.Waited, r.Took, c.drawBars(r.Bars)})
	}
	var b strings.Builder
	for _, line := range slices.Concat(lines, alignColumns(table), c.Notes) {
		b.WriteString(strings.TrimRight(indent+line, " ") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (r *Row) formatLabel() string {
	words := slices.DeleteFunc([]string{r.Before, formatName(r.Name), r.After}, func(s string) bool { return s == "" })
	if r.ID != "" {
		words = append(words, "id", formatName(r.ID))
	}
	depth := min(r.Depth, maxIndent)
	if r.Kind == AttemptRow {
		depth++
	}
	return strings.Repeat("  ", depth) + strings.Join(words, " ")
}

func formatName(name string) string { return wording.Escape(wording.Truncate(name, maxNameRunes)) }

// alignColumns returns the lines of a table whose fourth and fifth columns are durations.
func alignColumns(table [][]string) (lines []string) {
	var widths [5]int
	for _, cells := range table {
		for i := range widths {
			widths[i] = max(widths[i], utf8.RuneCountInString(cells[i]))
		}
	}
	for _, c := range table {
		lines = append(lines,
			fmt.Sprintf("%-*s  %-*s  %-*s  %*s  %*s  %s", widths[0], c[0], widths[1], c[1], widths[2], c[2], widths[3], c[3], widths[4], c[4], c[5]))
	}
	return lines
}

// columnOf returns the column of a position on the axis.
func columnOf(position float64) int { return int(position*(chartColumns-1) + 0.5) }

// drawTicks returns the labels of the axis. Each ends in the column of its time.
func (c *Chart) drawTicks() string {
	line := []rune(strings.Repeat(" ", chartColumns))
	free := chartColumns // the columns from here on are taken
	for _, at := range slices.Backward(c.Axis.Ticks) {
		label := []rune(wording.Latency(at))
		end := max(columnOf(c.Axis.Position(at))+1, len("0s"))
		if end <= free && end >= len(label) {
			copy(line[end-len(label):], label)
			free = end - len(label) - 1
		}
	}
	return string(line)
}

// drawBars returns the chart of one row. A dotted line marks each change of scale.
func (c *Chart) drawBars(bars []Bar) string {
	line := []rune(strings.Repeat(" ", chartColumns+1))
	for _, s := range c.Axis.Sections[:max(len(c.Axis.Sections)-1, 0)] {
		line[columnOf(s.Position)] = '┊'
	}
	for _, b := range bars {
		from, to := columnOf(c.Axis.Position(b.From)), columnOf(c.Axis.Position(b.To))
		for i := from; i <= to; i++ {
			line[i] = barGlyphs[b.Kind]
		}
		if b.Kind == StillWaitBar || b.Kind == RunningBar {
			line[to+1] = '>'
		}
	}
	return string(line)
}
