package layout

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

var (
	formerFiles = map[Part][]string{
		ImportedPart: {"A%2FS.meta", "A%2FS.meta.old"},
		ClusterPart: {
			"usable.meta", "journal/" + format.SegmentName(1), "journal/" + format.SegmentName(2), "list-x1/" +
				format.SegmentName(1), "journal.old-1/" + format.SegmentName(1),
		},
	}
	foreignFiles = []string{"notes.txt", "cluster/notes.meta", "cluster/journal/notes.txt", "cluster/journal.bak/" + format.SegmentName(1)}
)

func contentOf(name string) []byte { return format.EncodeMeta(1, []byte(strings.Repeat(name, 40))) }

func putFile(t *testing.T, disk vfs.FS, name string, data []byte) {
	t.Helper()
	testutil.Check(t, disk.MkdirAll(path.Dir(name)))
	testutil.Check(t, metafile.ReplaceFile(disk, name, data, true))
}

// writeFormerStore writes the state of a store of format 6, with other programs' files in between.
func writeFormerStore(t *testing.T, disk vfs.FS, dir string) {
	for p, names := range formerFiles {
		for _, name := range names {
			putFile(t, disk, path.Join(dir, string(p), name), contentOf(name))
		}
	}
	for _, name := range foreignFiles {
		putFile(t, disk, path.Join(dir, name), []byte("of somebody else"))
	}
	testutil.Check(t, metafile.Write(disk, dir, LeaderFile, []byte("N1")))
	testutil.Check(t, disk.MkdirAll(ClusteredPlace.Dir(dir)))
}

func newFormerStore(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem()
	writeFormerStore(t, disk, "data")
	return disk
}

// twoDisks refuses a rename into or out of the volume, as between two file systems.
type twoDisks struct{ vfs.FS }

func (d twoDisks) Rename(from, to string) error {
	if strings.HasPrefix(from, "data/jetstream/") != strings.HasPrefix(to, "data/jetstream/") {
		return errors.New("invalid cross-device link")
	}
	return d.FS.Rename(from, to)
}

func newMover(disk vfs.FS) (*Mover, *testutil.Log) {
	log := new(testutil.Log)
	return &Mover{FS: twoDisks{disk}, StoreDir: "data", Noticef: log.Noticef, Warnf: log.Warnf}, log
}

// expectWhole checks that a server would find all of its state, and that the foreign files are as they were.
func expectWhole(t *testing.T, disk *vfs.Mem, when string) {
	t.Helper()
	for p, names := range formerFiles {
		dir := testutil.MustIn[string](t)(FindPart(disk, "data", p))
		for _, name := range names {
			if !slices.Equal(disk.Bytes(path.Join(dir, name)), contentOf(name)) {
				t.Fatalf("%s: %s/%s is missing or changed: %q", when, dir, name, disk.Files())
			}
		}
	}
	if m, err := metafile.Read(disk, FindLeaderDir(disk, "data"), LeaderFile); string(m.Data) != "N1" {
		t.Fatalf("%s: the leader is %q, %v", when, m.Data, err)
	}
	for _, name := range foreignFiles {
		if string(disk.Bytes("data/"+name)) != "of somebody else" {
			t.Fatalf("%s: %s is missing or changed", when, name)
		}
	}
}

// expectMoved checks that nothing of midge's is outside the volume, and that no unfinished copy is on it.
func expectMoved(t *testing.T, disk *vfs.Mem, when string) {
	t.Helper()
	expectWhole(t, disk, when)
	for _, name := range disk.Files() {
		isOnVolume := strings.HasPrefix(name, "data/jetstream/") && !strings.Contains(name, movingDirName) && !strings.Contains(name, "notes")
		if !isOnVolume && !slices.Contains(foreignFiles, name[len("data/"):]) {
			t.Fatalf("%s: %s is left", when, name)
		}
	}
}

// The move survives a power loss, and a kill that a power loss follows, before each of its calls. What the server
// writes after the move is never replaced by the former files. [J-79]
func TestMoveSurvivesACrashAtEachStep(t *testing.T) {
	disk, rng := newFormerStore(t), rand.New(rand.NewPCG(1, 1))
	m, log := newMover(&vfs.Faults{FS: disk, Hook: func(n int, op vfs.Op, name string) error {
		for _, wreck := range []*vfs.Mem{disk.Kill(), disk.Crash(rng), disk.Crash(rng)} {
			when := fmt.Sprintf("crash before call %d, %s of %s", n, op, name)
			expectWhole(t, wreck, when)
			again, _ := newMover(wreck)
			testutil.Check(t, again.Move())
			expectMoved(t, wreck, when)
			later := path.Join(ClusteredPlace.Dir("data"), "cluster/journal", format.SegmentName(3))
			putFile(t, wreck, later, []byte("later"))
			wreck = wreck.Crash(rng)
			again, _ = newMover(wreck)
			testutil.Check(t, again.Move())
			expectMoved(t, wreck, when)
			if wreck.Bytes(later) == nil {
				t.Fatalf("%s: what was written after the move is lost", when)
			}
		}
		return nil
	}})
	testutil.Check(t, m.Move())
	expectMoved(t, disk, "without a crash")
	if log.Has("WRN") {
		t.Errorf("the move warns:\n%s", log)
	}
}

