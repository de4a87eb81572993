package jetstream

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// startMetaLeader starts a cluster of one server, in a synctest bubble.
func startMetaLeader(t *testing.T, disk vfs.FS) *bench {
	b := startBench(t, disk, func(o *Options) { o.ClusterSize, o.ServerName = 1, "N1" })
	time.Sleep(leaderTimeout)
	synctest.Wait() // the periodic maintenance is due at the same instant
	return b
}

// A server that is rejoining the meta group has no assignments yet, so it refuses requests to scale or move a stream.
func TestScalingNeedsTheAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startMetaLeader(t, vfs.NewMem())
		must(t, b.createStream(streamConfig{"name": "S"}))
		time.Sleep(2 * maintenanceInterval) // or the server would assign the stream again while the proxy retries
		synctest.Wait()
		b.engine.cluster.Load().assignments.Clear()
		for _, update := range []streamConfig{
			{"name": "S", "num_replicas": 3},
			{"name": "S", "placement": map[string]any{"cluster": "other"}},
		} {
			if err := b.requestAPI("STREAM.UPDATE.S", update, nil); !errors.Is(err, api.ErrClusterNotAvail) {
				t.Errorf("the update to %v gets %v", update, err)
			}
		}
		peer := map[string]string{"peer": b.engine.opts.ServerName}
		if err := b.requestAPI("STREAM.PEER.REMOVE.S", peer, nil); !errors.Is(err, api.ErrClusterNotAvail) {
			t.Errorf("the removal of its replica gets %v", err)
		}
	})
}

// A crash during the deletion of a stream may leave an empty directory, which the next start removes. Other empty
// directories stay. [J-73]
func TestEmptyDirectoryOfDeletedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dir = "data/jetstream/APP/"
		disk := vfs.NewMem()
		b := startMetaLeader(t, disk)
		must(t, b.createStream(streamConfig{"name": "S"}))
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		b.stop()
		must(t, disk.MkdirAll(dir+"S"))
		must(t, disk.MkdirAll(dir+"OTHER"))

		startMetaLeader(t, disk)
		if names, err := disk.List(dir); len(names) != 1 || names[0] != "OTHER" {
			t.Errorf("the account's directory has %q (%v)", names, err)
		}
	})
}

// If a crash interrupts the deletion of a stream, purging its account removes the leftover directory, even though the
// account is never loaded again. [J-73] [JC-63]
func TestHalfDeletedStreamOfAPurgedAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dir = "data/jetstream/GONE/"
		disk := vfs.NewMem()
		b := startMetaLeader(t, disk)
		must(t, disk.MkdirAll(dir+"S"))
		must(t, disk.MkdirAll(dir+"OTHER"))
		must(t, metafile.Write(disk, dir+"S", layout.DeletedFile, []byte("{}")))
		if _, err := b.engine.unassignAllStreams("GONE"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if names, err := disk.List(dir); len(names) != 1 || names[0] != "OTHER" {
			t.Errorf("the account's directory has %q (%v)", names, err)
		}
	})
}

// subscriptionCounter counts the subscriptions that have been made to one subject.
type subscriptionCounter struct {
	subject string
	count   atomic.Int32
}

func (c *subscriptionCounter) SubscriptionChanged(s *core.Subscription, delta int32) {
	if delta > 0 && s.Subject() == c.subject {
		c.count.Add(1)
	}
}

// An assignment may arrive while a server examines a stream that it has found on its disk. If the stream has since been
// replicated from another server, the directory has an earlier state, which must not be served even for a moment.
func TestAssignmentArrivesWhileStoredStreamIsExamined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, served := &vfs.Faults{FS: vfs.NewMem()}, &subscriptionCounter{subject: "a"}
		b, err := newBench(disk, func(o *Options) { o.ClusterSize, o.ServerName = 1, "N1" }, served)
		must(t, err)
		defer b.stop()
		time.Sleep(leaderTimeout)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		_, err = b.put("a", "old")
		must(t, err)
		b.engine.DisableAccount("APP")
		synctest.Wait()

		assignments := &b.engine.cluster.Load().assignments
		replicated := *assignments.Get("APP", "S").Record
		replicated.Group = "G"
		replicated.Members = []string{"N1", "N2"}
		replicated.BootstrapServer = "N2"
		assignments.Clear()
		var hasArrived atomic.Bool
		disk.SetHook(func(_ int, op vfs.Op, name string) error {
			// The server looks for this file because it has found no assignment.
			if op == vfs.OpOpen && strings.Contains(name, "/S/"+layout.RestoringFile) && !hasArrived.Swap(true) {
				assignments.Apply(meta.Key{Account: "APP", Stream: "S"}, &replicated)
			}
			return nil
		})
		before := served.count.Load()
		must(t, b.engine.EnableAccount(b.account, api.Unlimited, nil))
		synctest.Wait()
		if !hasArrived.Load() || before == 0 {
			t.Fatalf("the assignment has arrived: %t; the stream had subscribed %d times", hasArrived.Load(), before)
		}
		if served.count.Load() != before {
			t.Error("the earlier state of the stream has been served")
		}
	})
}
