package file

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func appendOne(t *testing.T, s *Store, at int64) {
	t.Helper()
	r := store.Record{Time: at}
	r.SetBody([]byte("a"), nil, []byte("payload"))
	if _, err := s.Append([]store.Record{r}, false); err != nil {
		t.Fatal(err)
	}
}

// A replica that has lost both its checkpoint and its first segment cannot know which messages are missing. It discards
// its log and starts empty, rather than report those messages to other replicas as removed. [JC-114]
func TestReplicaWithoutFirstSegmentStartsEmpty(t *testing.T) {
	disk, m := smallStore(t, Options{Replicated: true}, true)
	disk.Bytes("x/" + format.CheckpointName)[format.CheckpointHeaderBytes] ^= 1
	if err := disk.Remove("x/" + format.SegmentName(1)); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the result must be the same after reopening
		s, err := Open(Options{FS: disk, Dir: "x", SegmentBytes: 4096, Replicated: true})
		if err != nil {
			t.Fatal(err)
		}
		var r store.Record
		if err := s.LoadCommitted(m.Msgs[0].Seq, &r); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("another replica is told of a message that is missing: %v", err)
		}
		if st := s.State(); st.Applied != 0 || st.LastSeq != 0 {
			t.Errorf("the replica has applied %d, and ends at message %d; want it to start over", st.Applied, st.LastSeq)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A message has been erased and overwritten, but damage makes recovery end the replica's log before the record of that
// removal. The replica must count the message until the removal is applied again, even if the message's segment is
// rewritten in the meantime. [JC-114]
func TestErasedMessageCountsUntilItIsRemoved(t *testing.T) {
	leader, err := Open(Options{FS: vfs.NewMem(), Dir: "x", Replicated: true, Identity: 7})
	if err != nil {
		t.Fatal(err)
	}
	disk, index := vfs.NewMem(), uint64(0)
	open := func() *Store {
		t.Helper()
		s, err := Open(Options{FS: disk, Dir: "x", Replicated: true, Identity: 7})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	replicate := func(s *Store) []byte {
		t.Helper()
		index++
		changes, err := leader.Changes(index)
		err = errors.Join(err, leader.WriteCommitted(index), s.Apply(index, changes, func(*store.Record) {}))
		if err != nil {
			t.Fatal(err)
		}
		return changes
	}
	for range 2 { // each iteration writes one segment
		s := open()
		for range 3 {
			appendOne(t, leader, 1000)
			replicate(s)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	s := open()
	if ok, err := leader.Remove(2, true); !ok || err != nil {
		t.Fatal(ok, err)
	}
	removal := replicate(s)
	disk = disk.Clone() // simulate a kill
	disk.Bytes("x/" + format.SegmentName(3))[format.DataStart+format.FrameHeaderBytes] ^= 1

	s = open()
	if st := s.State(); st.Applied != index-1 || st.Messages != 6 {
		t.Fatalf("the replica has %d messages after change %d, want 6 after %d", st.Messages, st.Applied, index-1)
	}
	if more, err := s.Maintain(0); !more || err != nil {
		t.Fatalf("no segment was rewritten: %v", err)
	}
	if err := s.Apply(index, removal, func(*store.Record) {}); err != nil {
		t.Fatal(err)
	}
	got, want := s.State(), leader.State()
	if got.Messages != want.Messages || got.Bytes != want.Bytes || s.SubjectState("a") != leader.SubjectState("a") {
		t.Errorf("the replica has %d messages, %d bytes, %+v; the leader %d, %d, %+v", got.Messages, got.Bytes, s.SubjectState("a"),
			want.Messages, want.Bytes, leader.SubjectState("a"))
	}
}

// A replica that has lost a segment file still counts its messages. It reads them from another replica, and writes
// the file again. [JC-114]
func TestMissingSegmentIsRepairedFromAReplica(t *testing.T) {
	disk, m := smallStore(t, Options{Replicated: true}, true)
	open := func(disk *vfs.Mem) *Store {
		t.Helper()
		s, err := Open(Options{FS: disk, Dir: "x", SegmentBytes: 4096, Replicated: true})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	other := open(disk.Clone())
	if err := disk.Remove("x/" + format.SegmentName(2)); err != nil {
		t.Fatal(err)
	}
	s := open(disk)
	s.SetRepairSource(other.LoadCommitted)
	if d := s.Recovery().Damage; len(d) == 0 || d[0].File != format.SegmentName(2) {
		t.Errorf("the damage is %+v", d)
	}
	var r store.Record
	for _, want := range m.Msgs {
		if err := s.Load(want.Seq, &r); err != nil || string(r.Payload) != want.Payload {
			t.Fatalf("message %d before the repair: %q, %v", want.Seq, r.Payload, err)
		}
	}
	for more := true; more; {
		var err error
		more, err = s.Maintain(0)
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(s.Close(), other.Close()); err != nil {
		t.Fatal(err)
	}
	s = open(disk)
	if d, lost := s.Recovery().Damage, s.State().Lost; len(d) > 0 || lost.Count > 0 {
		t.Errorf("after the repair: damage %+v, lost %+v", d, lost)
	}
	if err := errors.Join(m.Check(s), s.Close()); err != nil {
		t.Errorf("after the repair: %v", err)
	}
}
