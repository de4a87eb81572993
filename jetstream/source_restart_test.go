package jetstream

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A source with a filter has fewer messages than the origin has sequences. After a restart it resumes where it
// was, and stores nothing twice. [J-93]
func TestPartialSourceOverRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "FROM", "subjects": []string{"a.*"}}))
		must(t, b.createStream(streamConfig{"name": "S", "sources": []any{map[string]any{"name": "FROM", "filter_subject": "a.wanted"}}}))
		fill(t, b, "a.other", "a.other", "a.wanted", "a.other", "a.wanted")
		<-time.After(time.Minute)
		expectStreamState(t, b, "at first", 2, 1)
		for restart := range uint64(3) {
			b.stop()
			b = startBench(t, disk, nil)
			fill(t, b, "a.other", "a.wanted")
			<-time.After(time.Minute)
			expectStreamState(t, b, "after a restart", 3+restart, 1)
		}
	})
}
