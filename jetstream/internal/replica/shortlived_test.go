package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// changeShortLived creates one short-lived consumer on the leader N0, and deletes others.
func (x *trio) changeShortLived(create string, remove ...string) {
	x.t.Helper()
	s, cfg := x.brokers[0].stream, &api.ConsumerConfig{Name: create, AckPolicy: api.AckNone, InactiveThreshold: time.Minute}
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: s.Config()}, false); err != nil {
		x.t.Fatal(err)
	}
	var err error
	failed := s.Call(func() {
		_, err = s.AddConsumer(create, cfg)
		for _, name := range remove {
			err = errors.Join(err, s.DeleteConsumer(s.Consumer(name)))
		}
	})
	if failed != nil || err != nil {
		x.t.Fatal(failed, err)
	}
	<-time.After(time.Second) // the followers learn of the commit
}

// A replica writes the files of short-lived consumers only when it is saved. Killing all servers must still neither
// lose such a consumer nor bring back a deleted one.
func TestShortLivedConsumersSurviveAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
		<-time.After(10 * time.Second) // all replicas have joined
		x.changeShortLived("saved")
		x.changeShortLived("deleted")
		for _, rep := range x.replicas {
			if err := rep.Save(); err != nil {
				t.Fatal(err)
			}
		}
		x.changeShortLived("brief")
		x.changeShortLived("unsaved", "deleted", "brief")
		var killed [3]*vfs.Mem
		for i, disk := range x.disks {
			killed[i] = disk.Clone()
			if strings.Contains(strings.Join(disk.Files(), " "), "unsaved") {
				t.Errorf("N%d has written the consumer's file before a save", i)
			}
		}
		for i := range x.nodes {
			x.stop(i)
			x.registries[i].Remove(x.replicas[i])
		}
		x.disks = killed
		for i := range x.nodes {
			x.restart(i)
		}
		<-time.After(10 * time.Second) // a leader is elected
		for i, b := range x.brokers {
			var names []string
			err := b.stream.EachStoredConsumer(func(n layout.ConsumerRecord) { names = append(names, n.Name) })
			if want := []string{"saved", "unsaved"}; err != nil || !slices.Equal(names, want) {
				t.Errorf("N%d has the consumers %v (%v), want %v", i, names, err, want)
			}
			x.stop(i)
		}
	})
}
