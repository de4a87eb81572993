package file

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// TestAnyDiskCallFailsOnce makes one disk call fail, trying each call in turn. Either the store reports an error or
// nothing is lost, and all acknowledged changes are present after a restart. [J-70]
func TestAnyDiskCallFailsOnce(t *testing.T) {
	for _, cause := range []error{vfs.ErrIO, vfs.ErrNoSpace} {
		for n := 1; n < 140; n++ {
			cryptotest.SetGlobalRandom(t, uint64(n))
			if err := failCall(uint64(n), n, cause); err != nil {
				t.Fatalf("%v at call %d: %v", cause, n, err)
			}
		}
	}
}

func failCall(seed uint64, n int, cause error) error {
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk, Hook: vfs.FailCall(n, cause)}
	model := storetest.NewModel(1, store.FileMsgBytes)
	s, err := Open(crashOptions(0, faults))
	if err != nil {
		return nil // Open failed, so nothing was acknowledged
	}
	runner := storetest.NewRunner(seed, s, model)
	runner.ReadsMayFail = true
	committed := model.Clone()
	for range 50 {
		err := runner.Step()
		before := committed
		if err == nil {
			err = runner.Commit()
			if err == nil {
				committed = model.Clone()
				continue
			}
		}
		if errors.Is(err, store.ErrFull) {
			// After ErrFull the change was never started, has been undone, or is undone by the next commit. In each
			// case the stream continues from its last successful commit.
			if s.resourceShortageError() != nil {
				if err := runner.Commit(); !errors.Is(err, store.ErrFull) {
					return fmt.Errorf("a commit of what is half staged: %w", err)
				}
			}
			if err := before.Check(s); err != nil {
				return fmt.Errorf("after a full disk: %w", err)
			}
			model = before.Clone()
			runner.Model = model
			continue
		}
		break
	}
	_ = s.Close() // Close may fail after the injected error
	s, err = Open(crashOptions(0, disk))
	if err != nil {
		return fmt.Errorf("open again: %w", err)
	}
	defer s.Close()
	if d := s.Recovery().Damage; len(d) > 0 {
		return fmt.Errorf("damage: %v", d)
	}
	errs := make([]error, 0, 2)
	for _, m := range []*storetest.Model{committed, model} {
		m = m.Clone()
		m.Next += s.Recovery().Skipped
		err := m.Check(s)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// After a failed sync the store acknowledges nothing more, but still serves reads. Reopening the store determines what
// has reached the disk. [J-70]
func TestSyncFailureIsFinal(t *testing.T) {
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk}
	s, err := Open(Options{FS: faults, Dir: "x"})
	if err != nil {
		t.Fatal(err)
	}
	put := func(payload string) error {
		recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte(payload)}}
		if _, err := s.Append(recs, false); err != nil {
			return err
		}
		return s.Commit(1)
	}
	if err := put("one"); err != nil {
		t.Fatal(err)
	}
	faults.SetHook(vfs.FailNth(vfs.OpSync, "", 1, false, vfs.ErrIO))
	if err := put("two"); !errors.Is(err, store.ErrFailed) {
		t.Fatalf("commit with a failing sync: %v", err)
	}
	if err := put("three"); !errors.Is(err, store.ErrFailed) {
		t.Errorf("the disk is well again, but the stream must not go on: %v", err)
	}
	var r store.Record
	if err := s.Load(1, &r); err != nil || string(r.Payload) != "one" {
		t.Errorf("read only means read: %q, %v", r.Payload, err)
	}
	if err := s.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	s, err = Open(Options{FS: disk, Dir: "x"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Load(1, &r); err != nil || string(r.Payload) != "one" {
		t.Errorf("after opening again: %q, %v", r.Payload, err)
	}
}

// TestGroupCommit: whatever was staged, a commit is one write and one sync.
// [J-61]
func TestGroupCommit(t *testing.T) {
	syncs, writes := 0, 0
	faults := &vfs.Faults{FS: vfs.NewMem(), Hook: func(_ int, op vfs.Op, _ string) error {
		switch op {
		case vfs.OpSync:
			syncs++
		case vfs.OpWrite:
			writes++
		}
		return nil
	}}
	s, err := Open(Options{FS: faults, Dir: "x"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	c, err := s.Consumer("c")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Commit(1); err != nil {
		t.Fatal(err)
	}
	syncs, writes = 0, 0
	for i := range 100 {
		recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: make([]byte, 100)}}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		c.Deliver(store.Delivery{ConsumerSeq: uint64(i + 1), StreamSeq: recs[0].Seq, Count: 1}, false)
		if !c.Ack(recs[0].Seq, false) {
			t.Fatalf("message %d was not pending", recs[0].Seq)
		}
		if _, err := s.Remove(recs[0].Seq, false); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Commit(2); err != nil {
		t.Fatal(err)
	}
	if syncs != 1 || writes != 1 {
		t.Errorf("100 messages, acknowledgements and removals took %d syncs and %d writes, want 1 and 1", syncs, writes)
	}
}

// TestEraseLeavesNothing: after a secure removal the bytes are nowhere on the
// disk. [J-14]
func TestEraseLeavesNothing(t *testing.T) {
	const secret = "the secret payload"
	for _, when := range []string{"same batch", "later", "compacted"} {
		disk := vfs.NewMem()
		s, err := Open(Options{FS: disk, Dir: "x", SegmentBytes: 4096})
		if err != nil {
			t.Fatal(err)
		}
		add := func(payload string) {
			recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte(payload)}}
			if _, err := s.Append(recs, false); err != nil {
				t.Fatal(err)
			}
		}
		commit := func() {
			if err := s.Commit(1); err != nil {
				t.Fatal(err)
			}
		}
		add(secret)
		if when != "same batch" {
			commit()
		}
		if when == "compacted" {
			for range 3 {
				add(string(make([]byte, 3000)))
				if _, err := s.Remove(s.State().LastSeq, false); err != nil {
					t.Fatal(err)
				}
				commit()
			}
			if _, err := s.Maintain(0); err != nil {
				t.Fatal(err)
			}
		}
		if ok, err := s.Remove(1, true); !ok || err != nil {
			t.Fatalf("%s: remove: %v, %v", when, ok, err)
		}
		commit()
		for _, name := range disk.Files() {
			if contains(disk.Bytes(name), secret) {
				t.Errorf("%s: %s still has it", when, name)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func contains(b []byte, s string) bool {
	for i := 0; i+len(s) <= len(b); i++ {
		if string(b[i:i+len(s)]) == s {
			return true
		}
	}
	return false
}

// After a clean shutdown, Open recovers the state without reading any messages. [J-74]
func TestCleanRestartReadsNoMessages(t *testing.T) {
	disk := vfs.NewMem()
	open := func(fs vfs.FS) *Store {
		s, err := Open(Options{FS: fs, Dir: "x", SegmentBytes: 8192})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := open(disk)
	for i := range 500 {
		recs := []store.Record{{Time: int64(i), Subject: fmt.Appendf(nil, "a.%d", i%7), Payload: make([]byte, 100)}}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		if err := s.Commit(uint64(i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(disk)
	defer s.Close()
	if r := s.Recovery(); !r.Clean || r.BytesRead != 0 {
		t.Errorf("recovery %+v, want clean and nothing read", r)
	}
	if st := s.State(); st.Messages != 500 || st.Applied != 499 {
		t.Errorf("state %+v", st)
	}
}

// A store that was encrypted with another key is refused rather than treated as damaged. Data that was written with the
// previous key stays readable. [J-127]
func TestWrongKey(t *testing.T) {
	disk := vfs.NewMem()
	o := Options{FS: disk, Dir: "x", Cipher: AESGCM, Key: []byte("one")}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	recs := []store.Record{{Time: 1, Subject: []byte("subject.in.the.clear"), Payload: []byte("payload in the clear")}}
	if _, err := s.Append(recs, false); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range disk.Files() {
		if contains(disk.Bytes(name), "in.the.clear") || contains(disk.Bytes(name), "in the clear") {
			t.Errorf("%s is readable", name)
		}
	}
	o.Key = []byte("two")
	if _, err := Open(o); !errors.Is(err, store.ErrKey) {
		t.Errorf("wrong key: %v", err)
	}
	o.PreviousKey = []byte("one")
	s, err = Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var r store.Record
	if err := s.Load(1, &r); err != nil || string(r.Payload) != "payload in the clear" {
		t.Errorf("previous key: %q, %v", r.Payload, err)
	}
}

// A full disk leaves an erased message half overwritten, and makes the store reload its files. The message stays
// removed even if a power loss then undoes the partial overwrite. [J-14] [J-70]
func TestHalfErasedMessageStaysRemoved(t *testing.T) {
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk}
	s, err := Open(Options{FS: faults, Dir: "x"})
	if err != nil {
		t.Fatal(err)
	}
	recs := make([]store.Record, 4)
	for i := range recs {
		recs[i] = store.Record{Time: 1, Subject: []byte("a"), Payload: bytes.Repeat([]byte("secret"), 20)}
	}
	if _, err := s.Append(recs, false); err != nil || s.Commit(1) != nil {
		t.Fatal("the messages are not stored", err)
	}
	faults.SetHook(vfs.FailNth(vfs.OpWrite, "", 2, true, vfs.ErrNoSpace)) // fail the second write; the first one logs the removal
	if _, err := s.Remove(2, true); err != nil || s.Commit(2) != nil {
		t.Fatal("the message is not removed", err)
	}
	if _, err := s.Remove(4, false); err != nil || !errors.Is(s.Commit(3), store.ErrFull) {
		t.Fatal("the disk is not full", err)
	}
	faults.SetHook(nil)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(100) {
		after, err := Open(Options{FS: disk.Crash(rand.New(rand.NewPCG(seed, 1))), Dir: "x"})
		if err != nil {
			t.Fatal(err)
		}
		if err := after.Load(2, new(store.Record)); !errors.Is(err, store.ErrDeleted) {
			t.Fatalf("seed %d: reading the message gives %v", seed, err)
		}
	}
}
