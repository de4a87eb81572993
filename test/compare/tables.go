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
	mainTable   = &table{"make bench-compare", tableHeader, formatMainRow, (*command).describeMainRun}
	serialTable = &table{"serial shares", serialTableHeader, formatSerialRow, (*command).describeSerialRun}
	pacedTable  = &table{"paced publishes", pacedTableHeader, formatPacedRow, (*command).describePacedRun}
	tables      = []*table{mainTable, serialTable, pacedTable}
)

const (
	serialTableHeader = "| | workload | before: largest share | serial / all µs | now: largest share | serial / all µs | second largest " +
		"| computed for 8 cores | for 32 | `nats-server` at most, 8 cores | 32 |\n|---|---|---|--:|---|--:|---|--:|--:|--:|--:|\n"
	pacedTableHeader = "| | workload | rate | midge p50 | p99 | p99.9 | `nats-server` p50 | p99 | p99.9 | p99 ratio | p99.9 ratio |\n" + headerRule
)

func (t *table) beginMarker() string { return "<!-- begin: " + t.name + " -->\n" }
func (t *table) endMarker() string   { return "<!-- end: " + t.name + " -->\n" }

func formatMainRow(r metricsByBinary, row pageRow, own, reference string) [figureColumns]string {
	if row.isMQTT() {
		return formatMQTTFigures(r, own, reference)
	}
	return formatFigures(r, own, reference)
}

func formatSerialRow(r metricsByBinary, _ pageRow, own, reference string) [figureColumns]string {
	formatTimes := func(binary string) string {
		return strings.Trim(r.formatCell(binary, serialTime, "")+" / "+r.formatCell(binary, serverCPU, ""), " /")
	}
	now := r.formatBottlenecks(own)
	return [...]string{
		r.formatBottlenecks(beforeName)[0], formatTimes(beforeName), now[0], formatTimes(own), now[1],
		r.formatCell(own, rateOn8, "/s"), r.formatCell(own, rateOn32, "/s"),
		r.formatCell(reference, rateOn8, "/s"), r.formatCell(reference, rateOn32, "/s"),
	}
}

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
	cells = append(cells, formatFactor(r.ratioToBaseline(own, reference, latency99)), formatFactor(r.ratioToBaseline(own, reference, latency999)))
	return [figureColumns]string(cells)
}

func (c *command) describeMainRun(p *resultsPage, results map[string]metricsByBinary) string {
	mosquitto := ""
	if c.mosquitto != nil {
		mosquitto = " and " + c.mosquitto.version
	}
	return fmt.Sprintf("%s, medians of %d rounds at scale %g,\non %s.\n%s%s", mosquitto, c.rounds, c.scale, describeMachine(),
		c.describeRepeatedRounds(), c.describeRowsBehind(p.rows, results))
}

func (c *command) describeSerialRun(*resultsPage, map[string]metricsByBinary) string {
	before := ""
	if c.before != nil {
		before = " and " + c.before.version + " (before)"
	}
	return fmt.Sprintf("%s, at scale %g,\nwith `GOMAXPROCS=%d` on %s.\n", before, c.scale, serialProcessors, describeMachine())
}

func (c *command) describePacedRun(p *resultsPage, results map[string]metricsByBinary) string {
	shortest := math.Inf(1) // a resumed run may have had another -pace
	for _, row := range p.rows {
		if seconds, ok := results[row.workload].median(c.binaries[0].name, pacedSeconds); ok {
			shortest = min(shortest, seconds)
		}
	}
	return fmt.Sprintf(", one run of %.0f s each,\non %s.\n", shortest, describeMachine())
}
