package jetstream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A publisher that waits for each acknowledgement usually has it as soon as Publisher.EndBatch returns, because the
// message is stored without waking the stream's goroutine. This does not apply if the stream must wait for the disk.
func TestFewMessagesAreStoredAtOnce(t *testing.T) {
	b := startBench(t, vfs.NewMem(), func(o *Options) { o.SyncAlways = false })
	for _, storage := range []string{"memory", "file"} {
		must(t, b.createStream(streamConfig{"name": storage, "subjects": []string{storage}, "storage": storage}))
		atOnce := 0
		const tries = 1000 // the stream's goroutine may be about to park
		for range tries {
			in := b.request(storage, "", nil)
			if _, ok := in.poll(); ok {
				atOnce++
			} else if _, err := in.next(); err != nil {
				t.Fatal(err)
			}
			in.close()
		}
		if atOnce < tries/10 {
			t.Errorf("%s: %d of %d acknowledgements came at once", storage, atOnce, tries)
		}
	}
}
