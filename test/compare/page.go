package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Markers enclose each part of the results page that the program rewrites: a table, and a caption that describes the
// run. The existing rows determine which workloads are shown, in which order and under which titles. To add a workload,
// write a row with its name and empty cells.
const (
	tableHeader = "| | workload | midge | `nats-server` | ratio | CPU ratio | limit | share of limit | nats.go CPU " +
		"| midge p50 / p99 | `nats-server` p50 / p99 |\n" + headerRule
	// The rows of MQTT workloads form a second table, which has as many columns.
	mqttTableHeader = "| MQTT | workload | midge | `nats-server` | Mosquitto | midge CPU | `nats-server` CPU | Mosquitto CPU " +
		"| midge p50 / p99 | `nats-server` p50 / p99 | Mosquitto p50 / p99 |\n" + headerRule
	headerRule = "|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n"

	captionPrefix = "Measured on "
)

// The columns that follow a row's title and workload.
const (
	ownColumn = iota
	referenceColumn
	ratioColumn
	cpuRatioColumn
	limitColumn
	shareColumn
	clientCPUColumn
	ownLatencyColumn
	referenceLatencyColumn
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

// resultsPage is a Markdown file with one of its tables of results.
type resultsPage struct {
	table         *table
	before, after string // the text around the markers
	rows          []pageRow
	caption       string // whole lines, starting with captionPrefix
}

// pageRow is a row of figures, or a heading if it has no workload.
type pageRow struct {
	title, workload string
	figures         [figureColumns]string
}

func (r *pageRow) isMQTT() bool { return strings.HasPrefix(r.workload, mqttPrefix) }

// readTables returns the page once for each table that it has, which must be at least one.
func readTables(file string) (parts []*resultsPage, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	present := slices.DeleteFunc(slices.Clone(tables), func(t *table) bool {
		return !strings.Contains(string(text), t.beginMarker()) && !strings.Contains(string(text), t.endMarker())
	})
	if len(present) == 0 {
		present = []*table{mainTable} // for the error
	}
	for _, t := range present {
		p, err := readPage(file, t)
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	return parts, nil
}

func readPage(file string, t *table) (*resultsPage, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	p, err := parsePage(string(text), t)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

// parsePage parses a results page. It rejects unknown text between the markers, because a rewrite would lose it.
func parsePage(text string, t *table) (*resultsPage, error) {
	before, rest, _ := strings.Cut(text, t.beginMarker())
	generated, after, ok := strings.Cut(rest, t.endMarker())
	if !ok {
		return nil, fmt.Errorf("want a line %s, and later %s", strings.TrimSpace(t.beginMarker()), strings.TrimSpace(t.endMarker()))
	}
	table, caption, _ := strings.Cut(generated, "\n"+captionPrefix)
	caption, remainder, _ := strings.Cut(caption, "\n\n")
	rows, err := splitRows(strings.NewReplacer(t.header, "", mqttTableHeader, "").Replace(table)+remainder, 2+t.numFigures())
	if err != nil {
		return nil, err
	}
	p := &resultsPage{table: t, before: before, after: after, caption: captionPrefix + caption + "\n"}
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

// formatLatencies formats the median and the 99th percentile of a binary's latency, or returns "" if they were not
// measured.
func (r metricsByBinary) formatLatencies(binary string) string {
	p50, has50 := r.median(binary, latency50)
	p99, has99 := r.median(binary, latency99)
	switch {
	case !has50 || !has99:
		return ""
	case p99 >= 10_000:
		return fmt.Sprintf("%s / %s ms", formatValue(p50/1000), formatValue(p99/1000))
	}
	return fmt.Sprintf("%s / %s µs", formatValue(p50), formatValue(p99))
}

// formatFigures returns the cells of a workload's row. A cell is empty if its figure was not measured.
func formatFigures(r metricsByBinary, own, reference string) [figureColumns]string {
	h := r.findHeadline(own)
	return [...]string{
		ownColumn:              r.formatCell(own, h.metric, h.unit),
		referenceColumn:        r.formatCell(reference, h.metric, h.unit),
		ratioColumn:            formatFactor(r.ratioToBaseline(own, reference, h.metric)),
		cpuRatioColumn:         formatFactor(r.ratioToBaseline(own, reference, cpu)),
		limitColumn:            r.formatCell(limitName, h.metric, h.unit),
		shareColumn:            formatShare(r.ratioToBaseline(own, limitName, h.metric)),
		clientCPUColumn:        r.formatCell(own, clientCPU, " µs"),
		ownLatencyColumn:       r.formatLatencies(own),
		referenceLatencyColumn: r.formatLatencies(reference),
	}
}

// formatMQTTFigures is like formatFigures, for the columns of mqttTableHeader.
func formatMQTTFigures(r metricsByBinary, own, reference string) (cells [figureColumns]string) {
	h, binaries := r.findHeadline(own), []string{own, reference, mosquittoName}
	for i, b := range binaries {
		cells[i] = r.formatCell(b, h.metric, h.unit)
		cells[len(binaries)+i] = r.formatCell(b, cpu, " µs")
		cells[2*len(binaries)+i] = r.formatLatencies(b)
	}
	return cells
}

// updateQuotedRatios replaces each quotedRatio in a text with that of the first table that has it.
func updateQuotedRatios(parts []*resultsPage, text string) (updated string, err error) {
	var rows []pageRow
	for _, p := range parts {
		if p.table != pacedTable { // which has no ratios
			rows = append(rows, p.rows...)
		}
	}
	updated = quotedRatio.ReplaceAllStringFunc(text, func(quote string) string {
		match := quotedRatio.FindStringSubmatch(quote)
		marker, workload := match[1], match[2]
		for _, row := range rows {
			if row.workload == workload && !row.isMQTT() && row.figures[ratioColumn] != "" {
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
	var table, mqttTable strings.Builder
	for _, r := range p.rows {
		to := &table
		if r.isMQTT() {
			to = &mqttTable
			if to.Len() == 0 {
				to.WriteString("\n" + mqttTableHeader)
			}
		}
		if r.workload != "" {
			r.workload = "`" + r.workload + "`"
		}
		writeRow(to, append([]string{r.title, r.workload}, r.figures[:p.table.numFigures()]...)...)
	}
	return p.before + p.table.beginMarker() + "\n" + p.table.header + table.String() + mqttTable.String() + "\n" +
		p.caption + "\n" + p.table.endMarker() + p.after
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
