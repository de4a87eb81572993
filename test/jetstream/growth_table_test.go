package jetstream_test

import (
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
	"STREAM.PEER.REMOVE", "STREAM.PEER.EVACUATE", "CONSUMER.PEER.REMOVE", "CONSUMER.PEER.EVACUATE",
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
