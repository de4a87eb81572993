package metafile

import (
	"bytes"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

func TestLargeFileIsSyncedInParts(t *testing.T) {
	for size, wantSyncs := range map[int]int{1: 1, maxUnsyncedBytes: 1, 2*maxUnsyncedBytes + 1: 3} {
		disk, syncs := &vfs.Faults{FS: vfs.NewMem()}, 0
		if err := disk.MkdirAll("d"); err != nil {
			t.Fatal(err)
		}
		disk.SetHook(func(_ int, op vfs.Op, _ string) error {
			if op == vfs.OpSync {
				syncs++
			}
			return nil
		})
		want, got := bytes.Repeat([]byte("abc"), size/3+1)[:size], make([]byte, size+1)
		if err := CreateFile(disk, "d/f", want, true); err != nil {
			t.Fatal(err)
		}
		f, err := disk.Open("d/f")
		if err != nil {
			t.Fatal(err)
		}
		if n, _ := f.ReadAt(got, 0); !bytes.Equal(got[:n], want) || syncs != wantSyncs {
			t.Errorf("%d of %d bytes with %d syncs, want the same bytes with %d", n, size, syncs, wantSyncs)
		}
	}
}
