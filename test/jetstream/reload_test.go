package jetstream_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// A reload turns JetStream on and off while clients stay connected, and the stored streams come back.
// [C-18: jetstream enabled]
func TestReloadSwitchesStreams(t *testing.T) {
	on := fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())
	srv := harness.StartEmbedded(t, "")
	nc := harness.Connect(t, srv)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	off := func() {
		t.Helper()
		if _, err := js.AccountInfo(t.Context()); !errors.Is(err, jetstream.ErrJetStreamNotEnabled) && !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("without streams: %v", err)
		}
	}
	off()
	srv.Reload(t, on)
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish(t.Context(), "s", []byte("kept")); err != nil {
		t.Fatal(err)
	}
	srv.Reload(t, "")
	off()
	srv.Reload(t, on)
	st, err := js.Stream(t.Context(), "S")
	if err != nil {
		t.Fatal(err)
	}
	if m, err := st.GetMsg(t.Context(), 1); err != nil || string(m.Data) != "kept" {
		t.Errorf("message %v, %v", m, err)
	}
}

// A store that cannot be opened refuses the whole reload. [C-17]
func TestReloadNeedsTheStore(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	config := write("server.conf", "listen: \"127.0.0.1:-1\"\n")
	opts, err := server.ProcessConfigFile(config)
	if err != nil {
		t.Fatal(err)
	}
	s := harness.StartWithOptions(t, opts)
	write("server.conf", fmt.Sprintf("listen: \"127.0.0.1:-1\"\nmax_payload: 7\njetstream { store_dir: %q }\n", write("no directory", "")))
	if err := s.Reload(); err == nil || !strings.Contains(err.Error(), "store_dir") {
		t.Errorf("reload: %v", err)
	}
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if s.JetStreamEnabled() || nc.MaxPayload() == 7 {
		t.Errorf("streams %v, max payload %d after a reload that was refused", s.JetStreamEnabled(), nc.MaxPayload())
	}
}
