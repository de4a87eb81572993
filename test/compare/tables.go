package main

// The tables of the results page.

import (
	"fmt"
	"math"
	"strings"
)

// table is a part of the results page that the program rewrites.
type table struct {
	name   string // in the markers around it
	header string
	// format returns the cells of a row.
	format func(r metricsByBinary, row pageRow, own, reference string) [figureColumns]string
	// describe returns the part of the caption that says what was run.
	describe func(c *command, p *resultsPage, results map[string]metricsByBinary) string
}

var (
	mainTable     = &table{"make bench-compare", tableHeader, formatMainRow, (*command).describeMainRun}
	pacedTable    = &table{"paced publishes", pacedTableHeader, formatPacedRow, (*command).describePacedRun}
	deployedTable = &table{"deployed servers", deployedTableHeader, formatDeployedRow, (*command).describeDeployedRun}
	tables        = []*table{deployedTable, mainTable, pacedTable}
)

const deployedTableHeader = "| | workload | midge | `nats-server` | ratio | CPU ratio | midge CPU | nats.go CPU " +
	"| midge p50 / p99 | `nats-server` p50 / p99 |\n|---|---|--:|--:|--:|--:|--:|--:|--:|--:|\n"

const pacedTableHeader = "| | workload | rate | midge p50 | p99 | p99.9 | `nats-server` p50 | p99 | p99.9 |\n" +
	"|---|---|--:|--:|--:|--:|--:|--:|--:|\n"

// numFigures returns the number of columns that follow a row's title and workload.
func (t *table) numFigures() int { return strings.Count(t.header, "--:") }

func (t *table) beginMarker() string { return "<!-- begin: " + t.name + " -->\n" }
func (t *table) endMarker() string   { return "<!-- end: " + t.name + " -->\n" }

func formatMainRow(r metricsByBinary, row pageRow, own, reference string) [figureColumns]string {
	if row.isMQTT() {
		return formatMQTTFigures(r, own, reference)
	}
	return formatFigures(r, own, reference)
}

// formatDeployedRow begins as a row of the main table does, so that its ratio can be quoted too.
func formatDeployedRow(r metricsByBinary, _ pageRow, own, reference string) [figureColumns]string {
	all := formatFigures(r, own, reference)
	return [figureColumns]string{
		all[ownColumn], all[referenceColumn], all[ratioColumn], all[cpuRatioColumn],
		r.formatCell(own, cpu, " µs"), all[clientCPUColumn], all[ownLatencyColumn], all[referenceLatencyColumn],
	}
}

// formatPacedRow gives no ratios, because those of a single run's slowest publishes cannot be reproduced.
func formatPacedRow(r metricsByBinary, _ pageRow, own, reference string) [figureColumns]string {
	cells := []string{r.formatCell(own, pacedRate, "/s")}
	for _, binary := range []string{own, reference} {
		for _, f := range []metric{latency50, latency99, latency999} {
			cell := ""
			if v, ok := r.median(binary, f); ok {
				cell = formatValue(v/1000) + " ms"
			}
			cells = append(cells, cell)
		}
	}
	var figures [figureColumns]string
	copy(figures[:], cells)
	return figures
}

func (c *command) describeMainRun(p *resultsPage, results map[string]metricsByBinary) string {
	mosquitto := ""
	if c.mosquitto != nil {
		mosquitto = " and " + c.mosquitto.version
	}
	return fmt.Sprintf("%s, medians of %d rounds at scale %g,\non %s.\n%s%s", mosquitto, c.rounds, c.scale, describeMachine(),
		c.describeRepeatedRounds(), c.describeRowsBehind(p.rows, results))
}

func (c *command) describeDeployedRun(p *resultsPage, results map[string]metricsByBinary) string {
	return fmt.Sprintf(", medians of %d rounds at scale %g,\non %s.\n%s",
		c.rounds, c.scale, describeMachine(), c.describeRowsBehind(p.rows, results))
}

func (c *command) describePacedRun(p *resultsPage, results map[string]metricsByBinary) string {
	shortest := math.Inf(1) // a resumed run may have had another -pace
	for _, row := range p.rows {
		if seconds, ok := results[row.workload].median(c.binaries[0].name, pacedSeconds); ok {
			shortest = min(shortest, seconds)
		}
	}
	return fmt.Sprintf(", one run of %.0f s each,\non %s.\n%s", shortest, describeMachine(), c.describeRowsBehind(p.rows, results))
}
