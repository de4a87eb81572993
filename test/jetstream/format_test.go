package jetstream_test

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A store that was written in format 1 opens whole: messages, what was deleted, the position of a consumer, a bucket,
// and streams whose directories are named by an earlier scheme. Then each can be deleted, and nothing is left of it.
func TestFormat1Opens(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "testdata/format1.tgz", dir)
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }", dir))
	ctx, js := open(t, srv)
	orders := must[jetstream.Stream](t)(js.Stream(ctx, "ORDERS"))
	for seq := uint64(1); seq <= 20; seq++ {
		m, err := orders.GetMsg(ctx, seq)
		if seq == 5 {
			if !errors.Is(err, jetstream.ErrMsgNotFound) {
				t.Errorf("the deleted message: %v", err)
			}
			continue
		}
		check(t, err)
		if want := fmt.Sprintf("order %d", seq); string(m.Data) != want || m.Header.Get("No") != fmt.Sprint(seq) || m.Subject != fmt.Sprint("ORDERS.", seq%3) {
			t.Errorf("message %d is %s %v %q", seq, m.Subject, m.Header, m.Data)
		}
	}
	worker := must[jetstream.Consumer](t)(orders.Consumer(ctx, "worker"))
	if i := worker.CachedInfo(); i.Delivered.Stream != 4 || i.AckFloor.Stream != 3 || i.NumAckPending != 1 || i.NumPending != 15 {
		t.Errorf("the consumer is at %+v", i)
	}
	kv := must[jetstream.KeyValue](t)(js.KeyValue(ctx, "settings"))
	if e := must[jetstream.KeyValueEntry](t)(kv.Get(ctx, "colour")); string(e.Value()) != "green" || e.Revision() != 2 {
		t.Errorf("the bucket has %q, revision %d", e.Value(), e.Revision())
	}
	long := strings.Repeat("L", 240)
	for name, text := range map[string]string{"streams": "in streams", "templates": "in templates", long: "long"} {
		s := must[jetstream.Stream](t)(js.Stream(ctx, name))
		if m := must[*jetstream.RawStreamMsg](t)(s.GetMsg(ctx, 1)); string(m.Data) != text {
			t.Errorf("%s holds %q", name, m.Data)
		}
		check(t, js.DeleteStream(ctx, name))
		if _, err := os.Stat(filepath.Join(dir, "jetstream", "$G", name)); !os.IsNotExist(err) {
			t.Errorf("%s is deleted, its directory is there: %v", name, err)
		}
	}
}

// unpack writes the files of an archive into a directory.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f := must[*os.File](t)(os.Open(archive))
	defer f.Close()
	tr := tar.NewReader(must[*gzip.Reader](t)(gzip.NewReader(f)))
	for {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		check(t, err)
		name := filepath.Join(dir, filepath.FromSlash(h.Name))
		if h.Typeflag == tar.TypeDir {
			check(t, os.MkdirAll(name, 0o700))
			continue
		}
		check(t, os.MkdirAll(filepath.Dir(name), 0o700))
		check(t, os.WriteFile(name, must[[]byte](t)(io.ReadAll(tr)), 0o600))
	}
}
