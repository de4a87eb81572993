package journal

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// An entry can be expunged only once all entries of its record are compacted. It is then removed from the files, even
// if nearly all of its file is still in use, and even if the journal is closed before the next call of Maintain. [J-14]
func TestExpunge(t *testing.T) {
	const secret = "a secret"
	for _, finish := range []string{"Maintain", "Close"} {
		t.Run(finish, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			o := Options{Store: file.Options{FS: vfs.OS{}, Dir: t.TempDir()}}
			holds := func() (found bool) {
				files, _ := filepath.Glob(filepath.Join(o.Store.Dir, "*"))
				for _, name := range files {
					b, _ := os.ReadFile(name)
					found = found || bytes.Contains(b, []byte(secret))
				}
				return found
			}
			j := mustOpen(t, o)
			check(j.Maintain()) // the sweep that follows Open
			l, other := mustCreate(t, j, "a"), mustCreate(t, j, "b")
			check(l.Append(makeEntries(1, 1, secret, "same record")))
			check(l.Append(makeEntries(3, 1, "later")))
			check(other.Append(makeEntries(1, 1, strings.Repeat("x", 10_000))))
			check(flush(j))
			for cut := range uint64(3) {
				check(l.Compact(cut, nil))
				if got := l.ScheduleErasure(1); got != (cut == 2) {
					t.Errorf("after compacting at %d Expunge returns %v", cut, got)
				}
			}
			check(flush(j))
			if !holds() {
				t.Fatal("the entry is not found before the sweep")
			}
			want := formatLog(l) + formatLog(other)
			if finish == "Maintain" {
				check(j.Maintain())
				if holds() {
					t.Error("a file has the entry after Maintain")
				}
			}
			check(j.Close())
			if holds() {
				t.Error("a file has the entry after Close")
			}
			j = mustOpen(t, o)
			if got := formatLog(j.Log("a")) + formatLog(j.Log("b")); got != want {
				t.Errorf("the logs come back as %.80q", got)
			}
			check(j.Close())
		})
	}
}

// filesContaining returns the names of the files on a disk that contain text.
func filesContaining(disk *vfs.Mem, text string) (names []string) {
	for _, name := range disk.Files() {
		if bytes.Contains(disk.Bytes(name), []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

// The sweep after the removal of a log does not rewrite the files from before the log was created. Only the first
// of several removals between two calls of Maintain is swept early. [J-14]
func TestSweepRewritesOnlyTheFilesOfItsLog(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	disk := vfs.NewMem()
	j := mustOpen(t, smallOptions(disk))
	old := mustCreate(t, j, "old")
	filler := strings.Repeat("x", 1000)
	// The first file has a compacted entry, which any sweep of that file would remove.
	check(old.Append(makeEntries(1, 1, "compacted")))
	for i := range uint64(10) {
		check(old.Append(makeEntries(2+i, 1, filler)))
		check(flush(j))
	}
	check(old.Compact(1, nil))
	check(flush(j))

	for i, secret := range []string{"first secret", "second secret"} {
		check(mustCreate(t, j, "brief").Append(makeEntries(1, 1, secret)))
		check(flush(j))
		j.Remove("brief")
		check(flush(j))
		select {
		case <-j.SweepRequested():
		default:
			t.Fatal("no sweep is requested")
		}
		check(j.SweepEarly())
		if files := filesContaining(disk, secret); len(files) != i {
			t.Errorf("after SweepEarly, the %s is in %q", secret, files)
		}
	}
	check(j.Maintain())
	if files := filesContaining(disk, "secret"); len(files) > 0 {
		t.Errorf("after Maintain, a secret is in %q", files)
	}
	if len(filesContaining(disk, "compacted")) == 0 {
		t.Error("a file from before the log was created has been rewritten")
	}
	check(j.Close())
}
