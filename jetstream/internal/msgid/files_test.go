package msgid

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/trace"
)

// idOf returns an id of 64 bytes, of which about 4,000 fill a file.
func idOf(seq uint64) []byte { return fmt.Appendf(nil, "%x", sha256.Sum256(fmt.Append(nil, seq))) }

// fill adds ids whose times are their sequences.
func fill(s *Set, from, to uint64) {
	for seq := from; seq <= to; seq++ {
		s.Add(idOf(seq), seq, int64(seq))
	}
}

// saved returns a Set of n ids, and their Files.
func saved(t *testing.T, n uint64) (*Set, *Files) {
	s, f := &Set{Window: time.Hour}, &Files{FS: &vfs.Faults{FS: vfs.NewMem()}, Dir: "msgs"}
	fill(s, 1, n)
	testutil.Check(t, f.Save(s, n))
	return s, f
}

func load(t *testing.T, f *Files, lastSeq uint64) (s *Set, latest int64, isStale bool) {
	s = &Set{Window: time.Hour}
	latest, isStale, err := f.Load(s, lastSeq, 0)
	testutil.Check(t, err)
	return s, latest, isStale
}

// contents returns the bytes of all files.
func contents(f *Files) (all []byte) {
	for _, name := range testutil.Must(f.FS.List(f.Dir)) {
		in := testutil.Must(f.FS.Open(path.Join(f.Dir, name)))
		b := make([]byte, testutil.Must(in.Size()))
		in.ReadAt(b, 0)
		in.Close()
		all = append(all, b...)
	}
	return all
}

func expectOnDisk(t *testing.T, f *Files, want []Record) {
	t.Helper()
	s, _, isStale := load(t, &Files{FS: f.FS, Dir: f.Dir, Cipher: f.Cipher, Key: f.Key}, math.MaxInt64)
	if got := list(s); !slices.Equal(got, want) || isStale {
		t.Errorf("the files have %d ids, want %d; they are stale: %t", len(got), len(want), isStale)
	}
}

// A save writes only the new ids, and none whose message may yet be lost. Expired ids leave the disk.
func TestEachIDIsSavedOnce(t *testing.T) {
	s, f := saved(t, 10_000)
	before := contents(f)
	numWrites := 0
	f.FS.(*vfs.Faults).SetHook(func(_ int, op vfs.Op, _ string) error {
		if op == vfs.OpWrite {
			numWrites++
		}
		return nil
	})
	fill(s, 10_001, 10_020)
	testutil.Check(t, f.Save(s, 10_010))
	testutil.Check(t, f.Save(s, 10_010))
	if after := contents(f); numWrites != 1 || !bytes.HasPrefix(after, before) || len(after) > len(before)+1000 {
		t.Errorf("%d writes have turned %d bytes into %d", numWrites, len(before), len(after))
	}
	expectOnDisk(t, f, list(s)[:10_010])

	s.Expire(int64(s.Window) + 9000)
	testutil.Check(t, f.Save(s, 10_020))
	if n := len(contents(f)); n > fileBytes {
		t.Errorf("%d bytes are left", n)
	}
	reloaded := &Set{Window: s.Window}
	f.Load(reloaded, 10_020, int64(s.Window)+9000)
	if !slices.Equal(list(reloaded), list(s)) {
		t.Errorf("%d ids are left on disk, and %d in memory", len(list(reloaded)), len(list(s)))
	}
}

// An erased id leaves the disk, even if that is full or the id has expired, and stays a duplicate. [J-14]
func TestErasureReachesTheFiles(t *testing.T) {
	for _, name := range []string{"usual", "full", "expired"} {
		t.Run(name, func(t *testing.T) {
			s, f := saved(t, 10_000)
			want := list(s)
			want[4999].ID = string(AppendDigest(nil, idOf(5000)))
			if name == "expired" {
				s.Expire(int64(s.Window) + 5000)
			}
			f.FS.(*vfs.Faults).SetHook(func(_ int, op vfs.Op, _ string) error {
				if op == vfs.OpWrite && name == "full" {
					return vfs.ErrNoSpace
				}
				return nil
			})
			s.Erase(idOf(5000), 5000)
			if err := f.Save(s, 0); (err != nil) != (name == "full") || bytes.Contains(contents(f), idOf(5000)[4:]) {
				t.Fatalf("the id is still there, or the error is wrong: %v", err)
			}
			f.FS.(*vfs.Faults).SetHook(nil)
			testutil.Check(t, f.Save(s, 0))
			if name == "expired" {
				return
			}
			expectOnDisk(t, f, want)
			s, _, _ = load(t, f, 10_000)
			if seq, _ := s.Find(idOf(5000), 0); seq != 5000 || !s.Restore(idOf(5000), 5000, 5000, trace.TraceID{}) {
				t.Errorf("after a restart, the id has the sequence %d, or is not known as erased", seq)
			}
		})
	}
}

