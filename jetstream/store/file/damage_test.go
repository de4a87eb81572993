package file

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// smallStore fills a store with a few messages and consumers, in three segments with removals and an erased message. It
// returns the disk, and a model of the expected contents. The disk is as after a clean stop if clean is true, and
// otherwise as after a kill that lost nothing.
func smallStore(t *testing.T, opt Options, clean bool) (*vfs.Mem, *storetest.Model) {
	t.Helper()
	disk := vfs.NewMem()
	opt.FS = disk
	opt.Dir = "x"
	opt.SegmentBytes = 4096
	opt.CheckpointBytes = 1
	opt.MarksEnd = true
	s, err := Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	m := storetest.NewModel(1, store.FileMsgBytes)
	for i := range 24 {
		recs := make([]store.Record, 2)
		for k := range recs {
			recs[k].Time = int64(1000 + 10*i + k)
			recs[k].SetBody(fmt.Appendf(nil, "a.%d", i%3), nil, fmt.Appendf(nil, "payload %d.%d %s", i, k, strings.Repeat("x", 120)))
			if err := m.Append(&recs[k]); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.Append(recs, false); err != nil {
			t.Fatal(err)
		}
		if i%5 == 4 {
			seq := uint64(i)
			m.Remove(seq)
			if ok, err := s.Remove(seq, i == 9); !ok || err != nil {
				t.Fatalf("remove %d: %v, %v", seq, ok, err)
			}
		}
		c, err := s.Consumer("c")
		if err != nil {
			t.Fatal(err)
		}
		if m.Consumers["c"] == nil {
			m.Consumers["c"] = &store.ConsumerState{}
		}
		d := store.Delivery{ConsumerSeq: uint64(i + 1), StreamSeq: uint64(i + 1), Time: int64(i), Count: 1}
		c.Deliver(d, false)
		m.Consumers["c"].Deliver(d, false)
		if err := s.Commit(uint64(i + 1)); err != nil {
			t.Fatal(err)
		}
		if i == 12 {
			if _, err := s.Maintain(0); err != nil {
				t.Fatal(err)
			}
		}
	}
	if clean {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Check(s); clean == (err == nil) {
		t.Fatalf("before the damage: %v", err)
	}
	return disk.Clone(), m
}

// checkDamagedStore opens a damaged store and reads all messages. It returns an error unless each message is either
// intact or covered by a report of damage. The result found reports whether the store detected the damage. [J-64]
// [J-66] [J-67] [J-69]
func checkDamagedStore(disk *vfs.Mem, opt Options, m *storetest.Model) (found bool, err error) {
	opt.FS = disk
	opt.Dir = "x"
	opt.SegmentBytes = 4096
	s, err := Open(opt)
	if err != nil {
		return true, nil // refusing to open counts as detecting the damage
	}
	rec := s.Recovery()
	found = len(rec.Damage) > 0 || rec.Torn != nil || rec.Rebuilt
	// If the store is killed right after recovery, it must still report at least as many lost messages.
	killed := opt
	killed.FS = disk.Clone()
	again, err := Open(killed)
	if err != nil {
		return found, fmt.Errorf("open after a kill: %w", err)
	}
	if was, is := s.State().Lost.Count, again.State().Lost.Count; is < was {
		return found, fmt.Errorf("%d messages are lost, after a kill only %d", was, is)
	}
	if err := again.Close(); err != nil {
		return found, fmt.Errorf("close after a kill: %w", err)
	}
	var r store.Record
	missing := 0
	for _, want := range m.Msgs {
		switch err := s.Load(want.Seq, &r); {
		case err == nil:
			if string(r.Subject) != want.Subject || string(r.Payload) != want.Payload || r.Time != want.Time {
				return found, fmt.Errorf("message %d was read as another one", want.Seq)
			}
		case errors.Is(err, store.ErrLost):
			found = true
		case (errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrDeleted)) && (rec.Torn != nil || len(rec.Damage) > 0):
			missing++
		default:
			return found, fmt.Errorf("message %d: %w, and nothing was reported", want.Seq, err)
		}
	}
	if next := s.State().LastSeq + 1; next < m.Next {
		return found, fmt.Errorf("sequence %d would be assigned again, up to %d were acknowledged", next, m.Next-1)
	}
	seqs := 0
	f := store.NewFilter("a.*")
	for at := uint64(0); ; {
		seq, err := s.Next(f, at, &r)
		if errors.Is(err, store.ErrNotFound) {
			break
		}
		if (err != nil && !errors.Is(err, store.ErrLost)) || seq < at {
			return found, fmt.Errorf("next from %d: %d, %w", at, seq, err)
		}
		at = seq + 1
		seqs++
		if seqs > 200 {
			return found, errors.New("a replay does not end")
		}
	}
	// The stream must still accept new messages.
	recs := []store.Record{{Time: 5000, Subject: []byte("a.new"), Payload: []byte("new")}}
	if n, err := s.Append(recs, false); n != 1 || err != nil {
		return found, fmt.Errorf("append afterwards: %w", err)
	}
	if err := s.Commit(100); err != nil {
		return found, fmt.Errorf("commit afterwards: %w", err)
	}
	if err := s.Close(); err != nil {
		return found, fmt.Errorf("close afterwards: %w", err)
	}
	// The store must open again, and still have the new message.
	s, err = Open(opt)
	if err != nil {
		return found, fmt.Errorf("open again: %w", err)
	}
	defer s.Close()
	if err := s.Load(recs[0].Seq, &r); err != nil || string(r.Payload) != "new" {
		return found, fmt.Errorf("the message appended afterwards: %w", err)
	}
	return found, nil
}

// forEachDamageVariant calls run in a subtest for each kind of store to damage: plain, compressed and encrypted, each
// after a clean stop and after a kill.
func forEachDamageVariant(t *testing.T, run func(t *testing.T, opt Options, clean bool)) {
	for _, name := range []string{"always", "s2", "aes"} {
		for _, clean := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/clean=%v", name, clean), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, 1)
				run(t, storeVariants[name], clean)
			})
		}
	}
}

