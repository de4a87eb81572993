package metafile

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// TestMetaSurvivesOneBitFlip checks that Read falls back to the intact generation if a bit is flipped in the other
// generation's file. If both files are damaged, the metadata must be reported as unreadable rather than missing. [J-68]
func TestMetaSurvivesOneBitFlip(t *testing.T) {
	disk := vfs.NewMem()
	for _, data := range []string{"first", "second", "third"} {
		if err := Write(disk, "x", "stream", []byte(data)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range disk.Files() {
		for at := range disk.Bytes(name) {
			d := disk.Clone()
			d.Bytes(name)[at] ^= 1 << (at % 8)
			m, err := Read(d, "x", "stream")
			if err != nil || !m.Damaged || (string(m.Data) != "second" && string(m.Data) != "third") {
				t.Fatalf("%s, byte %d: %q, %v", name, at, m.Data, err)
			}
			if err := Write(d, "x", "stream", []byte("fourth")); err != nil {
				t.Fatal(err)
			}
			if m, err := Read(d, "x", "stream"); err != nil || m.Damaged || string(m.Data) != "fourth" {
				t.Fatalf("%s, byte %d, written again: %q, %v", name, at, m.Data, err)
			}
		}
	}
	d := disk.Clone()
	for _, name := range d.Files() {
		d.Cut(name, 10)
	}
	if _, err := Read(d, "x", "stream"); !errors.Is(err, store.ErrMeta) || errors.Is(err, vfs.ErrNotExist) {
		t.Errorf("both damaged: %v", err)
	}
	if names, err := List(d, "x"); err != nil || len(names) != 1 || names[0] != "stream" {
		t.Errorf("list: %q, %v", names, err)
	}
	if _, err := Read(d, "x", "other"); !errors.Is(err, vfs.ErrNotExist) {
		t.Errorf("never written: %v", err)
	}
}

// TestMetaCrash checks that a crash at any point during a write leaves either the old or the new data. [J-73]
func TestMetaCrash(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 3))
		disk := vfs.NewMem()
		for _, data := range []string{"one", "two"} {
			if err := Write(disk, "x", "s", []byte(data)); err != nil {
				t.Fatal(err)
			}
		}
		off := 1 + rng.IntN(12)
		var wreck *vfs.Mem
		f := &vfs.Faults{FS: disk, Hook: func(n int, _ vfs.Op, _ string) error {
			if n < off {
				return nil
			}
			if wreck == nil {
				wreck = disk.Crash(rng)
			}
			return vfs.ErrIO
		}}
		err := Write(f, "x", "s", []byte("three"))
		if wreck == nil {
			wreck = disk.Crash(rng)
		}
		m, rerr := Read(wreck, "x", "s")
		if rerr != nil || (string(m.Data) != "three" && (err == nil || string(m.Data) != "two")) {
			t.Fatalf("seed %d, off at %d, write %v: %q, %v", seed, off, err, m.Data, rerr)
		}
	}
}

// Remove deletes metadata of any name, even one with the lost- prefix of quarantined segments.
func TestRemoveMeta(t *testing.T) {
	disk := vfs.NewMem()
	for _, name := range []string{"orders", "lost-orders", "lost-1-orders"} {
		if err := Write(disk, "x", name, []byte("data")); err != nil {
			t.Fatal(err)
		}
		if err := Remove(disk, "x", name); err != nil {
			t.Fatal(err)
		}
	}
	if left, err := List(disk, "x"); err != nil || len(left) > 0 {
		t.Errorf("left are %q, %v", left, err)
	}
}

// HasSegments recognizes a segment file under its normal name and under the names that quarantine gives it, lost-NAME
// and lost-N-NAME.
func TestHasSegmentsRecognizesQuarantinedNames(t *testing.T) {
	for prefix, want := range map[string]bool{"": true, "lost-": true, "lost-2-": true, "2-": false, "lost-old-": false} {
		disk, name := vfs.NewMem(), prefix+format.SegmentName(7)
		if err := errors.Join(disk.MkdirAll("x"), CreateFile(disk, "x/"+name, nil, true)); err != nil {
			t.Fatal(err)
		}
		if got := HasSegments(disk, "x"); got != want {
			t.Errorf("HasSegments with %s = %v, want %v", name, got, want)
		}
	}
}
