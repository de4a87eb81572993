package replica

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A copy lacks a megabyte. The one that has it reads and sends about 128 KB for each question, so it is never kept from
// its own work for long.
func TestStateComesInSmallParts(t *testing.T) {
	const messages, messageBytes = 1024, 1024
	var stores [2]*file.Store
	for i := range stores {
		s, err := file.Open(file.Options{FS: vfs.NewMem(), Dir: "stream", Identity: 7, Sync: file.SyncInterval, Replicated: true})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		stores[i] = s
	}
	from, into := stores[0], stores[1]
	records := make([]store.Record, messages)
	for i := range records {
		records[i] = store.Record{Subject: []byte("s"), Time: int64(i + 1), Payload: make([]byte, messageBytes)}
	}
	if _, err := from.Append(records, false); err != nil {
		t.Fatal(err)
	}
	if err := from.Commit(1); err != nil {
		t.Fatal(err)
	}
	var source Source
	var target Target
	var ask []byte
	for first := true; first || ask != nil; first = false {
		part, err := source.State(from, 1, ask)
		if err != nil {
			t.Fatal(err)
		}
		if len(part) > 128<<10+2*messageBytes {
			t.Fatalf("a part has %d bytes", len(part))
		}
		if ask, err = target.Install(into, 1, part, first, func(*store.Record) {}); err != nil {
			t.Fatal(err)
		}
	}
	if got := into.State().Messages; got != messages {
		t.Errorf("the copy has %d messages of %d", got, messages)
	}
}
