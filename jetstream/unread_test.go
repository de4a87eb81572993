package jetstream

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// The process has run out of file descriptors when messages are to be delivered, for the
// first time or again. The pull waits, nothing is given up, and the consumer goes on by
// itself when there are some again. [J-45]
func TestConsumerGoesOnWhenItCanRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		fill(t, b, "a", "a")
		got, err := b.fetch("S", "C", 1)
		must(t, err)
		b.stop()

		faults := &vfs.Faults{FS: disk}
		b = startBench(t, faults, nil)
		faults.SetHook(func(_ int, op vfs.Op, name string) error {
			if (op == vfs.OpOpen || op == vfs.OpRead) && strings.HasSuffix(name, ".seg") {
				return syscall.EMFILE
			}
			return nil
		})
		b.send(got[0].reply, "", "", []byte("-NAK"))
		in := b.ask("$JS.API.CONSUMER.MSG.NEXT.S.C", "", []byte(`{"batch":2,"expires":60000000000}`))
		<-time.After(5500 * time.Millisecond) // between two attempts: during one, only the second message could be read
		if m, ok := in.poll(); ok {
			t.Errorf("it could not be read, and there is %+v", m)
		}
		faults.SetHook(nil)
		for _, want := range []uint64{1, 2} {
			if m, err := in.next(); err != nil || m.reply == "" || m.seq() != want {
				t.Errorf("%+v, %v; want message %d", m, err, want)
			}
		}
	})
}
