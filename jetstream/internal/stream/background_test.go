package stream

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// commitWhileCreateBlocks calls start, which must make the stream create a file whose name contains part. It checks
// that a publish is committed while that call is blocked. The test hangs if the stream makes the call itself.
func commitWhileCreateBlocks(t *testing.T, b *bench, part string, start func()) {
	t.Helper()
	reached, released := make(chan struct{}), make(chan struct{})
	defer close(released)
	var isTaken atomic.Bool
	b.disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpCreate && strings.Contains(name, part) && !isTaken.Swap(true) {
			close(reached)
			<-released
		}
		return nil
	})
	start()
	<-reached
	before := b.stream.lastCommittedSeq
	publishOne("s.1", "", "meanwhile")(t, b)
	if got := b.stream.lastCommittedSeq; got != before+1 {
		t.Errorf("the last committed sequence is %d, want %d", got, before+1)
	}
}

func TestPublishesGoOnWhileMsgIDsAreSaved(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	publishOne("s.1", "NATS/1.0\r\nNats-Msg-Id: first\r\n\r\n", "x")(t, b)
	commitWhileCreateBlocks(t, b, layout.DedupeFile, func() { b.callAndFinish(b.stream.saveMsgIDsAfterCommit) })
	b.stream.awaitSavedMsgIDs()
	b.stream.dedupe.Clear()
	upTo, _, err := b.stream.loadMsgIDs(b.stream.clock.Now())
	if seq, _ := b.stream.ingester.findDuplicate([]byte("first")); upTo != 1 || seq != 1 || err != nil {
		t.Errorf("the saved ids reach to %d, and have the first message at %d: %v", upTo, seq, err)
	}
}

func TestPublishesGoOnWhileIndexIsWritten(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	commitWhileCreateBlocks(t, b, format.IndexSuffix, func() {
		for range 34 { // more than a segment can grow to, because a busy machine may postpone the next one
			publishOne("s.1", "", strings.Repeat("x", 512<<10))(t, b)
		}
	})
}
