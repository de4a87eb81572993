package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A server has nothing outside the directory "jetstream". [J-79]
func TestAllStateIsOnTheVolume(t *testing.T) {
	for clusterSize := range 2 {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			writeFile(t, disk, "data/reserve", "\x00\x00") // of an earlier version
			b := startBench(t, disk, func(o *Options) { o.ClusterSize, o.ReserveBytes = clusterSize, 1<<10 })
			time.Sleep(leaderTimeout)
			must(t, b.createStream(streamConfig{"name": "S"}))
			b.stop()
			_, err := b.engine.MoveState()
			must(t, err)
			var outside []string
			for _, name := range disk.Files() {
				if !strings.HasPrefix(name, "data/jetstream/") {
					outside = append(outside, name)
				}
			}
			if len(outside) > 0 {
				t.Errorf("outside the volume are %q", outside)
			}
		})
	}
}
