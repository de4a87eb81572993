package stream

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
)

// Log entries come from other servers. Any input is either rejected or survives a round trip.
func FuzzEntry(f *testing.F) {
	whole, err := encodeEntry([]metadataChange{
		{Kind: metadataConsumer, Consumer: layout.ConsumerRecord{Name: "C", Passing: true, Text: []byte(`{"name":"C"}`)}},
		{Kind: metadataConsumer, Consumer: layout.ConsumerRecord{Name: "GONE"}},
		{Kind: metadataMsgID, ID: msgid.Record{ID: "id", Seq: 7, At: 1e18}},
		{Kind: metadataConfig, Config: &api.StreamConfig{Name: "S"}},
		{Kind: metadataFastBatch, FastBatch: &fastBatchProgress{id: "b", lastBatchSeq: 300, ackedBatchSeq: 200, ackInterval: 100, lastStreamSeq: 9}},
		{Kind: metadataTotals, Totals: catchup.ReplicaTotals{Messages: 1, Bytes: 2, FirstSeq: 3, LastSeq: 4, Subjects: 5, ConsumersChecksum: 6}},
	}, []byte("changes"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(whole)
	f.Add(whole[:9])
	f.Add([]byte{entryVersion, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, b []byte) {
		notes, changes, err := ParseEntry(b)
		if err != nil {
			return
		}
		notes = slices.DeleteFunc(notes, func(n metadataChange) bool { return n.Kind == metadataRequest })
		if len(notes) == 0 {
			notes = nil
		}
		again, err := encodeEntry(notes, changes)
		if err != nil {
			t.Fatal(err)
		}
		notes2, changes2, err := ParseEntry(again)
		if len(notes)+len(changes) > 0 && (err != nil || !bytes.Equal(changes, changes2) || !reflect.DeepEqual(notes, notes2)) {
			t.Errorf("%q is read as %+v, and written again as %+v: %v", b, notes, notes2, err)
		}
	})
}

// The logs of earlier releases record broadcast requests. Such a record is not taken for a consumer. [JC-115]
func TestEntryWithARequestRecord(t *testing.T) {
	metadata, changes, err := ParseEntry([]byte("\x01\x01\x01\x07\x0bapi.request\x0812345678changes"))
	if err != nil || string(changes) != "changes" || !reflect.DeepEqual(metadata, []metadataChange{{Kind: 5}}) {
		t.Errorf("read as %+v and %q: %v", metadata, changes, err)
	}
}
