package journal

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// No batch removes more than a step of a long compaction from the store. After a crash at any step, the log is the
// same, and the first batch removes the rest.
func TestCompactionIsPurgedInSteps(t *testing.T) {
	const last, compacted = 5 * recordsPerPurgeStep, 5*recordsPerPurgeStep - 2
	disk := vfs.NewMem()
	j := mustOpen(t, smallOptions(disk))
	l := mustCreate(t, j, "a")
	for i := uint64(1); i <= last; i++ {
		// Each record replaces the second entry of the one before.
		mustSucceed(t, l.Append(makeEntries(i, i, "kept", "replaced")))
	}
	mustSucceed(t, flush(j))
	mustSucceed(t, l.Compact(compacted, []byte("state")))
	const needed = last - compacted + 1 // with the record of the compaction
	for have := uint64(last + 1); have > needed; {
		mustSucceed(t, flush(j))
		left := j.store.State().Messages
		if left >= have || have-left > recordsPerPurgeStep {
			t.Fatalf("a batch leaves %d of %d records", left, have)
		}
		have = left
		reopened := mustOpen(t, smallOptions(disk.Clone()))
		mustSucceed(t, flush(reopened))
		if got, want := formatLog(reopened.Log("a")), formatLog(l); got != want {
			t.Errorf("with %d records the log comes back as %s, want %s", left, got, want)
		}
		if n := reopened.store.State().Messages; n != needed {
			t.Errorf("a restart with %d records leaves %d, want %d", left, n, needed)
		}
	}
	if j.TakeBatch() != nil {
		t.Error("the purge goes on")
	}
}

// A large batch is written in parts. If the disk fills up between them, a retry writes each record once.
func TestLargeBatchIsWrittenInParts(t *testing.T) {
	const logs = 3
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk}
	j := mustOpen(t, Options{Store: file.Options{FS: faults, Dir: "journal"}, RecentBytes: 1, Unsynced: true})
	dataOf := func(i int) []byte { return bytes.Repeat([]byte{byte(i + 1)}, maxPartBytes) }
	for i := range logs {
		mustSucceed(t, mustCreate(t, j, fmt.Sprint(i)).Append([]Entry{{LogPosition: LogPosition{1, 1}, Data: dataOf(i)}}))
	}
	b := j.TakeBatch()
	faults.Hook = vfs.FailNth(vfs.OpWrite, "", 3, false, vfs.ErrNoSpace) // after the header of the file, and one part
	if err := b.Write(); !errors.Is(err, store.ErrFull) || j.store.State().Messages != 1 {
		t.Fatalf("%d records are written, with the error %v", j.store.State().Messages, err)
	}
	mustSucceed(t, b.Write())
	j.FinishBatch(b)
	mustSucceed(t, flush(j)) // evicts the entries
	for _, j := range []*Journal{j, mustOpen(t, Options{Store: file.Options{FS: disk.Clone(), Dir: "journal"}})} {
		if n := j.store.State().Messages; n != logs {
			t.Errorf("the store has %d records", n)
		}
		for i := range logs {
			entries, err := j.Log(fmt.Sprint(i)).Entries(1, 1, 1)
			if err != nil || !bytes.Equal(entries[0].Data, dataOf(i)) {
				t.Errorf("log %d has another entry, or the error %v", i, err)
			}
		}
	}
}
