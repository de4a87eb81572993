package file

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Some file systems report a full disk only at sync, when the kernel has dropped the written data. The
// stream resumes when there is space again; after a power loss it has all that was acknowledged, and
// nothing that was refused. [J-70]
func TestSyncWithoutSpace(t *testing.T) {
	for _, level := range []SyncLevel{SyncAlways, SyncInterval} {
		for _, cause := range []error{vfs.ErrNoSpace, syscall.EDQUOT} {
			disk := vfs.NewMem()
			full := false
			faults := &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, name string) error {
				if full && op == vfs.OpSync {
					disk.Forget(name)
					return fmt.Errorf("sync: %w", cause)
				}
				return nil
			}}
			s, err := Open(Options{FS: faults, Dir: "x", Sync: level, TailBytes: 1 << 10, SegmentBytes: 64 << 10})
			if err != nil {
				t.Fatal(err)
			}
			var want []string
			put := func(text string) error {
				recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte(text + strings.Repeat(".", 300))}}
				_, err := s.Append(recs, false)
				if err == nil {
					err = s.Commit(1)
				}
				if err == nil {
					want = append(want, string(recs[0].Payload))
				}
				return err
			}
			for round := range 3 {
				for i := range 20 {
					if err := put(fmt.Sprint(round, " with space ", i)); err != nil {
						t.Fatalf("%v, round %d: with space: %v", level, round, err)
					}
				}
				full = true
				for i := range 20 {
					if err := put(fmt.Sprint(round, " without space ", i)); err != nil && !errors.Is(err, store.ErrFull) {
						t.Fatalf("%v, round %d: without space: %v", level, round, err)
					}
				}
				if err := s.Sync(); level == SyncInterval && !errors.Is(err, store.ErrFull) {
					t.Fatalf("a sync without space: %v", err)
				}
				full = false
			}
			if err := put("the last one"); err != nil {
				t.Fatalf("%v: with space again: %v", level, err)
			}
			if err := s.Sync(); err != nil {
				t.Fatalf("%v: a sync with space again: %v", level, err)
			}
			after, err := Open(Options{FS: disk.Crash(rand.New(rand.NewPCG(1, 2))), Dir: "x", Sync: level})
			if err != nil {
				t.Fatal(err)
			}
			if d := after.Recovery().Damage; len(d) > 0 {
				t.Errorf("%v: damage: %v", level, d)
			}
			checkPayloads(t, after, want)
			checkPayloads(t, s, want)
			if err := errors.Join(after.Close(), s.Close()); err != nil {
				t.Error(err)
			}
		}
	}
}

// checkPayloads checks that the store has exactly the payloads in want, starting at sequence 1.
func checkPayloads(t *testing.T, s *Store, want []string) {
	t.Helper()
	if n := s.State().Messages; n != uint64(len(want)) {
		t.Errorf("there are %d messages, want %d", n, len(want))
	}
	var r store.Record
	for i, text := range want {
		if err := s.Load(uint64(i+1), &r); err != nil || string(r.Payload) != text {
			t.Fatalf("message %d is %.30q, %v; want %.30q", i+1, r.Payload, err, text)
		}
	}
}

