package layout

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// newClusteredStore returns a store_dir with one replica, whose ClusterPart is in the given directory.
func newClusteredStore(t *testing.T, clusterDir string) string {
	dir, disk := filepath.ToSlash(t.TempDir())+"/store", vfs.NoSyncFS{}
	testutil.Check(t, metafile.Write(disk, dir+"/jetstream/APP/S", StreamFile, []byte(`{"name":"S","config":{"name":"S"},"group":"G"}`)))
	testutil.Check(t, metafile.Write(disk, dir+"/"+clusterDir, MetaUsableFile, []byte("list-1")))
	for _, sub := range []string{
		clusterDir + "/journal", clusterDir + "/list-1", "jetstream/midge.state/history", "jetstream/midge.state/imported",
		"jetstream/APP/S/msgs", "jetstream/APP/S/consumers", "jetstream/APP/streams/OLD",
	} {
		testutil.Check(t, metafile.Write(disk, dir+"/"+sub, "data", nil))
	}
	return dir
}

// moveBehindLink replaces a directory with a link to it, and returns where it now is.
func moveBehindLink(t *testing.T, dir string) string {
	target := filepath.Join(t.TempDir(), "disk")
	testutil.Check(t, os.Rename(dir, target))
	if err := os.Symlink(target, dir); err != nil {
		t.Skip(err)
	}
	return target
}

func expectRefusal(t *testing.T, storeDir, text string) {
	t.Helper()
	if _, err := CheckDisks(storeDir); err == nil || !strings.Contains(filepath.ToSlash(err.Error()), text) {
		t.Errorf("the error is %v, want %q", err, text)
	}
}

// Wherever a disk belongs, its absence is noticed, as a link that leads nowhere and as an empty mount point. [J-80]
func TestAbsentDiskIsNoticed(t *testing.T) {
	const state = "jetstream/midge.state"
	for _, name := range []string{
		"jetstream", state, state + "/cluster", state + "/cluster/journal", state + "/cluster/list-1", state + "/history",
		state + "/imported", "cluster", "cluster/journal", "jetstream/APP", "jetstream/APP/S", "jetstream/APP/S/msgs",
		"jetstream/APP/S/consumers", "jetstream/APP/streams/OLD",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clusterDir := state + "/cluster"
			if strings.HasPrefix(name, "cluster") {
				clusterDir = "cluster"
			}
			dir := newClusteredStore(t, clusterDir)
			link := dir + "/" + name
			disk := moveBehindLink(t, link)
			testutil.Check(t, testutil.MustIn[*Disks](t)(CheckDisks(dir)).Record())

			testutil.Check(t, os.Rename(disk, disk+"-unmounted"))
			expectRefusal(t, dir, link+" is a link to")
			testutil.Check(t, os.Mkdir(disk, 0o700))
			expectRefusal(t, dir, link+" is empty")
			testutil.Check(t, os.Mkdir(disk+"/lost+found", 0o700))
			testutil.MustIn[*Disks](t)(CheckDisks(dir))
			testutil.Check(t, os.Remove(link))
			testutil.MustIn[*Disks](t)(CheckDisks(dir))
		})
	}
}

// An earlier version has left no record of its disks. [J-80]
func TestEmptyJournalIsNoticedWithoutRecord(t *testing.T) {
	for _, clusterDir := range []string{"cluster", "jetstream/midge.state/cluster"} {
		for _, name := range []string{clusterDir, clusterDir + "/journal"} {
			dir := newClusteredStore(t, clusterDir)
			testutil.Check(t, errors.Join(os.RemoveAll(dir+"/"+name), os.Mkdir(dir+"/"+name, 0o700)))
			expectRefusal(t, dir, dir+"/"+name+" is empty")
		}
	}
}

// [J-80]
func TestLinkAboveStoreDirIsNoticed(t *testing.T) {
	dir := newClusteredStore(t, "cluster")
	testutil.Check(t, os.RemoveAll(moveBehindLink(t, dir)))
	expectRefusal(t, dir, dir+" is a link to")
	expectRefusal(t, dir+"/below", dir+" is a link to")
}

// Neither a directory that the server has emptied itself, nor a link that it does not use, keeps it from starting.
// [J-80]
func TestEmptiedDiskIsNotAbsent(t *testing.T) {
	dir := newClusteredStore(t, "cluster")
	consumers := moveBehindLink(t, dir+"/jetstream/APP/S/consumers")
	testutil.Check(t, errors.Join(os.Symlink("nowhere", dir+"/notes"), os.Symlink("nowhere", dir+"/jetstream/APP/S/notes")))
	disks := testutil.MustIn[*Disks](t)(CheckDisks(dir))
	testutil.Check(t, disks.Record())
	testutil.Check(t, metafile.Remove(vfs.OS{}, consumers, "data"))
	if vfs.FindInode(consumers) != 0 {
		testutil.MustIn[*Disks](t)(CheckDisks(dir)) // as after a crash
	}
	testutil.Check(t, disks.Record())
	testutil.MustIn[*Disks](t)(CheckDisks(dir))
}
