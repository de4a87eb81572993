package migrate

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// In a crash, nats-server 2.9 forgets which messages it had deleted, but not the positions of its consumers. The
// migration removes the messages that all consumers have acknowledged from an interest stream, as nats-server does when
// it restarts; a work queue keeps them. Both cases add a warning to Result.Notes. Messages that are pending, have
// reached max_deliver, or are needed by another consumer are always kept.
func TestAcknowledgedMessagesAreBackAfterACrash(t *testing.T) {
	const pending3GaveUp4 = "\x16\x02\x02\x02\x05\x05" + "\x01\x00\x01\x01\x00" + "\x01\x02\x02"
	const nothing = "\x16\x02\x00\x00\x00\x00\x00\x00"
	for retention, want := range map[string]struct {
		there string
		note  string
	}{
		"interest":  {"3 4 6 7", "3 messages that all consumers had acknowledged are left out: 1 2 5"},
		"workqueue": {"1 2 3 4 5 6 7", "3 messages that were done are in the queue again"},
		"limits":    {"1 2 3 4 5 6 7", ""},
	} {
		var block []byte
		for seq := uint64(1); seq <= 7; seq++ {
			subject := "orders.new"
			if seq == 6 {
				subject = "orders.old"
			}
			block = samples.AppendRecord(block, "ORDERS-1", seq, int64(seq), subject, "", "hat")
		}
		root, disk := fstest.MapFS{}, vfs.NewMem()
		samples.AddStream(root, "A", "ORDERS", fmt.Sprintf(`{"name":"ORDERS","subjects":["orders.*"],"retention":%q,"storage":"file"}`, retention), block)
		consumer := `{"Created":"2024-01-02T03:04:05Z","Name":%q,"durable_name":%[1]q,"ack_policy":"explicit","filter_subject":%q}`
		samples.AddConsumer(root, "A", "ORDERS", "new", fmt.Sprintf(consumer, "new", "orders.new"), []byte(pending3GaveUp4))
		samples.AddConsumer(root, "A", "ORDERS", "old", fmt.Sprintf(consumer, "old", "orders.old"), []byte(nothing))
		r := importFrom(t, disk, root, Options{})
		if notes := strings.Join(r.Notes, "\n"); r.Err != nil || (want.note == "") != (notes == "") || !strings.Contains(notes, want.note) {
			t.Errorf("%s: %v, notes %q, want %q", retention, r.Err, notes, want.note)
		}
		s, err := file.Open(file.Options{FS: disk, Dir: path.Join(ordersDir, layout.MsgsDir)})
		if err != nil {
			t.Fatal(err)
		}
		there := ""
		for seq := uint64(1); seq <= 7; seq++ {
			if s.Load(seq, new(store.Record)) == nil {
				there += fmt.Sprint(" ", seq)
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		there = strings.TrimSpace(there)
		if there != want.there {
			t.Errorf("%s: the stream has %s, want %s", retention, there, want.there)
		}
	}
}
