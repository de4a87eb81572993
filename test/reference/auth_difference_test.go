package reference_test

import (
	"regexp"
	"slices"
	"sync"
	"testing"
)

// difference is a line of the table of differences. midge never admits, permits or shows what nats-server refuses, and
// a setup that works there works here. A line may make midge stricter where that protects the user. It may make midge
// more lenient only for a peer that has proved its identity, and gets no more than its configuration says. A fault gets
// no line.
type difference struct {
	situation, natsServer, midge, reason string
	cells                                []*pattern
}

// pattern describes mismatches by regular expressions, each of which must match a whole text.
type pattern struct {
	scenario, row, column string // an empty row or column matches any
	detail                string
	natsServer, midge     string
	// like replaces the expression for midge: its outcome must be the one that nats-server has in another column.
	like func(column string) string
}

var differences = sync.OnceValue(func() []difference {
	return slices.Concat(loginDifferences(), certificateDifferences(), calloutDifferences(), linkDifferences(),
		permissionDifferences(), changeDifferences())
})

// findPattern returns the pattern that allows a mismatch, or nil.
func findPattern(m mismatch, natsServer table) *pattern {
	for _, d := range differences() {
		for _, p := range d.cells {
			if p.matches(m, natsServer) {
				return p
			}
		}
	}
	return nil
}

func (p *pattern) matches(m mismatch, natsServer table) bool {
	isPlace := matches(p.scenario, m.scenario) && matches(p.detail, m.detail) &&
		(p.row == "" || matches(p.row, m.row)) && (p.column == "" || matches(p.column, m.column))
	if !isPlace || !matches(p.natsServer, m.natsServer) {
		return false
	}
	if p.like != nil {
		return m.midge == natsServer.outcome(cell{row: m.row, column: p.like(m.column), detail: m.detail})
	}
	return matches(p.midge, m.midge)
}

var expressions sync.Map // of *regexp.Regexp, by their text

func matches(expression, text string) bool {
	compiled, ok := expressions.Load(expression)
	if !ok {
		compiled = regexp.MustCompile("^(?:" + expression + ")$")
		expressions.Store(expression, compiled)
	}
	return compiled.(*regexp.Regexp).MatchString(text)
}

// onlyNATSServerStarts is the pattern for configurations that midge refuses.
func onlyNATSServerStarts(scenarios string) *pattern {
	return &pattern{scenario: scenarios, natsServer: starts, midge: doesNotStart}
}

func TestDifferencesAreExplained(t *testing.T) {
	for _, d := range differences() {
		if len(d.cells) == 0 || d.natsServer == "" || d.midge == "" || d.reason == "" {
			t.Errorf("the line %q lacks a pattern, an outcome or its reason", d.situation)
		}
	}
}
