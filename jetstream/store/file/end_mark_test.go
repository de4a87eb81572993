package file

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Messages that the newest segment has lost after a kill are reported by Check, by Open, by each later Open and after a
// Repair. Their sequences are not used again. [J-66] [J-67]
func TestLostEndOfLogIsReported(t *testing.T) {
	name := "x/" + format.SegmentName(2)
	for what, c := range map[string]struct {
		damage func(disk *vfs.Mem, off int)
		lost   []uint64
	}{
		"nothing": {func(*vfs.Mem, int) {}, nil},
		"cut":     {func(disk *vfs.Mem, off int) { disk.Cut(name, int64(off)) }, []uint64{4, 5}},
		"blanked": {func(disk *vfs.Mem, off int) { clear(disk.Bytes(name)[off:]) }, []uint64{4, 5}},
		"deleted": {func(disk *vfs.Mem, _ int) { _ = disk.Remove(name) }, []uint64{3, 4, 5}},
	} {
		for _, level := range []SyncLevel{SyncAlways, SyncInterval} {
			t.Run(fmt.Sprint(what, " ", level), func(t *testing.T) {
				disk := vfs.NewMem()
				options := func(disk *vfs.Mem) Options { return Options{FS: disk, Dir: "x", Sync: level, MarksEnd: true} }
				open := func(disk *vfs.Mem) *Store {
					t.Helper()
					s, err := Open(options(disk))
					testutil.Check(t, err)
					return s
				}
				s := open(disk)
				var off int
				for seq := 1; seq <= 5; seq++ {
					testutil.Check(t, commitText(s, "text"))
					if seq == 2 {
						testutil.Check(t, s.Close())
						s = open(disk)
					} else if seq == 3 {
						off = int(s.active.end)
					}
				}
				disk = disk.Kill()
				c.damage(disk, off)
				expectLost := func(when string, s *Store) {
					t.Helper()
					if st := s.State(); !slices.Equal(st.Lost.Seqs, c.lost) || st.LastSeq < 5 || (c.lost == nil && st.LastSeq > 6) {
						t.Errorf("%s: lost %v, last sequence %d", when, st.Lost.Seqs, st.LastSeq)
					}
				}
				if r, err := Check(options(disk), nil); err != nil || r.Healthy() != (c.lost == nil) {
					t.Errorf("check: %+v, %v", r, err)
				}
				repaired := disk.Kill()
				_, err := Repair(Options{FS: repaired, Dir: "x"}, nil)
				testutil.Check(t, err)
				expectLost("after a repair", open(repaired))

				s = open(disk)
				expectLost("after the kill", s)
				closed := disk.Kill()
				testutil.Check(t, open(closed).Close())
				expectLost("after a stop", open(closed))
				testutil.Check(t, commitText(s, "later"))
				expectLost("after another kill", open(disk.Kill()))
				testutil.Check(t, s.Close())
				if slices.Contains(disk.Files(), "x/"+endMarkFile) {
					t.Error("the mark stays after Close")
				}
			})
		}
	}
}

func TestEndMarkLeavesForeignFile(t *testing.T) {
	disk, text := vfs.NewMem(), []byte("an operator's notes")
	testutil.Check(t, disk.MkdirAll("x"))
	f, err := disk.Create("x/" + endMarkFile)
	testutil.Check(t, err)
	_, err = f.WriteAt(text, 0)
	testutil.Check(t, err)
	s, err := Open(Options{FS: disk, Dir: "x", MarksEnd: true})
	testutil.Check(t, err)
	for range 2 {
		testutil.Check(t, commitText(s, "text"))
	}
	testutil.Check(t, s.Close())
	if got := disk.Bytes("x/" + endMarkFile); !bytes.Equal(got, text) {
		t.Errorf("the file has %q", got)
	}
}
