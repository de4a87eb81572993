package reference_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// absent is the outcome of a cell that a run has not filled.
const absent = "absent"

// mismatch is a cell whose outcomes differ.
type mismatch struct {
	scenario string
	cell
	natsServer, midge string
}

// outcome returns what a table of nats-server has for a cell of midge.
func (t table) outcome(c cell) string {
	for _, l := range listeners {
		if l.name == c.row && l.standsFor != "" {
			c.row = l.standsFor
		}
	}
	if outcome, ok := t[c]; ok {
		return outcome
	}
	c.column = otherColumns
	return cmp.Or(t[c], absent)
}

// compare returns the cells of midge's table that differ from nats-server's. If midge's table is meant to be
// complete, the cells that it lacks differ too.
func compare(scenario string, natsServer, midge table, isComplete bool) (mismatches []mismatch) {
	differs := func(c cell) bool { return natsServer.outcome(c) != midge[c] }
	if differs(startCell) {
		return []mismatch{{scenario, startCell, natsServer.outcome(startCell), midge[startCell]}}
	}
	for c, outcome := range midge {
		followsFromCell := c.detail != "" && differs(cell{row: c.row, column: c.column})
		if differs(c) && !followsFromCell {
			mismatches = append(mismatches, mismatch{scenario, c, natsServer.outcome(c), outcome})
		}
	}
	for c, outcome := range natsServer {
		if isComplete && midge[c] == "" && c.detail == "" {
			mismatches = append(mismatches, mismatch{scenario, c, outcome, absent})
		}
	}
	return mismatches
}

// describe returns a line for each set of mismatches that have the same outcomes in the same columns.
func describe(mismatches []mismatch) string {
	columns := map[mismatch][]string{}
	for _, m := range mismatches {
		column := m.column
		m.column = ""
		columns[m] = append(columns[m], column)
	}
	rows := map[mismatch][]string{}
	for m, names := range columns {
		row := m.row
		m.row, m.column = "", strings.Join(slices.Sorted(slices.Values(names)), ", ")
		rows[m] = append(rows[m], row)
	}
	lines := map[string]bool{}
	for m, names := range rows {
		place := strings.Join(slices.Sorted(slices.Values(names)), ", ") + choose(m.detail != "", ": "+m.detail, "")
		lines[fmt.Sprintf("%s | %s | nats-server: %s | midge: %s | %s", m.scenario, place, m.natsServer, m.midge, m.column)] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(lines)), "\n")
}
