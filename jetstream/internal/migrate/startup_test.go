package migrate

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// An undetected nats-server that keeps writing to a migrated stream is reported in the log and by monitoring.
// Originals that were removed are not reported.
func TestWritesToOriginalsAreReported(t *testing.T) {
	root := ordersOriginals()
	before, err := takeFingerprints(root, natsstore.Ref{Account: "A", Name: "ORDERS"})
	testutil.Check(t, err)
	var log testutil.Log
	s := NewStartupMigrator(core.New(new(group.Group), &log), Options{Originals: root})
	taken := []Result{{Account: "A", Stream: "ORDERS", original: before}, {Account: "A", Stream: "REMOVED", original: before}}
	delete(root, "A/streams/ORDERS/msgs/20.blk")
	synctest.Test(t, func(*testing.T) { s.watchNATSStoreForChanges(taken, nil) })
	lines := log.Lines()
	if left := s.HealthProblems(); len(left) != 1 || left[0].Stream != "ORDERS" || len(lines) != 1 ||
		!strings.Contains(lines[0], "a nats-server still writes") {
		t.Errorf("monitoring shows %+v, the log %q", left, lines)
	}
}

// lockedDir is a directory that only another user may read.
type lockedDir struct{}

func (lockedDir) Open(name string) (fs.File, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
}

// A nats-server directory that midge's user may not read is reported in the log and by monitoring, so that it is not
// mistaken for an empty directory.
func TestDirectoryOfAnotherUserIsReported(t *testing.T) {
	var log testutil.Log
	disk := vfs.NewMem()
	testutil.Check(t, disk.MkdirAll("/data"))
	s := NewStartupMigrator(core.New(new(group.Group), &log), Options{FS: disk, Dir: "/data", Originals: lockedDir{}})
	if !s.Run(nil, nil) {
		t.Error("the server does not start")
	}
	const remedy = "has to be allowed to read"
	if left := s.HealthProblems(); len(left) != 1 || !left[0].Notice || !strings.Contains(left[0].Text, remedy) ||
		!strings.Contains(strings.Join(log.Lines(), "\n"), remedy) {
		t.Errorf("monitoring shows %+v, the log %q", left, log.Lines())
	}
}

// The errors of diskDir contain a file's full path, even for a file that is opened through fs.Sub.
func TestErrorsNameTheWholePath(t *testing.T) {
	dir := t.TempDir()
	testutil.Check(t, os.MkdirAll(filepath.Join(dir, "A", "streams"), 0o700))
	streams, err := fs.Sub(diskDir{dir}, "A/streams")
	testutil.Check(t, err)
	want := filepath.Join(dir, "A/streams/ORDERS")
	if _, err := streams.Open("ORDERS"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("open: %v, want %s", err, want)
	}
	if _, err := fs.Stat(streams, "ORDERS"); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("stat: %v, want %s", err, want)
	}
}