// While the process is out of file descriptors, the store refuses messages but loses none, and it continues afterwards.
// The test varies which call is the first to fail. [J-70]
func TestOutOfDescriptors(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.ENFILE} {
		for from := range 40 {
			disk := vfs.NewMem()
			calls, out := 0, false
			faults := &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, name string) error {
				if (op != vfs.OpOpen && op != vfs.OpCreate && op != vfs.OpList) || !out {
					return nil
				}
				calls++
				if calls > from && calls <= from+15 {
					return fmt.Errorf("open %s: %w", name, cause)
				}
				return nil
			}}
			s, err := Open(Options{FS: faults, Dir: "x", SegmentBytes: 4 << 10, TailBytes: 1 << 10, Limits: store.Limits{MaxMsgs: 30}})
			if err != nil {
				t.Fatal(err)
			}
			var kept []string
			out = true
			for i := range 100 {
				if i%5 == 0 {
					s.files.CloseIdle()
					s.files.CloseIdle()
				}
				recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte(fmt.Sprint(i, strings.Repeat(".", 300)))}}
				n, err := s.Append(recs, false)
				cerr := s.Commit(uint64(i))
				if err == nil {
					err = cerr
				}
				if err == nil && n == 1 {
					kept = append(kept, string(recs[0].Payload))
				} else if !errors.Is(err, store.ErrFull) {
					t.Fatalf("%v from call %d: message %d: %v", cause, from, i, err)
				}
				if _, err := s.Maintain(0); err != nil && !vfs.IsShortage(err) {
					t.Fatalf("%v from call %d: maintain: %v", cause, from, err)
				}
			}
			if len(kept) < 50 {
				t.Errorf("%v from call %d: only %d of 100 messages were taken", cause, from, len(kept))
			}
			if err := s.Close(); err != nil {
				t.Errorf("%v from call %d: close: %v", cause, from, err)
			}
			s, err = Open(Options{FS: disk, Dir: "x"})
			if err != nil {
				t.Fatal(err)
			}
			st := s.State()
			var r store.Record
			for i, text := range kept[len(kept)-30:] {
				if err := s.Load(st.LastSeq-29+uint64(i), &r); err != nil || string(r.Payload) != text {
					t.Fatalf("%v from call %d: message %d is %.20q, %v; want %.20q", cause, from, i, r.Payload, err, text)
				}
			}
			if st.Messages != 30 {
				t.Errorf("%v from call %d: state %+v", cause, from, st)
			}
		}
	}
}

// If the removal of a message fails because the disk is full, the acknowledgement in the same batch is discarded too,
// even if there is space again by the commit. Otherwise the acknowledged message would never be removed. [J-70]
func TestFailedRemovalDiscardsItsBatch(t *testing.T) {
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk}
	s, err := Open(Options{FS: faults, Dir: "x"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := s.Consumer("C")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Append([]store.Record{{Time: 1, Subject: []byte("a")}}, false); err != nil {
		t.Fatal(err)
	}
	c.Deliver(store.Delivery{ConsumerSeq: 1, StreamSeq: 1, Time: 1, Count: 1}, false)
	if err := errors.Join(s.Commit(1), s.Close()); err != nil {
		t.Fatal(err)
	}
	s, err = Open(Options{FS: faults, Dir: "x"})
	if err != nil { // after reopening, the next change must create a segment
		t.Fatal(err)
	}
	c, err = s.Consumer("C")
	if err != nil {
		t.Fatal(err)
	}
	acknowledge := func(full bool, end func() error) (removed, ended error) {
		if full {
			faults.SetHook(func(_ int, op vfs.Op, _ string) error {
				if op == vfs.OpCreate || op == vfs.OpWrite {
					return vfs.ErrNoSpace
				}
				return nil
			})
		}
		c.Ack(1, false)
		_, removed = s.Remove(1, false)
		faults.SetHook(nil)
		if _, err := s.Maintain(0); err != nil { // it writes a checkpoint, since the disk was full
			t.Error(err)
		}
		return removed, end()
	}
	commit := func() error { return s.Commit(2) }
	if removed, committed := acknowledge(true, commit); !errors.Is(removed, store.ErrFull) || !errors.Is(committed, store.ErrFull) {
		t.Errorf("removed: %v, committed: %v; want no space for either", removed, committed)
	}
	if n, pending := s.State().Messages, c.State().NumPending(); n != 1 || pending != 1 {
		t.Errorf("%d messages, %d wait for acknowledgement; want both as before", n, pending)
	}
	if removed, closed := acknowledge(true, s.Close); !errors.Is(removed, store.ErrFull) || closed != nil {
		t.Errorf("removed: %v, closed: %v", removed, closed)
	}
	s, err = Open(Options{FS: faults, Dir: "x"})
	if err != nil {
		t.Fatal(err)
	}
	c, err = s.Consumer("C")
	if err != nil || c.State().NumPending() != 1 {
		t.Fatalf("after a stop %d wait for acknowledgement, %v", c.State().NumPending(), err)
	}
	if err := errors.Join(acknowledge(false, commit)); err != nil || s.State().Messages != 0 || c.State().NumPending() != 0 {
		t.Errorf("with space: %v, state %+v", err, s.State())
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
