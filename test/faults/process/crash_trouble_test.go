package process_test

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// fault is a fault of one server of three. make injects it into server i and returns when it is over.
type fault struct {
	what string
	make func(x *trio, i int, rng *rand.Rand)
}

// faultOldDiskCopy names the fault in which a server restarts from an old copy of its disk. The servers detect this
// fault if the copy is more than a second old.
const faultOldDiskCopy = "gets back an old copy of its disk"

var faults = []fault{
	{"is killed", func(x *trio, i int, _ *rand.Rand) { x.killAndStart(i, func() {}) }},
	{"is stopped and started", func(x *trio, i int, _ *rand.Rand) {
		x.Servers[i].Stop(x.t)
		x.awaitMoreAcks("while a server is away")
		x.Start(i)
	}},
	{"stands still", func(x *trio, i int, _ *rand.Rand) {
		resume := harness.Pause(x.t, x.Servers[i])
		x.awaitMoreAcks("while a server stands still")
		resume()
	}},
	{"is sent nothing that arrives", func(x *trio, i int, _ *rand.Rand) {
		x.Proxies[i].DropTraffic()
		x.awaitMoreAcks("over the other links")
		x.Proxies[i].CloseConns()
	}},
	{"has slow links", func(x *trio, i int, rng *rand.Rand) {
		x.Proxies[i].SetWriteDelay(time.Duration(10+rng.IntN(60)) * time.Millisecond)
		x.awaitMoreAcks("over slow links")
		x.Proxies[i].SetWriteDelay(0)
	}},
	{"is the first of a rolling restart", func(x *trio, first int, _ *rand.Rand) {
		for n := range x.Servers {
			i := (first + n) % len(x.Servers)
			x.Restart(i)
			x.awaitCurrent()
		}
	}},
	{"loses its links", func(x *trio, i int, _ *rand.Rand) { x.Proxies[i].CloseConns() }},
	{"loses its disk", func(x *trio, i int, _ *rand.Rand) {
		x.killAndStart(i, func() { x.wipeDisk(i) })
	}},
	{faultOldDiskCopy, func(x *trio, i int, _ *rand.Rand) {
		old := x.t.TempDir()
		x.killAndStart(i, func() { x.copy(x.Dirs[i], old) })
		x.awaitCurrent()
		x.awaitMoreAcks("after the disk was copied")
		x.killAndStart(i, func() {
			x.wipeDisk(i)
			x.copy(old, x.Dirs[i])
		})
	}},
	{"has damage on its disk", func(x *trio, i int, rng *rand.Rand) {
		x.killAndStart(i, func() { x.damage(i, rng) })
	}},
	{"is to lead, and stands still", func(x *trio, i int, _ *rand.Rand) {
		resume := harness.Pause(x.t, x.Servers[i])
		wish := fmt.Sprintf(`{"placement":{"preferred":"N%d"}}`, i+1)
		_, _ = x.js.Conn().Request("$JS.API.STREAM.LEADER.STEPDOWN.S", []byte(wish), time.Second) // it may lead already
		x.awaitMoreAcks("while the next leader stands still")
		resume()
	}},
}

// Whatever happens to one server of three at a time, a stream with three replicas takes messages, and keeps what it
// has acknowledged; and a bucket with three replicas is linearizable for clients on all servers. [JC-43] [JC-44]
// [JC-80] [JC-81]
func TestReplicasOutliveTrouble(t *testing.T) {
	from, _ := testutil.SeedRange(1)
	for seed := from; seed < from+uint64(max(*kills/20, 1)); seed++ {
		t.Run(fmt.Sprint("MIDGE_SEED=", seed), func(t *testing.T) { injectAllFaults(t, seed) })
	}
}

// injectAllFaults injects each fault once, in a random order that the seed determines.
func injectAllFaults(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 2))
	x := startTrio(t, []string{"always", "2m"}[seed%2])
	stop := x.startPublishing()
	judgeBucket := x.useBucket(seed)
	for _, n := range rng.Perm(len(faults)) {
		if seed%2 == 1 && faults[n].what == faultOldDiskCopy {
			continue // no other server remembers what this one has not synced yet
		}
		x.awaitMoreAcks("by all servers")
		x.awaitCurrent()
		i := rng.IntN(len(x.Servers))
		t.Logf("after %d messages N%d %s", x.acked.Load(), i+1, faults[n].what)
		faults[n].make(x, i, rng)
	}
	x.awaitCurrent()
	stop()
	judgeBucket()
	x.audit()
}

// killAndStart kills a server, does something while it is away, and starts it again.
func (x *trio) killAndStart(i int, meanwhile func()) {
	x.t.Helper()
	harness.Kill(x.t, x.Servers[i])
	x.awaitMoreAcks(fmt.Sprintf("without N%d", i+1))
	meanwhile()
	x.Start(i)
}

// wipeDisk empties the disk of a server.
func (x *trio) wipeDisk(i int) {
	if err := os.RemoveAll(x.Dirs[i]); err != nil {
		x.t.Fatal(err)
	}
}

func (x *trio) copy(from, to string) {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		x.t.Fatal(err)
	}
}

// damage changes a byte in the largest file of the stream on a server's disk.
func (x *trio) damage(i int, rng *rand.Rand) {
	name, size := "", int64(0)
	err := filepath.WalkDir(x.Dirs[i], func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.Contains(path, string(filepath.Separator)+"S"+string(filepath.Separator)) {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() > size {
			name, size = path, info.Size()
		}
		return err
	})
	if err != nil || size == 0 {
		x.t.Fatalf("N%d has no file of the stream: %v", i+1, err)
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		x.t.Fatal(err)
	}
	defer f.Close()
	b, at := make([]byte, 1), rng.Int64N(size)
	if _, err := f.ReadAt(b, at); err != nil {
		x.t.Fatal(err)
	}
	b[0] ^= 0x20
	if _, err := f.WriteAt(b, at); err != nil {
		x.t.Fatal(err)
	}
	x.t.Logf("byte %d of %s is damaged", at, name)
}
