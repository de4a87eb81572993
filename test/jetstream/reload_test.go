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

// A reload changes the limits, and the form of the ack subjects of a consumer that exists. [C-18] [J-110]
func TestReloadOfLimitsAndFeatureFlags(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := func(limit int, isV2 bool) string {
		return fmt.Sprintf("jetstream { store_dir: %q, limits { default_max_consumers: %d } }\nfeature_flags { js_ack_fc_v2: %v }", dir, limit, isV2)
	}
	srv := harness.StartEmbedded(t, config(1, false))
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C"}))
	next := func() jetstream.Msg {
		must[*jetstream.PubAck](t)(js.Publish(ctx, "S", nil))
		return must[jetstream.Msg](t)(c.Next())
	}
	before := next()
	if _, err := s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "D"}); err == nil {
		t.Error("the limit does not hold")
	}
	srv.Reload(t, config(2, true))
	after := next()
	if !strings.HasPrefix(before.Reply(), "$JS.ACK.S.C.") || !strings.HasPrefix(after.Reply(), "$JS.ACK._.") {
		t.Errorf("the ack subjects are %s and %s", before.Reply(), after.Reply())
	}
	check(t, errors.Join(before.DoubleAck(ctx), after.DoubleAck(ctx)))
	must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "D"}))
}
