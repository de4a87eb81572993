package catchup

import (
	"bytes"
	"errors"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// When a replica lacks a megabyte of messages, the sender reads only about 128 KB for each request, so that the
// sender's other work is never delayed for long.
func TestSnapshotIsSentInSmallParts(t *testing.T) {
	const messages, messageBytes = 1024, 1024
	from, into := openStore(t), openStore(t)
	appendMessages(t, from, messages, messageBytes)
	if err := from.Commit(1); err != nil {
		t.Fatal(err)
	}
	var sender SnapshotSender
	var receiver SnapshotReceiver
	var ask []byte
	for first := true; first || ask != nil; first = false {
		part, err := sender.Snapshot(from, 1, ask)
		if err != nil {
			t.Fatal(err)
		}
		if len(part) > 128<<10+2*messageBytes {
			t.Fatalf("a part has %d bytes", len(part))
		}
		ask, err = receiver.InstallSnapshot(into, 1, part, first, func(*store.Record) {})
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := into.State().Messages; got != messages {
		t.Errorf("the replica has %d messages of %d", got, messages)
	}
}

// A message that is larger than a piece reaches the replica whole. [JC-95]
func TestLargeMessageIsSentInPieces(t *testing.T) {
	from, into := openStore(t), openStore(t)
	payload := bytes.Repeat([]byte("1234567"), maxPieceBytes/3)
	commitMessages(t, from, []byte("before"), payload, []byte("after"))
	var sender SnapshotSender
	var receiver SnapshotReceiver
	var request []byte
	for first := true; first || request != nil; first = false {
		part, err := sender.Snapshot(from, 1, request)
		if err != nil || len(part) > maxPieceBytes {
			t.Fatalf("a piece has %d bytes: %v", len(part), err)
		}
		request, err = receiver.InstallSnapshot(into, 1, part, first, func(*store.Record) {})
		if err != nil {
			t.Fatal(err)
		}
	}
	var got store.Record
	if err := into.LoadCommitted(2, &got); err != nil || !bytes.Equal(got.Payload, payload) || into.State().Messages != 3 {
		t.Errorf("the replica has %d messages, and the second differs or is unreadable: %v", into.State().Messages, err)
	}
}

// A replica that has more messages than the snapshot refuses it, and keeps its messages. [JC-36]
func TestReplicaThatIsAheadRefusesTheSnapshot(t *testing.T) {
	from, into := openStore(t), openStore(t)
	commitMessages(t, from, []byte("one"))
	commitMessages(t, into, []byte("one"), []byte("two"))
	part, err := new(SnapshotSender).Snapshot(from, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = new(SnapshotReceiver).InstallSnapshot(into, 1, part, true, func(*store.Record) {})
	if n := into.State().Messages; !errors.Is(err, ErrReplicaAhead) || n != 2 {
		t.Errorf("the replica has %d messages, and the error is %v", n, err)
	}
}

// A busy leader serves a snapshot's messages even while it has uncommitted entries, so publishers need not wait for
// each part. But it refuses to serve a range with a gap during that time: the removal that made the gap may be rolled
// back, and the replica would then lack the message.
func TestLeaderServesMessagesWhileUncommitted(t *testing.T) {
	from := openStore(t)
	appendMessages(t, from, 3, 10)
	if err := from.Commit(1); err != nil {
		t.Fatal(err)
	}
	var sender SnapshotSender
	if _, err := sender.Snapshot(from, 1, nil); err != nil {
		t.Fatal(err)
	}
	askFrom := func(seq uint64) error {
		_, err := sender.Snapshot(from, 1, (&snapshotRequest{phase: phaseMessages, from: seq}).encode())
		return err
	}
	propose := func(index uint64) {
		if _, err := from.Changes(index); err != nil {
			t.Fatal(err)
		}
	}

	appendMessages(t, from, 1, 10)
	propose(2)
	if err := askFrom(1); err != nil {
		t.Errorf("beside a new message: %v", err)
	}
	for i, seq := range []uint64{3, 4} { // a gap before the new message, then one at the end
		if _, err := from.Remove(seq, false); err != nil {
			t.Fatal(err)
		}
		propose(uint64(3 + i))
		if err := askFrom(2); !errors.Is(err, store.ErrUncommitted) {
			t.Errorf("beside the removal of message %d: %v, want %v", seq, err, store.ErrUncommitted)
		}
	}
	if err := errors.Join(from.WriteCommitted(4), askFrom(2)); err != nil {
		t.Errorf("when all is committed: %v", err)
	}
}

// openStore opens an empty replica, which is closed at the end of the test.
func openStore(t *testing.T) *file.Store {
	t.Helper()
	s, err := file.Open(file.Options{FS: vfs.NewMem(), Dir: "stream", Identity: 7, Sync: file.SyncInterval, Replicated: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// appendMessages appends n messages of the given size, without committing them.
func appendMessages(t *testing.T, s *file.Store, n, size int) {
	t.Helper()
	records := make([]store.Record, n)
	for i := range records {
		records[i] = store.Record{Subject: []byte("s"), Time: 1, Payload: make([]byte, size)}
	}
	if _, err := s.Append(records, false); err != nil {
		t.Fatal(err)
	}
}

// commitMessages stores a message for each payload, as the entry at index 1.
func commitMessages(t *testing.T, s *file.Store, payloads ...[]byte) {
	t.Helper()
	var records []store.Record
	for _, payload := range payloads {
		records = append(records, store.Record{Subject: []byte("s"), Time: 1, Payload: payload})
	}
	if _, err := s.Append(records, false); err != nil {
		t.Fatal(err)
	}
	if err := s.Commit(1); err != nil {
		t.Fatal(err)
	}
}
