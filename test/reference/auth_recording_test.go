package reference_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// The outcomes of nats-server are recorded in one file for each group of scenarios:
//
//	# SCENARIO
//	ROW ROW | DETAIL | OUTCOME | COLUMN COLUMN
//
// The most frequent outcome of a row has the column otherColumns. Rows, and details, with equal lines share them.
const (
	otherColumns = "*"
	separator    = " | "
)

func recordingPath(scenario string) string {
	group, _, _ := strings.Cut(scenario, "/")
	return filepath.Join("testdata", "logins", group+".txt")
}

// encode returns the lines of a table.
func (t table) encode() string {
	columns := map[cell]map[string][]string{} // by row and detail, and then by outcome
	for c, outcome := range t {
		row := cell{row: c.row, detail: c.detail}
		if columns[row] == nil {
			columns[row] = map[string][]string{}
		}
		columns[row][outcome] = append(columns[row][outcome], c.column)
	}
	type line struct{ rows, detail, rest string }
	rows := map[line][]string{}
	for row, byOutcome := range columns {
		usual := slices.MaxFunc(slices.Sorted(maps.Keys(byOutcome)), func(a, b string) int {
			return cmp.Compare(len(byOutcome[a]), len(byOutcome[b]))
		})
		byOutcome[usual] = []string{otherColumns}
		for outcome, names := range byOutcome {
			l := line{detail: cmp.Or(row.detail, "-"), rest: outcome + separator + listOf(names)}
			rows[l] = append(rows[l], row.row)
		}
	}
	details := map[line][]string{}
	for l, names := range rows {
		shared := line{rows: listOf(names), rest: l.rest}
		details[shared] = append(details[shared], l.detail)
	}
	var lines []string
	for l, names := range details {
		lines = append(lines, l.rows+separator+listOf(names)+separator+l.rest+"\n")
	}
	slices.SortFunc(lines, func(a, b string) int {
		return cmp.Or(strings.Compare(strings.Split(a, separator)[1], strings.Split(b, separator)[1]), strings.Compare(a, b))
	})
	return strings.Join(lines, "")
}

// decode is the reverse of encode, except that the cells with a row's usual outcome become one.
func decode(text string) table {
	t := table{}
	for line := range strings.Lines(text) {
		parts := strings.Split(strings.TrimSpace(line), separator)
		for row := range strings.FieldsSeq(parts[0]) {
			for detail := range strings.FieldsSeq(parts[1]) {
				for column := range strings.FieldsSeq(parts[3]) {
					t[cell{row: row, column: column, detail: strings.TrimPrefix(detail, "-")}] = parts[2]
				}
			}
		}
	}
	return t
}

// readRecordings returns the recorded lines by scenario.
func readRecordings(t *testing.T) map[string]string {
	recordings := map[string]string{}
	for _, path := range testutil.Must(filepath.Glob(recordingPath("*"))) {
		data, err := os.ReadFile(path)
		testutil.Check(t, err)
		for _, section := range strings.Split(string(data), "# ")[1:] {
			name, lines, _ := strings.Cut(section, "\n")
			recordings[name] = lines
		}
	}
	return recordings
}

// updateRecordings writes the lines that live has for a scenario, and keeps those of the scenarios that have not run.
func updateRecordings(t *testing.T, scenarios []scenario, live *sync.Map) {
	recordings, files := readRecordings(t), map[string]string{}
	slices.SortFunc(scenarios, func(a, b scenario) int { return strings.Compare(a.name, b.name) })
	for _, s := range scenarios {
		lines, _ := live.LoadOrStore(s.name, recordings[s.name])
		files[recordingPath(s.name)] += fmt.Sprintf("# %s\n%s", s.name, lines)
	}
	for path, text := range files {
		testutil.Check(t, os.WriteFile(path, []byte(text), 0o644))
	}
}
