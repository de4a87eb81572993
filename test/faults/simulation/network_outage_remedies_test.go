package simulation

// This file applies the remedies for streams that have no leader, are offline, or lack disk space or memory. [I-17]

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// noticeTime is enough for servers to miss each other, and to find each other and elect leaders.
const noticeTime = 30 * time.Second

// restart restarts the scene's server and its worker.
func (s *scene) restart() {
	s.stop()
	s.start()
	s.nc, s.subscription = s.connectAs("worker"), nil
}

func (s *scene) expectRefusal() {
	s.t.Helper()
	if _, err := s.node.request(s.subject, nil, time.Second); err == nil {
		s.t.Fatal("the stream stores messages")
	}
}

func killAll(nodes []*node) {
	for _, n := range nodes {
		n.kill()
	}
}

func startAll(nodes []*node) {
	for _, n := range nodes {
		n.start()
	}
}

func cutOff(nodes []*node) {
	for _, n := range nodes {
		for _, other := range n.nodes {
			if other != n {
				n.net.Cut(simnet.PairOf(n.ip, other.ip), simnet.Reset)
			}
		}
	}
}

func reconnect(nodes []*node) {
	for _, p := range nodes[0].net.Cuts() {
		nodes[0].net.Heal(p)
	}
}

// The worker is on the last of three servers, and the stream loses the first ones.
func TestRemediesForLostServersWork(t *testing.T) {
	for name, c := range map[string]struct {
		replicas, numLost int
		remedy            string
		lose, apply       func([]*node)
	}{
		"only server killed":  {1, 1, "Start that server", killAll, startAll},
		"only server cut off": {1, 1, "or reconnect it", cutOff, reconnect},
		"majority killed":     {3, 2, "Start the missing servers", killAll, startAll},
		"majority cut off":    {3, 2, "or reconnect them", cutOff, reconnect},
		"lost for good":       {3, 2, "see midge js rescue", killAll, func(lost []*node) { lost[0].nodes[2].rescueAll() }},
		"more replicas": {1, 1, "With num_replicas 3", killAll, func(lost []*node) {
			startAll(lost)
			time.Sleep(noticeTime)
			for _, replicas := range []int{1, 3} { // the first update removes the placement
				lost[0].callAPI("STREAM.UPDATE.S", object{"name": "S", "subjects": []string{"s.>"}, "num_replicas": replicas})
				time.Sleep(noticeTime)
			}
			killAll(lost)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := newCluster(t).nodes
				s := newScene(nodes[0], nodes[2], nil, nil)
				if c.replicas == 1 {
					s.callAPI("STREAM.DELETE.S", nil)
					s.stream["num_replicas"], s.stream["placement"] = 1, object{"tags": []string{nodes[0].name}}
					s.callAPI("STREAM.CREATE.S", s.stream)
					s.update(nil)
				}
				s.publish(3)
				time.Sleep(time.Second) // a rescue keeps only what has reached the last server
				c.lose(nodes[:c.numLost])
				time.Sleep(noticeTime)
				s.expect(api.CauseNoLeader, c.remedy)
				s.expectRefusal()
				s.expectDrop(drops.StreamNoLeader, "Bring back a majority of the stream's servers, or its only one")
				c.apply(nodes[:c.numLost])
				time.Sleep(noticeTime)
				s.expectFlow()
				if s.numAcked != 4 {
					t.Errorf("%d jobs were handled, want 4", s.numAcked)
				}
			})
		})
	}
}

// The other servers run, but have no space to store their votes, when the leader restarts.
func TestRemedyForElectionWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newCluster(t).nodes
		var isFull atomic.Bool
		for _, n := range nodes[1:] {
			n.diskFault = func(op vfs.Op) error {
				if op == vfs.OpWrite && isFull.Load() {
					return vfs.ErrNoSpace
				}
				return nil
			}
			n.stop()
			n.start()
		}
		time.Sleep(noticeTime)
		s := newScene(nodes[0], nodes[2], nil, nil)
		time.Sleep(time.Second)
		isFull.Store(true)
		nodes[0].kill()
		nodes[0].start()
		time.Sleep(noticeTime)
		s.expect(api.CauseNoLeader, "Wait for the election. If that takes long, see the logs")
		if !s.log.Has("space") {
			t.Error("the log names no fault")
		}
		isFull.Store(false)
		time.Sleep(noticeTime)
		s.expectFlow()
	})
}

// rescueAll sends the requests of midge js rescue to the only server that is left.
func (n *node) rescueAll() {
	n.t.Helper()
	admin := n.asUser("admin")
	var groups map[string]map[string]any
	for _, page := range []string{"/raftz", "/raftz?acc=APP"} {
		n.readPage(page, &groups)
	}
	for account := range groups {
		for group := range groups[account] {
			body := marshal(api.RescueRequest{Account: account, Group: group})
			testutil.Must(admin.request("$SYS.REQ.SERVER."+n.server.ID()+".RESCUE", body, requestTimeout))
		}
	}
}

