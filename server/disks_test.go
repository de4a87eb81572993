package server

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// A server that has had its streams on a disk does not start without that disk, and writes nothing in its place. [J-80]
func TestServerRefusesToStartWithoutItsDisk(t *testing.T) {
	dir, disk := t.TempDir(), filepath.Join(t.TempDir(), "disk")
	if err := errors.Join(os.Mkdir(disk, 0o700), os.Symlink(disk, filepath.Join(dir, "jetstream"))); err != nil {
		t.Skip(err)
	}
	run := func() error {
		s := testutil.MustIn[*Server](t)(NewServer(&Options{DontListen: true, NoLog: true, NoSigs: true, JetStream: true, StoreDir: dir}))
		defer s.Shutdown()
		return s.start()
	}
	testutil.Check(t, run())

	testutil.Check(t, os.Rename(disk, disk+"-unmounted"))
	if err := run(); err == nil || !strings.Contains(err.Error(), "jetstream is a link to") {
		t.Errorf("with a link that leads nowhere: %v", err)
	}
	testutil.Check(t, os.Mkdir(disk, 0o700))
	if err := run(); err == nil || !strings.Contains(err.Error(), "jetstream is empty") {
		t.Errorf("with an empty mount point: %v", err)
	}
	testutil.Check(t, os.Remove(disk)) // fails unless it is still empty
	testutil.Check(t, os.Rename(disk+"-unmounted", disk))
	testutil.Check(t, run())
}
