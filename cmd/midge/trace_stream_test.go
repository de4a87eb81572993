package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The text and the page show a stream's details and its republishing. "trace expect" ignores the details. [D-30]
func TestTraceThroughStream(t *testing.T) {
	dir := t.TempDir()
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }\ntrace { jetstream: lifecycle }", dir))
	harness.Request(t, harness.Connect(t, srv), "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"],"republish":{"src":"s","dest":"out"}}`)
	contains := func(text string, wants ...string) {
		t.Helper()
		for _, want := range wants {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in\n%.2000s", want, text)
			}
		}
	}
	page, path := filepath.Join(dir, "trace.html"), filepath.Join(dir, "path.json")
	_, out, errs := runTrace(t, srv.URL(), "s", "--deliver", "--follow", "10ms", "--html", page, "--timeout", "30s")
	contains(out+errs, " seq:1 wait_turn:", " wait_disk:", " republish ", `, to "out"`)
	html, _ := os.ReadFile(page)
	contains(string(html), "at sequence", "for the disk", "republished on")

	_, recorded, _ := runTrace(t, srv.URL(), "s", "--json", "--timeout", "30s")
	contains(recorded, "wait_turn")
	if err := os.WriteFile(path, []byte(recorded), 0o600); err != nil {
		t.Fatal(err)
	}
	p := newTestProgram(nil)
	if status := p.run([]string{"trace", "expect", path, "--server", srv.URL(), "--timeout", "30s"}); status != 0 {
		t.Errorf("status %d: %s%s", status, p.out.String(), p.errs.String())
	}
}
