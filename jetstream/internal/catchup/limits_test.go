package catchup

import (
	"errors"
	"math"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// largeState returns a consumer's state whose encoding has more than the given size.
func largeState(bytes int) (s store.ConsumerState) {
	const entryBytes = 26 // at least, because each number is far from the previous one
	for i := range uint64(bytes/entryBytes + 1) {
		s.Deliver(store.Delivery{StreamSeq: (i + 1) << 40, ConsumerSeq: 1 + i%2*math.MaxInt64, Time: int64(i%2) * math.MaxInt64, Count: 1}, false)
	}
	return s
}

// cursorName is the name of a consumer state whose sequences need not be the stream's.
const cursorName = "source cursor"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openWithCursor(t *testing.T, disk vfs.FS) (*file.Store, store.Consumer) {
	s, err := file.Open(file.Options{FS: disk, Dir: "s", Identity: 1, Replicated: true, Sync: file.SyncInterval})
	must(t, err)
	c, err := s.Consumer(cursorName)
	must(t, errors.Join(err, s.Commit(s.State().Applied)))
	return s, c
}

func expectCursor(t *testing.T, s *file.Store, want *store.ConsumerState) {
	t.Helper()
	if c, err := s.Consumer(cursorName); err != nil || !c.State().Equal(want) {
		t.Fatalf("the consumer's state differs: %v", err)
	}
}

// A consumer's state grows with its pending messages, beyond the size of any message. It is read from the segments, and
// reaches another replica in a snapshot. [J-64]
func TestLargeConsumerState(t *testing.T) {
	if testing.Short() {
		t.Skip("the state and its copies take about a gigabyte with the race detector")
	}
	disk, want := vfs.NewDurableMem(), largeState(max(format.MaxFrameBytes, maxResponseBytes))
	leader, c := openWithCursor(t, disk)
	c.Reset(want)
	must(t, leader.Commit(1))
	leader, _ = openWithCursor(t, disk.Kill())
	expectCursor(t, leader, &want)

	follower, _ := openWithCursor(t, vfs.NewDurableMem())
	var sender SnapshotSender
	var receiver SnapshotReceiver
	var request []byte
	for first := true; first || request != nil; first = false {
		part, err := sender.Snapshot(leader, 1, request)
		must(t, err)
		request, err = receiver.InstallSnapshot(follower, 1, part, first, func(*store.Record) {})
		must(t, err)
	}
	expectCursor(t, follower, &want)
}

// A segment begins with the states of all consumers. Large ones would not fit into a Raft entry, and are left out of
// it. [J-64]
func TestEntryLeavesOutLargeConsumerStates(t *testing.T) {
	const stateBytes = 3 << 20
	disk, want := vfs.NewMem(), largeState(stateBytes)
	leader, c := openWithCursor(t, disk)
	follower, _ := openWithCursor(t, vfs.NewMem())
	replicate := func(index uint64) (size int) {
		changes, err := leader.Changes(index)
		must(t, err)
		must(t, errors.Join(leader.WriteCommitted(index), follower.Apply(index, changes, func(*store.Record) {})))
		return len(changes)
	}
	c.Reset(want)
	replicate(1)
	_, err := leader.Append([]store.Record{{Subject: []byte("a"), Payload: make([]byte, 2*stateBytes)}}, false)
	must(t, err)
	replicate(2)

	must(t, leader.EndSegment())
	c.Ack(1<<40, false)
	want.Ack(1<<40, false)
	if size := replicate(3); size > stateBytes {
		t.Errorf("the entry of an acknowledgement has %d bytes", size)
	}
	expectCursor(t, follower, &want)
	restarted, _ := openWithCursor(t, disk.Kill())
	expectCursor(t, restarted, &want)
}

// A subject transform can leave a message without a subject.
func TestMessageWithoutSubjectIsFetched(t *testing.T) {
	f := MessageFetcher{buffered: appendMessage(nil, &store.Record{Seq: 1, Payload: []byte("p")})}
	var got store.Record
	if !f.takeBuffered(1, &got) || string(got.Payload) != "p" {
		t.Errorf("got %+v", got)
	}
}
