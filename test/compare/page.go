package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// These markers enclose the part of the results page that the program rewrites. That part has two tables: the figures,
// and the runs that produced them. The existing rows determine which workloads are shown, in which order and under
// which titles. To add a workload, write a row with its name and empty cells.
const (
	beginMarker = "<!-- begin: make bench-compare -->\n"
	endMarker   = "<!-- end: make bench-compare -->\n"

	figuresHeader = "| | workload | rate | processor time per message | run |\n|---|---|---|---|---|\n"
	runsHeader    = "| run | date | servers | medians of | machine |\n|---|---|---|---|---|\n"
	pageColumns   = 5
)

// resultsPage is a Markdown file with a table of performance ratios.
type resultsPage struct {
	before, after string // the text around the markers
	rows          []pageRow
}

// pageRow is a row of figures, or a heading if it has no workload.
type pageRow struct {
	title, workload string
	rate, cpu       string
	run             pageRun // zero if the row was never measured
}

// pageRun records the date, the versions and the machine of a measurement.
type pageRun struct{ date, servers, method, machine string }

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
	tables, after, ok := strings.Cut(rest, endMarker)
	if !ok {
		return nil, fmt.Errorf("want a line %s, and later %s", strings.TrimSpace(beginMarker), strings.TrimSpace(endMarker))
	}
	figureTable, runTable, _ := strings.Cut(tables, runsHeader)
	runRows, err := splitRows(runTable)
	if err != nil {
		return nil, err
	}
	runs := map[string]pageRun{"": {}}
	for _, cells := range runRows {
		if _, taken := runs[cells[0]]; taken {
			return nil, fmt.Errorf("run %q needs a number of its own", cells[0])
		}
		runs[cells[0]] = pageRun{cells[1], cells[2], cells[3], cells[4]}
	}
	figureRows, err := splitRows(strings.Replace(figureTable, figuresHeader, "", 1))
	if err != nil {
		return nil, err
	}
	p := &resultsPage{before: before, after: after}
	for _, cells := range figureRows {
		row := pageRow{title: cells[0], workload: strings.Trim(cells[1], "`"), rate: cells[2], cpu: cells[3]}
		if row.workload != "" && !slices.ContainsFunc(workloads, func(w workload) bool { return w.name == row.workload }) {
			return nil, fmt.Errorf("there is no workload %q", row.workload)
		}
		if row.run, ok = runs[cells[4]]; !ok {
			return nil, fmt.Errorf("the run %q of %s is not described", cells[4], row.workload)
		}
		p.rows = append(p.rows, row)
	}
	return p, nil
}

// splitRows returns the cells of each line that is not blank.
func splitRows(table string) (rows [][]string, err error) {
	for line := range strings.Lines(table) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		cells := strings.Split(line, "|")
		if len(cells) != pageColumns+2 || cells[0] != "" || cells[pageColumns+1] != "" {
			return nil, fmt.Errorf("not a row of %d cells: %s", pageColumns, line)
		}
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells[1:pageColumns+1])
	}
	return rows, nil
}

// has reports whether the page shows a workload.
func (p *resultsPage) has(workload string) bool {
	return slices.ContainsFunc(p.rows, func(r pageRow) bool { return r.workload == workload })
}

// set replaces the ratios of a workload, and reports whether the page lists that workload. A ratio of 0 clears its
// cell, so that no figure of an earlier run remains.
func (p *resultsPage) set(workload string, rate, cpu float64, run pageRun) bool {
	for i := range p.rows {
		if r := &p.rows[i]; r.workload == workload {
			r.rate, r.cpu, r.run = formatFactor(rate), formatFactor(cpu), run
		}
	}
	return p.has(workload)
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

// String returns the whole page. Runs are numbered in the order of the rows, and those that no row
// refers to are left out.
func (p *resultsPage) String() string {
	var figureTable, runTable strings.Builder
	numbers := map[pageRun]string{{}: ""}
	for _, r := range p.rows {
		if _, ok := numbers[r.run]; !ok {
			number := strconv.Itoa(len(numbers))
			numbers[r.run] = number
			writeRow(&runTable, number, r.run.date, r.run.servers, r.run.method, r.run.machine)
		}
		if r.workload != "" {
			r.workload = "`" + r.workload + "`"
		}
		writeRow(&figureTable, r.title, r.workload, r.rate, r.cpu, numbers[r.run])
	}
	return p.before + beginMarker + "\n" + figuresHeader + figureTable.String() + "\n" + runsHeader + runTable.String() + "\n" + endMarker + p.after
}

func writeRow(b *strings.Builder, cells ...string) {
	for _, cell := range cells {
		b.WriteString("| ")
		if cell != "" {
			b.WriteString(strings.ReplaceAll(cell, "|", "/") + " ")
		}
	}
	b.WriteString("|\n")
}