// Whichever call fails, the state stays whole, and the next start completes the move. [J-79]
func TestMoveSurvivesAnErrorAtEachStep(t *testing.T) {
	former, rng := newFormerStore(t), rand.New(rand.NewPCG(1, 1))
	for n := 1; ; n++ {
		disk, when := former.Clone(), fmt.Sprint("call ", n, " fails")
		faults := &vfs.Faults{FS: disk, Hook: vfs.FailCall(n, vfs.ErrIO)}
		m, _ := newMover(faults)
		if m.Move() == nil {
			// The server goes on, so a power loss must not change which journal it has.
			dir := testutil.MustIn[string](t)(FindPart(disk, "data", ClusterPart))
			if after, _ := FindPart(disk.Crash(rng), "data", ClusterPart); after != dir {
				t.Fatalf("%s: the server uses %s, and after a power loss %s", when, dir, after)
			}
		}
		expectWhole(t, disk, when)
		m, _ = newMover(disk)
		testutil.Check(t, m.Move())
		expectMoved(t, disk, when)
		if faults.Calls() < n {
			return
		}
	}
}

// Without space the state stays in its former place, with a warning, and an earlier version can still use it. [J-79]
func TestMoveWithoutSpace(t *testing.T) {
	for _, reportsSpace := range []bool{true, false} {
		disk := newFormerStore(t)
		before := disk.Files()
		m, log := newMover(&vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpWrite && (!reportsSpace || strings.Contains(name, LeaderFile)) {
				return vfs.ErrNoSpace
			}
			return nil
		}})
		if reportsSpace {
			m.FreeBytes = func(string) int64 { return 1 << 20 }
		}
		testutil.Check(t, m.Move())
		expectWhole(t, disk, "without space")
		if !slices.Equal(disk.Files(), before) || !log.Has("keeps data/cluster in its place") {
			t.Errorf("the files are %q, and the log is:\n%s", disk.Files(), log)
		}
	}
}

// What an earlier version has written after a move replaces the moved part, which is kept. [J-79]
func TestMoveAfterAnEarlierVersionHasRunAgain(t *testing.T) {
	disk := newFormerStore(t)
	m, log := newMover(disk)
	testutil.Check(t, m.Move())
	putFile(t, disk, "data/imported/NEW.meta", contentOf("NEW"))
	testutil.Check(t, m.Move())
	for _, name := range []string{"imported/NEW.meta", "replaced-1/imported/A%2FS.meta"} {
		if disk.Bytes(path.Join(ClusteredPlace.Dir("data"), name)) == nil || !log.Has("replaced-1") {
			t.Errorf("no %s in %q, or no warning:\n%s", name, disk.Files(), log)
		}
	}
}

// A journal that the operator has linked to a disk of its own stays there. [J-79]
func TestLinkedPartStays(t *testing.T) {
	dir := t.TempDir()
	fast := t.TempDir()
	disk := vfs.NoSyncFS{}
	if err := os.Symlink(fast, path.Join(dir, "cluster")); err != nil {
		t.Skip(err)
	}
	writeFormerStore(t, disk, dir)
	testutil.Check(t, (&Mover{FS: disk, StoreDir: dir, Noticef: t.Logf, Warnf: t.Errorf}).Move())
	for p, want := range map[Part]string{ClusterPart: dir, ImportedPart: ClusteredPlace.Dir(dir)} {
		if got, err := FindPart(disk, dir, p); got != path.Join(want, string(p)) {
			t.Errorf("%s is in %s, %v", p, got, err)
		}
	}
}

// The state directory is no account's, whatever an account is called. [J-79]
func TestStateDirIsNoAccount(t *testing.T) {
	disk := newFormerStore(t)
	testutil.Check(t, disk.MkdirAll(path.Join("data", AccountsDirName, FileName(StateDirName), "streams")))
	names := testutil.MustIn[[]string](t)(disk.List("data/jetstream"))
	if got := ListAccounts(disk, "data/jetstream"); len(names) != 2 || !slices.Equal(got, []string{StateDirName}) {
		t.Errorf("the directories %q are those of the accounts %q", names, got)
	}
}

// readOnlyStoreDir is the file system of a container with only the volume writable.
type readOnlyStoreDir struct{ vfs.FS }

func (d readOnlyStoreDir) Lock(name string) (func() error, error) {
	if name == "data" {
		return nil, fs.ErrPermission
	}
	return d.FS.Lock(name)
}

// The lock excludes an earlier version, which locks only the store_dir, and another container, which shares only the
// volume. [J-79]
func TestLockCoversStoreDirAndVolume(t *testing.T) {
	disk := vfs.NewMem()
	unlock := testutil.MustIn[func() error](t)(CreateAndLock(disk, "data", ClusteredPlace))
	_, earlierErr := disk.Lock("data")
	if _, err := CreateAndLock(readOnlyStoreDir{disk}, "data", ClusteredPlace); !errors.Is(err, vfs.ErrLocked) || !errors.Is(earlierErr, vfs.ErrLocked) {
		t.Errorf("another container: %v; an earlier version: %v", err, earlierErr)
	}
	testutil.Check(t, unlock())
	_, err := CreateAndLock(readOnlyStoreDir{disk}, "data", ClusteredPlace)
	testutil.Check(t, err)
}
