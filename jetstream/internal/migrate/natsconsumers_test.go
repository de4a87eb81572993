package migrate

import (
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// UpdateMigratedConsumers gives a migrated replica the newer consumer states from other servers. The consumers continue
// from those states, and a deleted consumer is removed.
func TestSetConsumersFromOtherServers(t *testing.T) {
	root, disk := ordersOriginals(), vfs.NewMem()
	position := func(n byte) []byte { return []byte{22, 2, n, n, n, n, 0, 0} }
	for name, at := range map[string]byte{"OLDER": 3, "GONE": 4, "KEPT": 5} {
		samples.AddConsumer(root, "A", "ORDERS", name, `{"ack_policy":"explicit"}`, position(at))
	}
	if r := importFrom(t, disk, root, Options{}); r.Err != nil {
		t.Fatal(r.Err)
	}
	at := func(n uint64) []byte {
		s := store.ConsumerState{Delivered: store.SeqPair{Consumer: n, Stream: n}, AckFloor: store.SeqPair{Consumer: n, Stream: n}}
		return s.AppendState(nil)
	}
	var list []NATSConsumer
	for name, n := range map[string]uint64{"OLDER": 30, "KEPT": 5, "SINGLE": 40} {
		list = append(list, NATSConsumer{Name: name, Config: []byte(`{"ack_policy":"explicit"}`), Created: time.Unix(1, 0), State: at(n)})
	}
	s := NewStartupMigrator(nil, Options{FS: disk, Dir: "/data", Originals: fstest.MapFS{}})
	for range 2 { // a crash before the stream is bootstrapped repeats the call
		if err := s.UpdateMigratedConsumers("A", ordersDir, &api.StreamConfig{Name: "ORDERS", Retention: api.LimitsRetention},
			list, []string{"GONE"}); err != nil {
			t.Fatal(err)
		}
	}
	var names []string
	if err := layout.EachConsumer(disk, ordersDir, func(n layout.ConsumerRecord) { names = append(names, n.Name) }); err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	if !slices.Equal(names, []string{"KEPT", "OLDER", "SINGLE"}) {
		t.Errorf("the stream has the consumers %q", names)
	}
	messages, err := file.Open(file.Options{FS: disk, Dir: ordersDir + "/" + layout.MsgsDir})
	if err != nil {
		t.Fatal(err)
	}
	defer messages.Close()
	if got := messages.Consumers(); len(got) != 3 || messages.State().LastSeq != 600 {
		t.Errorf("positions of %q in %+v", got, messages.State())
	}
	for name, want := range map[string]uint64{"OLDER": 30, "KEPT": 5, "SINGLE": 40} {
		c, err := messages.Consumer(name)
		if err != nil || c.State().AckFloor.Stream != want {
			t.Errorf("%s continues after %+v, want %d: %v", name, c.State(), want, err)
		}
	}
}
