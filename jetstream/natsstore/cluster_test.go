package natsstore

import (
	"fmt"
	"testing"
	"testing/fstest"
	"time"

	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
)

// ReadLog returns the entries of a stream's Raft log that follow its newest stored message. It leaves out messages that
// the stream already has, and duplicates from a publisher's retry. OpenCluster leaves out streams that the meta group
// has deleted.
func TestClusterIsRead(t *testing.T) {
	root := fstest.MapFS{}
	samples.AddStream(root, "A", "S", `{"name":"S"}`,
		samples.AppendRecord(samples.AppendRecord(nil, "S-1", 1, 11, "s", "", "one"), "S-1", 2, 12, "s", "", "two"))
	var list, log []byte
	assigned := `{"client":{"acc":"A"},"created":"2026-01-02T03:04:05Z","stream":{"name":%q},"group":{"name":"G"}}`
	for i, entry := range []string{
		"\x00" + fmt.Sprintf(assigned, "S"), "\x00" + fmt.Sprintf(assigned, "GONE"), "\x01" + `{"stream":"S"}`, "\x02" + fmt.Sprintf(assigned, "GONE"),
	} {
		list = samples.AppendLogEntry(list, metaGroup, uint64(i+1), entry)
	}
	id := "NATS/1.0\r\nNats-Msg-Id: a\r\n\r\n"
	for i, entry := range []string{
		samples.MessageEntry(0, 11, "s", "", "one"), samples.MessageEntry(1, 12, "s", "", "two"),
		samples.MessageEntry(2, 13, "s", id, "three"), samples.MessageEntry(3, 14, "s", id, "three"), samples.MessageEntry(4, 15, "s", "", "four"),
	} {
		log = samples.AppendLogEntry(log, "G", uint64(i+1), entry)
	}
	root["SYS/_js_/_meta_/msgs/1.blk"] = &fstest.MapFile{Data: list}
	root["SYS/_js_/_meta_/peers.idx"] = &fstest.MapFile{Data: []byte{3, 0, 0, 0}}
	root["SYS/_js_/G/msgs/1.blk"] = &fstest.MapFile{Data: log}

	c, err := OpenCluster(root, nil)
	if err != nil || c.Term != 3 || c.Index != 4 || c.Servers != 3 || len(c.Streams) != 1 || c.Streams[Ref{"A", "S"}].Created.Year() != 2026 {
		t.Fatalf("%+v, %v", c, err)
	}
	s, err := OpenStream(root, Ref{"A", "S"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	l, err := c.ReadLog(s, Stored{Last: 2, Duplicates: time.Minute})
	if err != nil || l.Term != 3 || l.Index != 5 || len(l.Behind) != 2 || string(l.Behind[0].Message.Payload) != "three" ||
		string(l.Behind[1].Message.Payload) != "four" {
		t.Errorf("%+v, %v", l, err)
	}
}

// A consumer's state file can lag behind its Raft log. Advance replays the log, so that the state matches what clients
// were told.
func TestConsumersAdvance(t *testing.T) {
	deliver := func(consumer, stream, count byte) string {
		return string([]byte{deliverMessage, consumer, stream, count, 2})
	}
	ack := func(consumer, stream byte) string { return string([]byte{ackMessage, consumer, stream}) }
	log := []string{
		"\x0a\x05\x00\x00\x00\x00\x00\x00\x00", "\x0c_INBOX.a", deliver(1, 5, 1), deliver(2, 6, 1), ack(1, 5), deliver(3, 7, 1), deliver(4, 6, 2), ack(3, 7),
	}
	for name, x := range map[string]struct {
		policy, file     string
		delivered, floor store.SeqPair
		pending          int
	}{
		"an empty file": {"explicit", "", store.SeqPair{Consumer: 4, Stream: 7}, store.SeqPair{Consumer: 1, Stream: 5}, 1},
		"an older file": {
			"explicit", "\x16\x02\x00\x04\x01\x05\x01\x02\x01\x01\x00\x00", store.SeqPair{Consumer: 4, Stream: 7}, store.SeqPair{Consumer: 1, Stream: 5}, 1,
		},
		"a newer file":   {"explicit", "\x16\x02\x09\x09\x09\x09\x00\x00", store.SeqPair{Consumer: 9, Stream: 9}, store.SeqPair{Consumer: 9, Stream: 9}, 0},
		"a damaged file": {"none", "x", store.SeqPair{Consumer: 4, Stream: 7}, store.SeqPair{Consumer: 4, Stream: 7}, 0},
	} {
		root := fstest.MapFS{}
		samples.AddStream(root, "A", "S", `{"name":"S"}`, samples.AppendRecord(nil, "S-1", 9, 11, "s", "", "one"))
		samples.AddConsumer(root, "A", "S", "C", fmt.Sprintf(`{"ack_policy":%q}`, x.policy), []byte(x.file))
		list := samples.AppendLogEntry(nil, metaGroup, 1, "\x00"+
			`{"client":{"acc":"A"},"created":"2026-01-02T03:04:05Z","stream":{"name":"S"},"group":{"name":"G"}}`)
		list = samples.AppendLogEntry(list, metaGroup, 2, "\x01"+
			`{"client":{"acc":"A"},"created":"2026-01-02T03:04:06Z","stream":"S","name":"C","group":{"name":"GC"}}`)
		list = samples.AppendLogEntry(list, metaGroup, 3, "\x0b"+
			`{"client":{"acc":"A"},"created":"2026-01-02T03:04:05Z","stream":{"name":"S"},"group":{"name":"G"}}`)
		var b []byte
		for i, entry := range log {
			b = samples.AppendLogEntry(b, "GC", uint64(i+1), entry)
		}
		root["SYS/_js_/_meta_/msgs/1.blk"], root["SYS/_js_/GC/msgs/1.blk"] = &fstest.MapFile{Data: list}, &fstest.MapFile{Data: b}
		c, err := OpenCluster(root, nil)
		if err != nil {
			t.Fatal(err)
		}
		s, err := OpenStream(root, Ref{"A", "S"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		c.Advance(s)
		got := s.Consumers[0]
		if got.State == nil || got.StateErr != nil || got.State.Delivered != x.delivered || got.State.AckFloor != x.floor ||
			got.State.NumPending() != x.pending || got.Index != 8 || got.Created.Second() != 6 {
			t.Errorf("%s: %+v of %+v", name, got.State, got)
		}
	}
}

// Reading arbitrary entries of a stream's Raft log never panics, and yields no more changes than the entries can
// account for.
func FuzzStreamLog(f *testing.F) {
	message := samples.MessageEntry(1, 12, "s", "NATS/1.0\r\nNats-Msg-Id: a\r\n\r\n", "two")
	f.Add([]byte("*\x01\x01\x20\x01\x01\x00\x00"), []byte(message), []byte(samples.BatchMessageEntry(1, true, message)))
	f.Add([]byte(`{"messages":1,"last_seq":4,"clfs":2}`), []byte("\x0f"+`{"First":5,"Num":2}`), []byte("\x05"+`{"last_seq":6,"request":{"keep":1}}`))
	f.Fuzz(func(t *testing.T, snapshot, first, second []byte) {
		r := &logReader{Stored: Stored{Last: 1, Duplicates: time.Minute}, lastRecords: []store.Record{{Seq: 1, Time: 11}}, msgIDTimes: map[string]int64{}}
		r.initFromSnapshot(snapshot)
		for _, entry := range [][]byte{first, second} {
			if len(entry) > 0 && r.readEntry(entry) != nil {
				return
			}
		}
		if len(r.log.Behind) > 5 { // each entry may follow a gap
			t.Errorf("%d changes", len(r.log.Behind))
		}
	})
}