// damageStep returns the distance in bytes between the offsets that the tests damage. With MIDGE_EVERY_BYTE set it is
// 1, and the tests take minutes.
func damageStep() int {
	switch {
	case os.Getenv("MIDGE_EVERY_BYTE") != "":
		return 1
	case os.Getenv("MIDGE_SEEDS") != "": // as in make random
		return 53
	}
	return 211
}

// TestFlippedBitAnywhere flips bits in every file.
func TestFlippedBitAnywhere(t *testing.T) {
	forEachDamageVariant(t, func(t *testing.T, opt Options, clean bool) {
		disk, m := smallStore(t, opt, clean)
		for _, name := range disk.Files() {
			size := lenWithoutTrailingZeros(disk.Bytes(name))
			step := damageStep()
			for at := 0; at < size; at += step {
				d := disk.Clone()
				d.Bytes(name)[at] ^= 1 << (at % 8)
				if _, err := checkDamagedStore(d, opt, m); err != nil {
					t.Fatalf("%s, bit %d of byte %d: %v", name, at%8, at, err)
				}
			}
		}
	})
}

// lenWithoutTrailingZeros returns the size of a file without the zeros at its end.
func lenWithoutTrailingZeros(b []byte) int { return len(b) - int(trailingZeros(b)) }

// TestFileTruncatedAnywhere truncates every file.
func TestFileTruncatedAnywhere(t *testing.T) {
	forEachDamageVariant(t, func(t *testing.T, opt Options, clean bool) {
		disk, m := smallStore(t, opt, clean)
		for _, name := range disk.Files() {
			step := damageStep()
			for at := 0; at < lenWithoutTrailingZeros(disk.Bytes(name)); at += step {
				d := disk.Clone()
				d.Cut(name, int64(at))
				if _, err := checkDamagedStore(d, opt, m); err != nil {
					t.Fatalf("%s, cut at %d of %d: %v", name, at, len(disk.Bytes(name)), err)
				}
			}
		}
	})
}

// TestFileMissing removes every file.
func TestFileMissing(t *testing.T) {
	forEachDamageVariant(t, func(t *testing.T, opt Options, clean bool) {
		disk, m := smallStore(t, opt, clean)
		for _, name := range disk.Files() {
			d := disk.Clone()
			if err := d.Remove(name); err != nil {
				t.Fatal(err)
			}
			if _, err := checkDamagedStore(d, opt, m); err != nil {
				t.Errorf("%s is missing: %v", name, err)
			}
		}
	})
}

// A truncated index is rebuilt, and its file does not stay open.
func TestTruncatedIndexIsClosed(t *testing.T) {
	disk, _ := smallStore(t, Options{}, true)
	cut := 0
	for _, name := range disk.Files() {
		if strings.HasSuffix(name, format.IndexSuffix) {
			disk.Cut(name, 100)
			cut++
		}
	}
	s, err := Open(Options{FS: disk, Dir: "x", SegmentBytes: 4096})
	if err != nil || cut == 0 {
		t.Fatal(cut, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if n := s.files.NumOpen(); n > 0 {
		t.Errorf("%d files are open after %d indexes were cut", n, cut)
	}
}