func TestRemediesForDamagedFilesWork(t *testing.T) {
	for name, part := range map[string]string{"stream": "/S/stream.meta", "consumer": "/S/consumers/"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, nil, nil)
				s.publish(3)
				n.stop()
				backup := make(map[string][]byte)
				for _, file := range n.Disk.Files() {
					if strings.Contains(file, part) && strings.Contains(file, ".meta") {
						backup[file] = bytes.Clone(n.Disk.Bytes(file))
						copy(n.Disk.Bytes(file)[30:], "damage")
					}
				}
				s.restart()
				s.expect(api.CauseNoLeader, "it is offline", "Correct what the log of its server names, and restart that server")
				if !n.log.Has("is offline") {
					t.Error("the log names no fault")
				}
				for file, content := range backup {
					copy(n.Disk.Bytes(file), content)
				}
				s.restart()
				s.expectFlow()
				if s.numAcked != 4 {
					t.Errorf("%d jobs were handled, want 4", s.numAcked)
				}
			})
		})
	}
}

// failWrites restarts the scene's server on a disk whose writes fail with err from then on, until repair is called.
func (s *scene) failWrites(err error) (repair func()) {
	var isBroken atomic.Bool
	s.diskFault = func(op vfs.Op) error {
		if op == vfs.OpWrite && isBroken.Load() {
			return err
		}
		return nil
	}
	s.restart()
	s.publish(1) // the first one after a start creates a file
	isBroken.Store(true)
	return func() { isBroken.Store(false) }
}

// Servers whose journals have failed still have their data. They ask for a restart and not for a rescue, and they start
// no other meta group.
func TestRemedyForFailedJournalWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		nodes := newCluster(t).nodes
		var isBroken atomic.Bool
		killAll(nodes)
		for _, n := range nodes {
			n.diskFault = func(op vfs.Op) error {
				if op == vfs.OpSync && isBroken.Load() {
					return vfs.ErrIO
				}
				return nil
			}
		}
		startAll(nodes)
		time.Sleep(noticeTime)
		s := newScene(nodes[0], nodes[0], nil, nil)
		s.publish(3)
		isBroken.Store(true)
		s.expectRefusal()
		time.Sleep(noticeTime)
		isBroken.Store(false)
		time.Sleep(2 * noticeTime)
		log := nodes[0].log.String() + nodes[1].log.String() + nodes[2].log.String()
		if !strings.Contains(log, "repair the disk, and restart this server") {
			t.Errorf("no server has asked for a restart:\n%s", log)
		}
		if !slices.ContainsFunc(nodes, func(n *node) bool {
			return strings.Contains(n.getPage("/healthz").Body.String(), "repair the disk")
		}) {
			t.Error("no health check names the disk")
		}
		for _, wrong := range []string{"has lost its disk", "bootstrap the meta group", "when all servers are up"} {
			if strings.Contains(log, wrong) {
				t.Errorf("the log has %q:\n%s", wrong, log)
			}
		}
		killAll(nodes)
		startAll(nodes)
		time.Sleep(noticeTime)
		s.publish(1)
	})
}

// explain and find give the same remedy for what the server lacks, and it is not that for a limit.
func TestRemediesForDiskAndMemoryWork(t *testing.T) {
	for name, c := range map[string]struct {
		remedy  string
		deprive func(*scene) (apply func())
	}{
		"full disk": {"or a lack of disk space", func(s *scene) func() { return s.failWrites(vfs.ErrNoSpace) }},
		"failed disk": {"Repair the disk of the stream's server, and restart that server", func(s *scene) func() {
			repair := s.failWrites(vfs.ErrIO)
			return func() {
				s.expectDrop(drops.StreamUnconfirmed, "Send it again with the same Nats-Msg-Id")
				repair()
				s.expectRefusal()
				s.restart()
			}
		}},
		"no file descriptors": {"or file descriptors, correct that instead", func(s *scene) func() { return s.failWrites(syscall.EMFILE) }},
		"container's memory": {"Raise the memory limit of the container", func(s *scene) func() {
			lift := func() {
				memlimit.GuardHeap(memlimit.None)
				memlimit.SizeBuffers(memlimit.None)
			}
			s.t.Cleanup(lift)
			memlimit.SizeBuffers(1 << 30)
			memlimit.GuardHeap(1 << 10)
			return lift
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				n := newSystem(t, singleServer).nodes[0]
				s := newScene(n, n, nil, nil)
				s.publish(3)
				apply := c.deprive(s)
				for range 2 { // the first failure tells the server what it lacks
					s.expectRefusal()
					time.Sleep(2 * time.Second)
				}
				if note := s.expectNote(api.NoteRefused, c.remedy); !note.Problem {
					t.Errorf("want a problem: %+v", note)
				}
				s.expectDrop(drops.StreamLimits, c.remedy)
				apply()
				s.expectFlow()
			})
		})
	}
}
