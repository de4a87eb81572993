package main

// The page must not show only the workloads that midge wins.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// behindRatio is the ratio below which a binary counts as behind. A smaller difference is noise.
const behindRatio = 0.95

// behindHeading is the title of the row above those that findWorkloadsBehind adds.
const behindHeading = "**other workloads in which midge can be behind**"

// longWorkloads take too long for findWorkloadsBehind, as outageWorkloads do.
var longWorkloads = []string{"js-r3-rest", "js-r3-failover", "js-r3-consumers-kill", "js-r3-catch-up", "limit-consumers", "grown", "grown-r3"}

// listFiguresBehind returns those of a row's figures in which a binary is behind the reference.
func (r metricsByBinary) listFiguresBehind(own, reference string) (list []string) {
	shown := slices.Compact([]metric{r.findHeadline(own).metric, cpu, latency99})
	for _, f := range shown {
		if x := r.ratioToBaseline(own, reference, f); x > 0 && x < behindRatio {
			list = append(list, string(f))
		}
	}
	return list
}

// describeRowsBehind returns a line for each other server that the first binary is behind in some rows.
func (c *command) describeRowsBehind(rows []pageRow, results map[string]metricsByBinary) (lines string) {
	for _, other := range []*serverBinary{&c.binaries[1], c.mosquitto} {
		if other == nil {
			continue
		}
		var list []string
		for _, row := range rows {
			if figures := results[row.workload].listFiguresBehind(c.binaries[0].name, other.name); len(figures) > 0 {
				list = append(list, fmt.Sprintf("`%s` (%s)", row.workload, strings.Join(figures, ", ")))
			}
		}
		if len(list) > 0 {
			lines += fmt.Sprintf("Behind %s in: %s.\n", other.version, strings.Join(list, ", "))
		}
	}
	return lines
}

// findWorkloadsBehind runs one round of each candidate that is not in results. If the first binary is behind in it, all
// rounds follow, and if it is behind in their medians too, they are added to results. A candidate that fails does not
// end the search.
func (c *command) findWorkloadsBehind(ctx context.Context, candidates []workload, results map[string]metricsByBinary) error {
	var errs []error
	for _, w := range candidates {
		if results[w.name] != nil || slices.Contains(longWorkloads, w.name) || strings.HasPrefix(w.name, outagePrefix) {
			continue
		}
		var r metricsByBinary
		isBehind := true
		for _, rounds := range slices.Compact([]int{1, c.rounds}) {
			var err error
			r, err = c.measure(ctx, w, rounds, "[not on the page]")
			errs = append(errs, err)
			if ctx.Err() != nil {
				return errors.Join(errs...)
			}
			isBehind = err == nil && len(r.listFiguresBehind(c.binaries[0].name, c.binaries[1].name)) > 0
			if !isBehind {
				break
			}
		}
		if isBehind {
			results[w.name] = r
			printResult(c.stdout, w.name, c.listBinaries(w), r)
		}
	}
	return errors.Join(errs...)
}

// addMissingRows adds a row for each workload in results that the page lacks.
func (p *resultsPage) addMissingRows(results map[string]metricsByBinary) {
	for _, w := range plainWorkloads {
		if results[w.name] == nil || p.has(w.name) {
			continue
		}
		row := pageRow{title: w.doc, workload: w.name}
		if !slices.ContainsFunc(p.rows, func(r pageRow) bool { return r.title == behindHeading }) {
			p.rows = append(p.rows, pageRow{title: behindHeading})
		}
		p.rows = append(p.rows, row)
	}
}
