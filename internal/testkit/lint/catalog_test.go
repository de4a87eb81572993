package lint

import (
	"go/ast"
	"strings"
	"testing"
)

// A server's streams have one owner, with one place that opens them.
func TestOnlyTheCatalogOpensStreams(t *testing.T) {
	const owner = "jetstream/internal/catalog/open.go"
	calls := 0
	for _, s := range sources(t) {
		if s.isTest() || !strings.HasPrefix(s.path, "jetstream/") {
			continue
		}
		visitCalls(s, "stream", func(n ast.Node, name string) {
			switch {
			case name != "New":
			case s.path == owner:
				calls++
			default:
				t.Errorf("%s: stream.New outside %s; use a catalog.Change", s.position(n), owner)
			}
		})
	}
	if calls != 1 {
		t.Errorf("%s calls stream.New %d times, want once", owner, calls)
	}
}
