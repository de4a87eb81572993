package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A server has nothing outside the directory "jetstream" but the guard against earlier versions. [J-79]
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
			if got, want := strings.Join(outside, " "), strings.Repeat("data/cluster/journal/"+format.GuardName, clusterSize); got != want {
				t.Errorf("outside the volume are %q, want %q", got, want)
			}
		})
	}
}
