package layout

import (
	"errors"
	"path"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func TestOnlyDirsWithStreamsAreAccounts(t *testing.T) {
	disk, store := vfs.NoSyncFS{}, t.TempDir()
	root := path.Join(store, AccountsDirName)
	for _, dir := range []string{"lost+found", "EMPTY", "SOURCED", "NATS/streams/S", "photos/2020"} {
		testutil.Check(t, disk.MkdirAll(path.Join(root, dir)))
	}
	for _, name := range []string{"junk", ".fill", "photos/2020/a"} {
		testutil.Check(t, testutil.MustIn[vfs.File](t)(disk.Create(path.Join(root, name))).Close())
	}
	testutil.Check(t, metafile.Write(disk, path.Join(root, "APP/S"), StreamFile, []byte("{}")))
	testutil.Check(t, metafile.Write(disk, path.Join(root, "DELETED/S"), DeletedFile, []byte("{}")))
	testutil.Check(t, ConsumerDeletionsFile{FS: disk, StoreDir: store, AccountDir: func() string { return "SOURCED" }}.Save([]byte("[{}]")))
	got := slices.Sorted(slices.Values(ListAccounts(disk, root)))
	if want := []string{"APP", "DELETED", "NATS", "SOURCED"}; !slices.Equal(got, want) {
		t.Errorf("the accounts are %q, want %q", got, want)
	}
}

// No message may be removed until the mark is durable, or a crash would bring back a part of the stream.
func TestMarkDeletedRepeatsAFailedSync(t *testing.T) {
	disk, dir := &vfs.Faults{FS: vfs.NoSyncFS{}}, t.TempDir()
	testutil.Check(t, metafile.Write(disk, dir, StreamFile, []byte("{}")))
	disk.SetHook(vfs.FailNth(vfs.OpSyncDir, "", 1, true, vfs.ErrIO))
	for i := range 3 {
		if err := MarkDeleted(disk, dir); !errors.Is(err, metafile.ErrUnsynced) {
			t.Errorf("call %d: %v, want %v", i+1, err, metafile.ErrUnsynced)
		}
	}
	disk.SetHook(nil)
	testutil.Check(t, MarkDeleted(disk, dir))
	testutil.Check(t, MarkDeleted(disk, path.Join(dir, "missing")))
}
