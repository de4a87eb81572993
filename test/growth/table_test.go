package growth_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// unmeasured has the API requests that the table lacks. They move whole replicas to a fourth server, or change the
// cluster.
var unmeasured = []string{
	"STREAM.PEER.REMOVE", "STREAM.PEER.EVACUATE", "CONSUMER.PEER.EVACUATE",
	"STREAM.CANCEL_MOVE", "ACCOUNT.STREAM.MOVE", "ACCOUNT.STREAM.CANCEL_MOVE",
	"SERVER.REMOVE", "SERVER.ADMIT", "SERVER.EVACUATE",
}

// findAll returns the first group of each match in the files that a pattern names, relative to the repository.
func findAll(t *testing.T, pattern, expr string) (found []string) {
	t.Helper()
	for _, path := range testutil.Must(filepath.Glob("../../" + pattern)) {
		for _, m := range regexp.MustCompile(expr).FindAllSubmatch(testutil.Must(os.ReadFile(path)), -1) {
			found = append(found, string(m[1]))
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing in %s matches %s", pattern, expr)
	}
	return found
}

func TestTableHasEveryRequestAndPage(t *testing.T) {
	requests := findAll(t, "jetstream/endpoints.go", `"([A-Z][A-Z_.]*[A-Z])(?:\.\*|")`)
	pages := findAll(t, "internal/monitor/http.go", `case "(/\w+)"`)
	table := slices.Concat(phases()...)
	for _, name := range slices.Concat(requests, pages) {
		isInTable := slices.ContainsFunc(table, func(o operation) bool { return strings.Contains(o.name, name) })
		if !isInTable && !slices.Contains(unmeasured, name) {
			t.Errorf("no operation is named after %s", name)
		}
	}
}

func TestTableMarksWhatTheDocsCallLinear(t *testing.T) {
	var marked, documented []string
	for _, o := range slices.Concat(phases()...) {
		if o.linearity != nil {
			marked = append(marked, fmt.Sprintf("%s | %s", o.linearity.row, strings.Join(o.linearity.dimensions, ", ")))
		}
	}
	section := findAll(t, "docs/reference/limits.md", `(?s)\n## What is linear by nature\n.*?\n\|---\|---\|---\|\n(.*?)\n\n`)[0]
	for row := range strings.Lines(section) {
		cells := strings.Split(strings.TrimPrefix(row, "| "), " | ")
		documented = append(documented, cells[0]+" | "+cells[1])
	}
	slices.Sort(marked)
	slices.Sort(documented)
	marked = slices.Compact(marked)
	if !slices.Equal(marked, documented) {
		t.Errorf("the table marks\n%s\nbut limits.md names\n%s", strings.Join(marked, "\n"), strings.Join(documented, "\n"))
	}
}
