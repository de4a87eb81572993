package jetstream

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Buckets that do not grow take every put, although they fill most of the disk. No time passes, so the periodic
// maintenance does not help. [J-70]
func TestOverwritesDoNotFillDisk(t *testing.T) {
	const capacity, valueBytes, keys = 100 << 20, 100_000, 700
	for _, buckets := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewDurableMem()
			used := func() (n int64) {
				for _, name := range disk.Files() {
					if f, err := disk.Open(name); err == nil {
						size, _ := f.Size() // it cannot fail in memory
						n += size
					}
				}
				return n
			}
			limited := &limitedFS{FS: disk, used: used}
			limited.capacity.Store(capacity)
			b := startBench(t, limited, func(o *Options) {
				o.SyncAlways, o.ReserveBytes = buckets == 1, 1<<20
				o.FreeBytes = func(string) int64 { return capacity - used() }
			})
			for i := range buckets {
				must(t, b.createStream(streamConfig{"name": fmt.Sprint("B", i), "subjects": []string{fmt.Sprint(i, ".*")}, "max_msgs_per_subject": 1}))
			}
			value := strings.Repeat("x", valueBytes)
			rng := rand.New(rand.NewPCG(1, 1))
			for i := range 2 * keys {
				key := i
				if i >= keys {
					key = rng.IntN(keys)
				}
				if _, err := b.put(fmt.Sprint(key%buckets, ".", key), value); err != nil {
					t.Fatalf("%d buckets, put %d: %v", buckets, i, err)
				}
			}
		})
	}
}
