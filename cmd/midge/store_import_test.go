package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/midge-nats/midge/jetstream/natsstore/samples"
)

// A nats-server store directory can be listed, migrated (only once) and checked. If a stream's configuration is lost,
// --config supplies it from a file.
func TestStoreImport(t *testing.T) {
	files := fstest.MapFS{}
	block := func(stream string) []byte {
		return samples.AppendRecord(nil, stream+"-1", 1, 1, "orders.new", "", "two chairs")
	}
	samples.AddStream(files, "$G", "ORDERS", `{"name":"ORDERS","subjects":["orders.>"],"storage":"file"}`, block("ORDERS"))
	samples.AddStream(files, "$G", "LOST", `{"name":`, block("LOST"))
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "jetstream"), files); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(t.TempDir(), "lost.json")
	if err := os.WriteFile(config, []byte(`{"config":{"name":"LOST","subjects":["lost"],"storage":"file"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	locked := t.TempDir()
	if err := os.CopyFS(filepath.Join(locked, "jetstream"), files); err != nil {
		t.Fatal(err)
	}
	server := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(server, []byte("port: -1, jetstream { key: secret }"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		args   []string
		status int
		shows  []string
	}{
		{[]string{"check", dir}, 1, []string{"1 messages", "midge store import migrates them"}},
		{[]string{"import", dir, "--dry-run"}, 1, []string{"can be migrated", "--config FILE"}},
		{[]string{"import", dir}, 1, []string{"migrated", "--config FILE"}},
		{[]string{"import", dir, "--config", config}, 0, []string{"was migrated before", "migrated"}},
		{[]string{"check", filepath.Join(dir, "jetstream", "$G", "streams", "ORDERS")}, 0, []string{"1 messages", "of a nats-server: midge has migrated them"}},
		{[]string{"import", t.TempDir()}, 1, nil},
		{[]string{"import", locked, "--config", server, "--config", config}, 0, []string{"migrated"}},
		{[]string{"check", locked}, 1, []string{"use --config"}},
		{[]string{"check", filepath.Join(locked, "jetstream", "$G", "ORDERS"), "--config", server}, 0, []string{"1 messages"}},
	} {
		p := newTestProgram(nil)
		if status := p.run(append([]string{"store"}, step.args...)); status != step.status {
			t.Errorf("%q: status %d\n%s%s", step.args, status, p.out.String(), p.errs.String())
		}
		if strings.ContainsAny(p.out.String()+p.errs.String(), "\r\033") {
			t.Errorf("%q writes a terminal's control characters into a file: %q", step.args, p.errs.String())
		}
		for _, text := range step.shows {
			if !strings.Contains(p.out.String(), text) {
				t.Errorf("%q does not show %q:\n%s", step.args, text, p.out.String())
			}
		}
	}
}
