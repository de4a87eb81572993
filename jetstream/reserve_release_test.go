package jetstream

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A write to a full disk releases only as much of the disk space reserve as it needs. A large write may not use the
// last quarter of the reserve. The reserve is refilled when there is space again.
func TestReserveIsReleasedInSteps(t *testing.T) {
	const size = 1 << 20
	mem := vfs.NewMem()
	if err := mem.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	disk := &vfs.Faults{FS: mem}
	r := newDiskReserve(diskReserveOptions{FS: disk, Dir: "data", Size: size, Log: new(testutil.Log)})
	r.fillReserveFile()
	f, err := r.wrapFS().Create("data/file")
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		write, left int // bytes to write, and reserve bytes left afterwards; the write fails halfway
		fails       bool
	}{
		{8 << 10, size - 4<<10 - slackBytes, false},
		{2 * size, size - 4<<10 - slackBytes, true},
		{size, size/2 - 4<<10 - 2*slackBytes, false},
		{size / 2, size/2 - 4<<10 - 2*slackBytes, true},
	} {
		disk.SetHook(vfs.FailNth(vfs.OpWrite, "file", 1, false, vfs.ErrNoSpace))
		n, err := f.WriteAt(make([]byte, x.write), 0)
		if left := len(mem.Bytes("data/reserve")); left != x.left || (err != nil) != x.fails || (err == nil && n != x.write) || !r.isFull() {
			t.Fatalf("a write of %d bytes: %d, %v, and %d are left, want %d", x.write, n, err, left, x.left)
		}
	}
	r.maintain()
	if r.isFull() || len(mem.Bytes("data/reserve")) != size {
		t.Error("the reserve is not restored")
	}
}

// A clustered server stops admitting messages while there is still headroom, and accepts entries from other
// leaders until it has used half of its reserve.
func TestHeadroom(t *testing.T) {
	mem := vfs.NewMem()
	if err := mem.MkdirAll("data"); err != nil {
		t.Fatal(err)
	}
	free, changes := int64(20<<20), 0
	r := newDiskReserve(diskReserveOptions{
		FS: mem, Dir: "data", Size: 4 << 20, Log: new(testutil.Log),
		FreeBytes: func() int64 { return free }, UsedBytes: func() int64 { return 80<<20 - free }, OnFullChange: func() { changes++ },
	})
	r.fillReserveFile()
	if !r.admitBytes(1 << 20) {
		t.Error("a message is refused with a quarter of the disk free")
	}
	free = 9 << 20
	r.maintain()
	if r.admitBytes(1) || changes != 1 {
		t.Errorf("a message is admitted with less than an eighth free, after %d changes", changes)
	}
	if !r.claimSpaceForMessages(5<<20) || r.claimSpaceForMessages(1<<20) {
		t.Error("want space for 5 MB twice, and no more")
	}
}

// A follower on a full disk takes no messages into the space that it needs to apply a purge. A consumer, which can
// empty a work queue, is still created. [J-70]
func TestMessagesLeaveScratchSpace(t *testing.T) {
	mem := vfs.NewMem()
	must(t, mem.MkdirAll("data"))
	r := newDiskReserve(diskReserveOptions{
		FS: mem, Dir: "data", Size: 4 << 20, Log: new(testutil.Log),
		FreeBytes: func() int64 { return 0 }, UsedBytes: func() int64 { return 80 << 20 },
	})
	r.setScratchBytes(8 << 20)
	if !r.claimSpaceForMessages(1<<20) || r.claimSpaceForMessages(1) {
		t.Error("want space for 1 MB of messages twice, and no more")
	}
	if !r.claimSpace(newConsumerBytes, 0) {
		t.Error("a consumer is refused")
	}
}

// The journal preallocates, and so writes an entry's place twice. The space for the entry's copy in its store stays
// claimed. [J-70]
func TestClaimOutlastsTheJournalsWrites(t *testing.T) {
	const entryBytes = 1 << 20
	mem := vfs.NewMem()
	must(t, mem.MkdirAll("data"))
	free := int64(9 * entryBytes)
	r := newDiskReserve(diskReserveOptions{
		FS: mem, Dir: "data", Log: new(testutil.Log), FreeBytes: func() int64 { return free }, UsedBytes: func() int64 { return 0 },
	})
	journal, err := r.wrapFS().Create("data/journal")
	must(t, err)
	var numAccepted int64
	for ; r.claimSpaceForMessages(entryBytes); numAccepted++ {
		for range 2 {
			_, err := journal.WriteAt(make([]byte, entryBytes), numAccepted*entryBytes)
			must(t, err)
		}
		free -= entryBytes
	}
	if numAccepted != 4 {
		t.Errorf("%d entries are accepted, and 4 fit twice", numAccepted)
	}
}
