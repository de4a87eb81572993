package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Markers enclose the part of the results page that the program rewrites: a table, and a caption that describes the
// run. The existing rows determine which workloads are shown, in which order and under which titles. To add a workload,
// write a row with its name and empty cells.
const (
	beginMarker = "<!-- begin: make bench-compare -->\n"
	endMarker   = "<!-- end: make bench-compare -->\n"
	tableHeader = "| | workload | midge | `nats-server` | ratio | CPU ratio | p99, midge / `nats-server` |\n" +
		"|---|---|--:|--:|--:|--:|--:|\n"
	captionPrefix = "Measured on "
)

// The columns that follow a row's title and workload.
const (
	ownColumn = iota
	referenceColumn
	ratioColumn
	cpuRatioColumn
	latencyColumn
	figureColumns
)

// headline is the main figure of a row.
type headline struct {
	metric metric
	unit   string
}

// headlines lists the metrics that a row can show. It shows the first that its workload measures.
var headlines = []headline{
	{rate, "/s"}, {creationTime, " ms"}, {failoverTime, " ms"}, {latency50, " µs"}, {memoryPerItem, " KB each"}, {startTime, " ms"}, {anonymousMemory, " MB"},
}

// quotedRatio matches a ratio that another page quotes from the table, such as "<!-- ratio req-1 -->1.6".
var quotedRatio = regexp.MustCompile(`(<!-- ratio (\S+) -->)(?:\d+(?:\.\d+)?)?`)

// resultsPage is a Markdown file with a table of results.
type resultsPage struct {
	before, after string // the text around the markers
	rows          []pageRow
	caption       string // whole lines, starting with captionPrefix
}

// pageRow is a row of figures, or a heading if it has no workload.
type pageRow struct {
	title, workload string
	figures         [figureColumns]string
}

func readPage(file string) (*resultsPage, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	p, err := parsePage(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

// parsePage parses a results page. It rejects unknown text between the markers, because a rewrite would lose it.
func parsePage(text string) (*resultsPage, error) {
	before, rest, _ := strings.Cut(text, beginMarker)
	generated, after, ok := strings.Cut(rest, endMarker)
	if !ok {
		return nil, fmt.Errorf("want a line %s, and later %s", strings.TrimSpace(beginMarker), strings.TrimSpace(endMarker))
	}
	table, caption, _ := strings.Cut(generated, "\n"+captionPrefix)
	caption, remainder, _ := strings.Cut(caption, "\n\n")
	rows, err := splitRows(strings.Replace(table, tableHeader, "", 1)+remainder, 2+figureColumns)
	if err != nil {
		return nil, err
	}
	p := &resultsPage{before: before, after: after, caption: captionPrefix + caption + "\n"}
	for _, cells := range rows {
		row := pageRow{title: cells[0], workload: strings.Trim(cells[1], "`")}
		copy(row.figures[:], cells[2:])
		if _, ok := findWorkload(row.workload); row.workload != "" && !ok {
			return nil, fmt.Errorf("there is no workload %q", row.workload)
		}
		p.rows = append(p.rows, row)
	}
	return p, nil
}

// splitRows returns the cells of each line that is not blank.
func splitRows(table string, numColumns int) (rows [][]string, err error) {
	for line := range strings.Lines(table) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		cells := strings.Split(line, "|")
		if len(cells) != numColumns+2 || cells[0] != "" || cells[numColumns+1] != "" {
			return nil, fmt.Errorf("not a row of %d cells: %s", numColumns, line)
		}
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells[1:numColumns+1])
	}
	return rows, nil
}

// has reports whether the page shows a workload.
func (p *resultsPage) has(workload string) bool {
	return slices.ContainsFunc(p.rows, func(r pageRow) bool { return r.workload == workload })
}

// findHeadline returns the first of the headlines that a binary has, or the zero value.
func (r metricsByBinary) findHeadline(binary string) headline {
	for _, h := range headlines {
		if _, ok := r.median(binary, h.metric); ok {
			return h
		}
	}
	return headline{}
}

// formatCell formats the median of a figure. It returns "" if the figure was not measured.
func (r metricsByBinary) formatCell(binary string, f metric, unit string) string {
	v, ok := r.median(binary, f)
	if !ok {
		return ""
	}
	if resident, ok := r.median(binary, memory); ok && f == anonymousMemory {
		unit += fmt.Sprintf(" (%s resident)", formatValue(resident))
	}
	return formatValue(v) + unit
}

// formatLatencies formats the 99th percentiles of both binaries' latencies, or returns "" if they were not measured.
func (r metricsByBinary) formatLatencies(own, reference string) string {
	a, hasOwn := r.median(own, latency99)
	b, hasReference := r.median(reference, latency99)
	switch {
	case !hasOwn || !hasReference:
		return ""
	case max(a, b) >= 10_000:
		return fmt.Sprintf("%s / %s ms", formatValue(a/1000), formatValue(b/1000))
	}
	return fmt.Sprintf("%s / %s µs", formatValue(a), formatValue(b))
}

// formatFigures returns the cells of a workload's row. A cell is empty if its figure was not measured.
func formatFigures(r metricsByBinary, own, reference string) [figureColumns]string {
	h := r.findHeadline(own)
	return [...]string{
		ownColumn:       r.formatCell(own, h.metric, h.unit),
		referenceColumn: r.formatCell(reference, h.metric, h.unit),
		ratioColumn:     formatFactor(r.ratioToBaseline(own, reference, h.metric)),
		cpuRatioColumn:  formatFactor(r.ratioToBaseline(own, reference, cpu)),
		latencyColumn:   r.formatLatencies(own, reference),
	}
}

// updateQuotedRatios replaces each quotedRatio in a text with that of the table.
func (p *resultsPage) updateQuotedRatios(text string) (updated string, err error) {
	updated = quotedRatio.ReplaceAllStringFunc(text, func(quote string) string {
		match := quotedRatio.FindStringSubmatch(quote)
		marker, workload := match[1], match[2]
		for _, row := range p.rows {
			if row.workload == workload && row.figures[ratioColumn] != "" {
				return marker + row.figures[ratioColumn]
			}
		}
		err = fmt.Errorf("the table has no ratio for %q", workload)
		return quote
	})
	return updated, err
}

// formatFactor formats a ratio with two significant digits. A third would be noise.
func formatFactor(x float64) string {
	switch {
	case x == 0:
		return ""
	case x < 0.995:
		return fmt.Sprintf("%.2f", x)
	case x < 9.95:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.0f", x)
}

// String returns the whole page.
func (p *resultsPage) String() string {
	var table strings.Builder
	for _, r := range p.rows {
		if r.workload != "" {
			r.workload = "`" + r.workload + "`"
		}
		writeRow(&table, append([]string{r.title, r.workload}, r.figures[:]...)...)
	}
	return p.before + beginMarker + "\n" + tableHeader + table.String() + "\n" + p.caption + "\n" + endMarker + p.after
}

func writeRow(b *strings.Builder, cells ...string) {
	for _, cell := range cells {
		b.WriteString("| ")
		if cell != "" {
			b.WriteString(cell + " ")
		}
	}
	b.WriteString("|\n")
}
