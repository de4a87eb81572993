package jetstream

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A server that was stopped cleanly starts again without reading messages, however many there are: ids,
// consumers and totals are known without them. [J-74]
func TestCleanRestart(t *testing.T) {
	var reads [2]int64
	for i, messages := range []int{100, 5000} {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.*"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		waiting := make([]*inbox, messages)
		for k := range waiting {
			waiting[k] = b.request(fmt.Sprint("a.", k%50), headerBlock("Nats-Msg-Id", fmt.Sprint(k)), []byte("text"))
		}
		for _, in := range waiting {
			_, err := in.ack()
			must(t, err)
		}
		b.stop()
		var n atomic.Int64
		b = startBench(t, &vfs.Faults{FS: disk, Hook: func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpRead && strings.Contains(name, ".seg") {
				n.Add(1)
			}
			return nil
		}}, nil)
		reads[i] = n.Load()
		if a, err := b.put("a.1", "text", "Nats-Msg-Id", fmt.Sprint(messages-1)); err != nil || !a.Duplicate || a.Seq != uint64(messages) {
			t.Errorf("%d messages: the last one again: %+v, %v", messages, a, err)
		}
		if info, err := b.consumerInfo("S", "C"); err != nil || info.NumPending != uint64(messages) {
			t.Errorf("%d messages: %+v, %v", messages, info, err)
		}
		b.stop()
	}
	if reads[1] > reads[0] || reads[0] > 4 {
		t.Errorf("a restart took %d reads of a segment with 100 messages, %d with 5000", reads[0], reads[1])
	}
}

// A stream whose configuration is missing is offline, and all its messages stay where they are. [J-68]
func TestMissingStreamMeta(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	_, err := b.put("a", "text")
	must(t, err)
	b.stop()
	before := 0
	for _, name := range disk.Files() {
		if strings.Contains(name, "/S/stream.meta") {
			must(t, disk.Remove(name))
		} else {
			before++
		}
	}
	b = startBench(t, disk, nil)
	if err := b.requestAPI("STREAM.INFO.S", nil, nil); apiErrorCode(err) != 10194 {
		t.Errorf("info: %v", err)
	}
	if problems := b.engine.Health("", "", ""); len(problems) != 1 {
		t.Errorf("health says %v", problems)
	}
	b.stop()
	if after := len(disk.Files()); after != before {
		t.Errorf("%d files were there, now %d: %v", before, after, disk.Files())
	}
}
