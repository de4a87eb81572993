package jetstream_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// useNewHome gives the test's servers the directories "home" and "tmp" in a new one, which it returns.
func useNewHome(t *testing.T) string {
	if runtime.GOOS != "linux" {
		t.Skip("the state directory has another name")
	}
	harness.Binary(t) // the build needs the real home
	root := t.TempDir()
	for variable, name := range map[string]string{"HOME": "home", "TMPDIR": "tmp"} {
		check(t, os.Mkdir(filepath.Join(root, name), 0o700))
		t.Setenv(variable, filepath.Join(root, name))
	}
	t.Setenv("XDG_STATE_HOME", "")
	return root
}

// storeOneMore publishes to a stream that it creates if necessary, and returns the message's sequence.
func storeOneMore(t *testing.T, srv harness.Server) uint64 {
	t.Helper()
	ctx, js := open(t, srv)
	must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
	return must[*jetstream.PubAck](t)(js.Publish(ctx, "S", nil)).Sequence
}

// A server without a store_dir prefers the user's state directory, and names the one that it takes. [E-3]
func TestDefaultStoreDir(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(t *testing.T, root string)
		start   harness.Starter
		want    string
	}{
		"new":                {func(*testing.T, string) {}, harness.StartBinary, "home/.local/state/midge/store"},
		"XDG_STATE_HOME":     {func(t *testing.T, root string) { t.Setenv("XDG_STATE_HOME", root+"/state") }, harness.StartBinary, "state/midge/store"},
		"old place exists":   {func(t *testing.T, root string) { check(t, os.Mkdir(root+"/tmp/nats", 0o700)) }, harness.StartBinary, "tmp/nats"},
		"container":          {func(t *testing.T, _ string) { t.Setenv("HOME", "/") }, harness.StartBinary, "tmp/nats"},
		"system user":        {func(t *testing.T, root string) { t.Setenv("HOME", root+"/nonexistent") }, harness.StartBinary, "tmp/nats"},
		"cannot be made":     {func(t *testing.T, root string) { check(t, os.WriteFile(root+"/home/.local", nil, 0o600)) }, harness.StartBinary, "tmp/nats"},
		"embedded in a test": {func(*testing.T, string) {}, harness.StartEmbedded, "tmp/nats"},
	} {
		t.Run(name, func(t *testing.T) {
			root := useNewHome(t)
			c.prepare(t, root)
			srv, want := c.start(t, "jetstream: enabled"), filepath.Join(root, c.want)
			storeOneMore(t, srv)
			must[os.FileInfo](t)(os.Stat(filepath.Join(want, "jetstream", "$G", "S")))
			if c.want == "tmp/nats" {
				harness.AwaitLog(t, srv, "data could be lost on system reboot: replace "+want)
			} else {
				harness.AwaitLog(t, srv, "streams are stored in "+want)
			}
		})
	}
}

// A server stays with its streams when the other default directory comes into use, or the temporary one is emptied.
// [E-3]
func TestServerStaysWithItsDefaultStore(t *testing.T) {
	root := useNewHome(t)
	config := func() string { return fmt.Sprintf("listen: %q\njetstream: enabled", harness.FreeAddr(t)) }
	first, second := config(), config()
	third := config()
	run := func(want uint64, configs ...string) {
		t.Helper()
		for _, config := range configs {
			srv := harness.StartBinary(t, config)
			defer srv.Stop(t)
			if got := storeOneMore(t, srv); got != want {
				t.Errorf("%s: sequence %d, want %d", config, got, want)
			}
		}
	}
	run(1, first, second)
	old := filepath.Join(root, "tmp", "nats")
	check(t, os.Mkdir(old, 0o700))
	run(1, third)
	run(2, third, second, first)
	check(t, os.RemoveAll(old))
	run(3, second, first)
}

// A server for development leaves nothing in the state directory. [E-3]
func TestDevFlagKeepsStoreTemporary(t *testing.T) {
	tmp := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary(t), "--dev", "-a", "127.0.0.1", "-p", "-1", "-m", "-1")
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	check(t, cmd.Start())
	defer func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}()
	harness.WaitUntil(t, "the store is in the temporary directory", func() bool {
		_, err := os.Stat(filepath.Join(tmp, "nats", "jetstream"))
		return err == nil
	})
}
