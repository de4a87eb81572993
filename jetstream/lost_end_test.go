package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A stream that has lost all the files with its messages assigns no sequence again. [J-67]
func TestLostMsgsDirSkipsSequences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S"}))
		var last pubAck
		for range 3 {
			var err error
			last, err = b.put("S", "x")
			must(t, err)
			time.Sleep(2 * maintenanceTick) // the message ids are saved after the first
		}
		disk = disk.Kill()
		for _, name := range disk.Files() {
			if strings.Contains(name, "/S/msgs/") {
				must(t, disk.Remove(name))
			}
		}
		b = startBench(t, disk, nil)
		if ack, err := b.put("S", "x"); err != nil || ack.Seq <= last.Seq {
			t.Errorf("%+v, %v\n%s", ack, err, b.logged)
		}
	})
}
