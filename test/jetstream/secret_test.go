package jetstream_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// findFilesContaining returns the files below a directory that contain a text.
func findFilesContaining(t *testing.T, dir, text string) (files []string) {
	t.Helper()
	check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if b := must[[]byte](t)(os.ReadFile(path)); bytes.Contains(b, []byte(text)) {
			files = append(files, path)
		}
		return nil
	}))
	return files
}

// An encrypted store is unreadable on disk and for a server with another key, which leaves it untouched. The key can
// be rotated. [J-127]
func TestEncryption(t *testing.T) {
	for _, cipher := range []string{"chachapoly", "aes"} {
		t.Run(cipher, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			with := func(keys string) harness.Server {
				return harness.Start(t, fmt.Sprintf("http: \"127.0.0.1:-1\"\njetstream { store_dir: %q, cipher: %s, %s }", dir, cipher, keys))
			}
			const secret, subject = "attack at dawn, ", "orders.secret"
			srv := with("key: one")
			ctx, js := open(t, srv)
			s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.*"}}))
			c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "c", AckPolicy: jetstream.AckExplicitPolicy}))
			for i := range 100 {
				must[*jetstream.PubAck](t)(js.Publish(ctx, subject, fmt.Append(nil, secret, i), jetstream.WithMsgID(fmt.Sprint("id-of-", i))))
			}
			check(t, fetch(t, c, 1)[0].DoubleAck(ctx))
			srv.Stop(t)
			for _, text := range []string{secret, subject, "id-of-"} {
				if files := findFilesContaining(t, dir, text); len(files) > 0 {
					t.Errorf("%q can be read in %v", text, files)
				}
			}

			srv = with("key: two")
			ctx, js = open(t, srv)
			if _, err := js.Stream(ctx, "S"); err == nil || !strings.Contains(err.Error(), "offline") {
				t.Errorf("with another key: %v, want that the stream is offline", err)
			}
			srv.Stop(t)

			srv = with("key: two, prev_key: one")
			expectStreamIntact(t, srv, secret, 100)
			_, js = open(t, srv)
			must[*jetstream.PubAck](t)(js.Publish(t.Context(), subject, fmt.Append(nil, secret, 100)))
			srv.Stop(t)
			expectStreamIntact(t, with("key: two, prev_key: one"), secret, 101)
		})
	}
}

// expectStreamIntact compares all messages of stream S with what was published, and checks that its consumer has kept
// its position.
func expectStreamIntact(t *testing.T, srv harness.Server, text string, n int) {
	t.Helper()
	ctx, js := open(t, srv)
	s := must[jetstream.Stream](t)(js.Stream(ctx, "S"))
	for i := range n {
		if m := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, uint64(i+1))); string(m.Data) != fmt.Sprint(text, i) {
			t.Fatalf("message %d is %q", i+1, m.Data)
		}
	}
	if c := must[jetstream.Consumer](t)(s.Consumer(ctx, "c")); c.CachedInfo().AckFloor.Stream != 1 {
		t.Errorf("the consumer is at %+v", c.CachedInfo().AckFloor)
	}
}
