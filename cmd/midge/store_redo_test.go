package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/store/redo"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const crashedStream = "/jetstream/$G/S"

var crashedSegment = crashedStream + "/msgs/" + format.SegmentName(1)

func failOnErrors(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func writeCrashedStreamConfig(dir string) error {
	meta := fmt.Appendf(nil, `{"name":"S","created":%q,"config":{"name":"S"}}`, time.Now().Format(time.RFC3339Nano))
	return metafile.Write(vfs.OS{}, dir+crashedStream, layout.StreamFile, meta)
}

// crashedStore returns a store_dir as after a power loss. Its stream has ten messages, of which the last eight are only
// in the redo log.
func crashedStore(t *testing.T) string {
	live, crashed := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		log := redo.New(vfs.OS{}, live, layout.StandalonePlace.Dir(live), func(err error) { t.Error(err) })
		_, err := log.Recover(layout.MsgsDirs{FS: vfs.OS{}, StoreDir: live})
		failOnErrors(t, err, writeCrashedStreamConfig(live))
		s, err := file.Open(file.Options{FS: vfs.OS{}, Dir: live + crashedStream + "/msgs", Redo: log})
		others, othersErr := log.NewWriter(live+"/others", nil)
		failOnErrors(t, err, othersErr)
		for !others.IsSharingWorthwhile() {
			others.BeginCommit()
		}
		var synced []byte
		for i := range uint64(10) {
			_, err := s.Append([]store.Record{{Subject: []byte("s"), Payload: fmt.Append(nil, "message ", i), Time: 1}}, false)
			failOnErrors(t, err, s.Commit(i+1))
			synctest.Wait()
			if !s.IsSharingSyncs() {
				synced, err = os.ReadFile(live + crashedSegment)
				failOnErrors(t, err)
			}
		}
		failOnErrors(t, os.CopyFS(crashed, os.DirFS(live)), os.WriteFile(crashed+crashedSegment, synced, 0o600), s.Close(), log.Close())
	})
	return crashed
}

func expectStoreCommand(t *testing.T, command, dir string, status int, text string) {
	t.Helper()
	p := newTestProgram(nil)
	got := p.run([]string{"store", command, dir})
	if out := p.out.String() + p.errs.String(); got != status || !strings.Contains(out, text) {
		t.Fatalf("%s: status %d, want %d and %q\n%s", command, got, status, text, out)
	}
}

func TestRepairReplaysTheRedoLog(t *testing.T) {
	for _, c := range []struct {
		name          string
		change        func(dir string) error
		status        int    // of check and repair; 1 also means that the log is kept
		report, after string // printed by check and repair, and by a later check
	}{
		{"intact", func(string) error { return nil }, 0, "8 records of 1 stream", "10 messages"},
		{"in the former place", func(dir string) error {
			guard := dir + crashedStream + "/msgs/"
			return errors.Join(os.Rename(filepath.Join(layout.StandalonePlace.Dir(dir), redo.FileName), filepath.Join(dir, redo.FileName)),
				os.Rename(guard+format.GuardName, guard+format.FormerGuardName))
		}, 0, "8 records of 1 stream", "10 messages"},
		{"beside the guard of a former journal", func(dir string) error {
			journal := filepath.Join(dir, "cluster", "journal")
			return errors.Join(os.MkdirAll(journal, 0o700), os.WriteFile(filepath.Join(journal, format.GuardName), format.EncodeGuard(), 0o600))
		}, 0, "1 stream, 0 with", "10 messages"},
		{"renamed stream", func(dir string) error {
			return os.Rename(dir+crashedStream, dir+crashedStream+"2")
		}, 0, "8 records", "10 messages"},
		{"recreated stream", func(dir string) error {
			return errors.Join(os.RemoveAll(dir+crashedStream), writeCrashedStreamConfig(dir), os.Mkdir(dir+crashedStream+"/msgs", 0o700))
		}, 0, "0 with problems", " 0 messages"},
		{"missing segment", func(dir string) error { return os.Remove(dir + crashedSegment) }, 1, "1 with problems", " 0 messages"},
		{"damaged log", func(dir string) error {
			name := filepath.Join(layout.StandalonePlace.Dir(dir), redo.FileName)
			b, err := os.ReadFile(name)
			return errors.Join(err, os.WriteFile(name, bytes.Replace(b, []byte("message 4"), []byte("massage 4"), 1), 0o600))
		}, 1, "bytes are damaged", "9 messages"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := crashedStore(t)
			failOnErrors(t, c.change(dir))
			expectStoreCommand(t, "check", dir, c.status, c.report)
			expectStoreCommand(t, "repair", dir, c.status, c.report)
			expectStoreCommand(t, "check", dir, 0, c.after)
			for name, want := range map[string]bool{redo.FileName: false, format.LostPrefix + redo.FileName: c.status == 1} {
				if _, err := os.Stat(filepath.Join(layout.StandalonePlace.Dir(dir), name)); (err == nil) != want {
					t.Errorf("%s exists: %v, want %v", name, err == nil, want)
				}
			}
		})
	}
}

// A volume that is mounted under another name is not repaired without its redo log.
func TestRepairOfARenamedVolume(t *testing.T) {
	dir := crashedStore(t)
	failOnErrors(t, os.Rename(dir+"/jetstream", dir+"/volume"))
	expectStoreCommand(t, "repair", dir+"/volume", 1, `is called "jetstream"`)
}

func TestStoreCommandsFollowSymbolicLinks(t *testing.T) {
	for _, below := range []string{"", "/jetstream", crashedStream, crashedStream + "/msgs"} {
		for _, leadsOut := range []bool{false, true} {
			dir, outside := crashedStore(t), filepath.Join(t.TempDir(), "outside")
			if err := os.Symlink(dir, dir+"/loop"); err != nil {
				t.Skip(err)
			}
			if leadsOut {
				failOnErrors(t, os.Rename(dir+below, outside), os.Symlink(outside, dir+below))
			} else {
				failOnErrors(t, os.Symlink(dir+below, outside))
				dir = outside
			}
			expectStoreCommand(t, "repair", dir, 0, "1 stream, 0 with problems")
			expectStoreCommand(t, "check", dir, 0, "10 messages")
		}
	}
}
