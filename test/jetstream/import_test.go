package jetstream_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// midge has everything that a nats-server stored, whether it migrates the store at startup, the store was migrated
// beforehand with the command, or a backup of that server is restored. The original files are kept.
func TestImportAndRestoreAreWhole(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		dir := t.TempDir()
		config := fmt.Sprintf("jetstream { store_dir: %q }", dir)
		old := start(t, config)
		ctx, js := open(t, old)
		f := &filler{t: t, ctx: ctx, js: js, rng: rand.New(rand.NewPCG(7, 13))}
		for range 5 {
			f.stream()
		}
		want := inventory(t, js.Conn())

		restored := harness.Connect(t, harness.StartBinary(t, withStreams(t)))
		for name := range want {
			about, chunks := backup(t, js.Conn(), name)
			restore(t, restored, name, about, chunks)
		}
		compareInventories(t, want, inventory(t, restored), false)

		old.Stop(t)
		files := contents(t, dir)
		if out, err := exec.CommandContext(t.Context(), harness.Binary(t), "store", "import", dir).CombinedOutput(); err != nil {
			t.Fatalf("store import: %v\n%s", err, out)
		}
		compareInventories(t, want, inventory(t, harness.Connect(t, harness.StartBinary(t, config))), false)
		for name, text := range files {
			if now, err := os.ReadFile(name); err != nil || string(now) != text {
				t.Errorf("the original file %s is changed or gone: %v", name, err)
			}
		}
	})
}

// Nothing is migrated from a running nats-server, even if it has no file open, as when its streams are empty.
func TestImportRefusesARunningServer(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		dir := t.TempDir()
		config := fmt.Sprintf("jetstream { store_dir: %q }", dir)
		old := start(t, config)
		ctx, js := open(t, old)
		must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "EMPTY", Subjects: []string{"e"}}))
		old.Stop(t)
		old = start(t, config)
		if out, err := exec.CommandContext(ctx, harness.Binary(t), "store", "import", dir).Output(); err == nil ||
			!strings.Contains(string(out), "still uses it") {
			t.Errorf("store import: %v\n%s", err, out)
		}
		file := filepath.Join(t.TempDir(), "nats.conf")
		check(t, os.WriteFile(file, fmt.Appendf(nil, "listen: %q", strings.TrimPrefix(old.URL(), "nats://")), 0o600))
		if out, err := exec.CommandContext(ctx, harness.Binary(t), "store", "import", dir, "--config", file).CombinedOutput(); err == nil ||
			!strings.Contains(string(out), "a server has port") {
			t.Errorf("store import --config: %v\n%s", err, out)
		}
		old.Stop(t)
		if out, err := exec.CommandContext(ctx, harness.Binary(t), "store", "import", dir, "--config", file).CombinedOutput(); err != nil {
			t.Errorf("store import after the server has ended: %v\n%s", err, out)
		}
	})
}
