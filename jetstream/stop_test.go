package jetstream

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// An account may be deleted, or lose JetStream in a reload, while the server stops.
func TestDisableDuringStop(t *testing.T) {
	disk := vfs.NewMem()
	for _, concurrent := range []bool{false, true} {
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			b.engine.Stop()
		}()
		if !concurrent {
			<-stopped
		}
		b.engine.DisableAccount(b.account.Name())
		<-stopped
		if log := b.logged.String(); strings.Contains(log, "JetStream close") {
			t.Errorf("the log says\n%s", log)
		}
	}
}
