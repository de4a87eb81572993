package simulation

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"testing"
	"time"
)

// damageMetadata overwrites the metadata of S, so that the server cannot open its replica.
func (n *node) damageMetadata() {
	n.t.Helper()
	for _, name := range []string{"stream.meta", "stream.meta.old"} {
		f, err := n.Disk.Open(path.Join(n.dir, "jetstream/APP/S", name))
		if err == nil {
			_, err = f.WriteAt([]byte("damage"), 30)
			err = errors.Join(err, f.Close())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.t.Fatal(err)
		}
	}
}

func (n *node) restartWithOfflineReplica() {
	n.t.Helper()
	n.stop()
	n.damageMetadata()
	n.start()
	time.Sleep(5 * time.Second)
	if !n.log.Has("is offline") {
		n.t.Fatal("the replica is not offline")
	}
}

// A new leader never hears from an offline replica, although its server is reachable. It must not wait for it to
// confirm the last change of members, nor keep it as one of two. [JC-33]
func TestScaleDownPassesOverAnOfflineReplica(t *testing.T) {
	for _, replicas := range []int{1, 2} {
		t.Run(fmt.Sprint("R", replicas), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				first := c.nodes[0]
				second := c.nodes[1]
				broken := c.nodes[2]
				first.createStream("S", object{})
				first.publish("S", 5, 10)
				broken.restartWithOfflineReplica()
				second.takeLead("S")
				second.callAPI("STREAM.UPDATE.S", object{"name": "S", "num_replicas": replicas})
				c.await("the end of the scale-down", 10*time.Second, func() bool {
					r, err := second.request("$JS.API.STREAM.INFO.S", nil, time.Second)
					return err == nil && len(r.Cluster.Replicas) == replicas-1
				})
				time.Sleep(time.Second) // for a single replica to leave its group
				second.publish("S", 1, 10)
				if got := second.callAPI("STREAM.INFO.S", nil).State.Messages; got != 6 {
					t.Errorf("the stream has %d messages, want 6", got)
				}
			})
		})
	}
}

// The leader of an idle stream knows that the replica has acknowledged all entries, but that was before it went
// offline.
func TestOfflineReplicaIsNotCurrent(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, broken := c.nodes[0], c.nodes[2]
		leader.createStream("S", object{})
		leader.publish("S", 5, 10)
		time.Sleep(2 * time.Minute) // after which nothing more is appended
		broken.restartWithOfflineReplica()
		for _, r := range leader.callAPI("STREAM.INFO.S", nil).Cluster.Replicas {
			if r.Current == (r.Name == broken.name) {
				t.Errorf("%s has current: %v", r.Name, r.Current)
			}
		}
	})
}
