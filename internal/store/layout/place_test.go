package layout

import (
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func expectLeaderFile(t *testing.T, disk vfs.FS, dir, want string) {
	t.Helper()
	if m, err := metafile.Read(disk, dir, LeaderFile); string(m.Data) != want {
		t.Errorf("%s has %q, %v; want %q", dir, m.Data, err, want)
	}
}

// The state directory follows the server's mode, and a standalone server leaves only accounts for a nats-server to see.
// [J-79]
func TestStateDirMovesToItsPlace(t *testing.T) {
	disk := vfs.NewMem()
	testutil.Check(t, metafile.Write(disk, ClusteredPlace.Dir("data"), LeaderFile, []byte("first")))
	for _, to := range []StatePlace{StandalonePlace, ClusteredPlace, StandalonePlace} {
		testutil.Check(t, (&Mover{FS: disk, StoreDir: "data", Noticef: t.Logf, Warnf: t.Errorf}).MoveStateDir(to))
		disk = disk.Crash(rand.New(rand.NewPCG(1, 1)))
		if got := FindStateDir(disk, "data"); got != to.Dir("data") {
			t.Fatalf("the state directory is %s, want %s", got, to.Dir("data"))
		}
		expectLeaderFile(t, disk, to.Dir("data"), "first")
	}
	names := testutil.MustIn[[]string](t)(disk.List("data/jetstream"))
	if accounts := ListAccounts(disk, "data/jetstream"); !slices.Equal(names, []string{"$G"}) || len(accounts) > 0 {
		t.Errorf("the directories are %q, and the accounts with streams %q", names, accounts)
	}

	// An earlier version runs, and makes a state directory of its own.
	testutil.Check(t, metafile.Write(disk, ClusteredPlace.Dir("data"), LeaderFile, []byte("second")))
	testutil.Check(t, (&Mover{FS: disk, StoreDir: "data", Noticef: t.Logf, Warnf: t.Logf}).MoveStateDir(StandalonePlace))
	expectLeaderFile(t, disk, StandalonePlace.Dir("data"), "second")
	expectLeaderFile(t, disk, path.Join(StandalonePlace.Dir("data"), "replaced-1", StateDirName), "first")
}

// [J-79]
func TestStateDirWithLinkStays(t *testing.T) {
	dir := filepath.ToSlash(t.TempDir())
	history := path.Join(ClusteredPlace.Dir(dir), string(HistoryPart))
	testutil.Check(t, vfs.NoSyncFS{}.MkdirAll(history))
	moveBehindLink(t, history)
	testutil.Check(t, (&Mover{FS: vfs.NoSyncFS{}, StoreDir: dir, Noticef: t.Logf, Warnf: t.Errorf}).MoveStateDir(StandalonePlace))
	if got := FindStateDir(vfs.OS{}, dir); got != ClusteredPlace.Dir(dir) {
		t.Errorf("the state directory is %s", got)
	}
}

// [J-79]
func TestAccountUsesDirOfNATSServer(t *testing.T) {
	for _, c := range []struct {
		names         []string
		account, want string
	}{
		{nil, "a.b", "a%2Eb"},
		{[]string{"a.b"}, "a.b", "a.b"},
		{[]string{"a%2Eb", "a.b"}, "a.b", "a%2Eb"},
		{[]string{"a%2Eb"}, "a%2Eb", "a%252Eb"},
		{[]string{StateDirName}, StateDirName, "midge%2Estate"},
	} {
		if got := AccountDir(c.names, c.account); got != c.want {
			t.Errorf("among %q, %s has %s, want %s", c.names, c.account, got, c.want)
		}
	}
}
