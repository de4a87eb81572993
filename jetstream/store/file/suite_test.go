package file

import (
	"maps"
	"testing"

	"github.com/midge-nats/midge/internal/store/storetest"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// testKey is a key for encrypted test streams.
var testKey = []byte("a key for tests")

// storeVariants lists the store configurations (sync level, compression and encryption) that the test suite is run
// with.
var storeVariants = map[string]Options{
	"always":   {},
	"interval": {Sync: SyncInterval},
	"async":    {Sync: SyncAsync},
	"s2":       {Compress: true},
	"aes":      {Cipher: AESGCM, Key: testKey},
	"chacha":   {Cipher: ChaCha, Key: testKey, Compress: true},
}

// TestSuite runs the common store test suite with every configuration in variants. Segments and caches are very small,
// so that the random operations cross segment boundaries and exceed the cache sizes.
func TestSuite(t *testing.T) {
	all := maps.Clone(storeVariants)
	all["memory sizes"] = Options{MemorySizes: true}
	for name, opt := range all {
		t.Run(name, func(t *testing.T) {
			disk, size := vfs.NewMem(), store.FileMsgBytes
			if opt.MemorySizes {
				size = store.MemoryMsgBytes
			}
			opt.FS = disk
			opt.SegmentBytes = 4096
			opt.TailBytes = 1024
			opt.CacheBytes = 1
			opt.CheckpointBytes = 20000
			storetest.Run(t, storetest.Options{
				Size: size,
				Open: func(t testing.TB, place string, limits store.Limits, first uint64) store.TimedStream {
					t.Helper()
					o := opt
					o.Dir = "streams/" + place
					o.Limits = limits
					o.FirstSeq = first
					s, err := Open(o)
					if err != nil {
						t.Fatalf("open: %v", err)
					}
					if d := s.Recovery().Damage; len(d) > 0 {
						t.Fatalf("damage on a healthy disk: %v", d)
					}
					return s
				},
			})
		})
	}
}