// The files are sealed with each new key. [J-127]
func TestFilesFollowTheKey(t *testing.T) {
	s, f := saved(t, 100)
	want := list(s)
	for _, key := range []string{"first", "second"} {
		f = &Files{FS: f.FS, Dir: f.Dir, Cipher: format.AESGCM, Key: []byte(key), PreviousKey: f.Key}
		s, _, isStale := load(t, f, 100)
		testutil.Check(t, f.Save(s, 0))
		if !isStale || bytes.Contains(contents(f), idOf(1)) {
			t.Errorf("with the %s key, the files were stale: %t, or an id is readable", key, isStale)
		}
		expectOnDisk(t, f, want)
	}
}

// Damage costs only the ids that it has hit. It is reported, and the next save replaces the files.
func TestDamageIsReported(t *testing.T) {
	for name, damage := range map[string]func(*Files){
		"flipped":   func(f *Files) { testutil.Must(f.FS.Open(f.pathOf(2))).WriteAt([]byte{0xff, 0xff}, 1000) },
		"truncated": func(f *Files) { testutil.Must(f.FS.Open(f.pathOf(2))).Truncate(1000) },
		"missing":   func(f *Files) { f.FS.Remove(f.pathOf(2)) },
	} {
		t.Run(name, func(t *testing.T) {
			_, f := saved(t, 10_000)
			damage(f)
			s, latest, isStale := load(t, f, 10_000)
			if n := len(list(s)); latest != 0 || !isStale || n < 5000 || n == 10_000 {
				t.Errorf("%d ids are left, up to the time %d; the files are stale: %t", n, latest, isStale)
			}
			testutil.Check(t, f.Save(s, 0))
			expectOnDisk(t, f, list(s))
		})
	}
}

// The ids of messages that the store has lost do not come back when their sequences are used again.
func TestIDsBeyondTheStoreAreDropped(t *testing.T) {
	s, f := saved(t, 100)
	want := list(s)[:60]
	s, _, _ = load(t, f, 60)
	testutil.Check(t, f.Save(s, 0))
	expectOnDisk(t, f, want)
}

// Whatever a file holds, the ids that are read from it survive a save.
func FuzzFile(f *testing.F) {
	var b batch
	b.add([]byte("order-1"), 1, 5, trace.TraceID{})
	b.add([]byte("order-2"), 3, 4, trace.TraceID{1})
	f.Add(b.data)
	f.Add(format.EncodeMeta(0, b.data))
	f.Fuzz(func(t *testing.T, data []byte) {
		files := &Files{FS: vfs.NewMem(), Dir: "msgs"}
		testutil.Check(t, files.create(format.EncodeMeta(0, data)))
		testutil.Check(t, files.create(data))
		s, _, _ := load(t, files, math.MaxInt64)
		testutil.Check(t, files.Save(s, 0))
		expectOnDisk(t, files, list(s))
	})
}

// A trace id is saved with its id, and erased with it. [I-20] [I-46]
func TestTraceIDsAreSavedAndErased(t *testing.T) {
	s, f := &Set{Window: time.Hour}, &Files{FS: vfs.NewMem(), Dir: "msgs"}
	traceIDs := []trace.TraceID{{1}, {}, trace.TraceID([]byte("a secret trace!!")), {4}}
	for i, traceID := range traceIDs {
		s.Restore(idOf(uint64(i+1)), uint64(i+1), 1, traceID)
	}
	testutil.Check(t, f.Save(s, 4))
	s.Erase(idOf(3), 3)
	testutil.Check(t, f.Save(s, 4))
	traceIDs[2] = trace.TraceID{}
	var saved []trace.TraceID
	_, _, err := f.read(1, new([]byte), func(_ []byte, _ uint64, _ int64, traceID trace.TraceID) { saved = append(saved, traceID) })
	if err != nil || !slices.Equal(saved, traceIDs) {
		t.Errorf("the file has %v, want %v: %v", saved, traceIDs, err)
	}
	if loaded, _, _ := load(t, f, 4); loaded.FindTraceID(idOf(4)) != traceIDs[3] {
		t.Errorf("the last id has the trace id %v", loaded.FindTraceID(idOf(4)))
	}
}
