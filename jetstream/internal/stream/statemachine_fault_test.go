package stream

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// startWithConsumer returns three identical replicas with consumer EACH. N1 leads.
func startWithConsumer(t *testing.T) *simCluster {
	all := newSimCluster(t, 1)
	t.Cleanup(all.stopAll)
	if err := all.run(0); err != nil {
		t.Fatal(err)
	}
	all.transferAndWait(all.servers[0])
	all.stepUntil("there is a consumer", func() bool { return all.allCaughtUp() && all.servers[0].bench.stream.Consumer("EACH") != nil })
	return all
}

func (all *simCluster) stepUntil(what string, done func() bool) {
	all.t.Helper()
	for n := 0; !done(); n++ {
		if err := all.step(); err != nil || n == 500_000 {
			all.t.Fatalf("waiting until %s: %v%s", what, err, all)
		}
	}
}

// transferTo asks the current leader to transfer leadership to a server.
func (all *simCluster) transferTo(to *member) {
	for _, m := range all.servers {
		if m != to && m.host != nil && m.host.Group(groupName).IsLeader() {
			_ = m.host.Group(groupName).TransferLeadership(to.name) // the caller retries
		}
	}
}

func (all *simCluster) transferAndWait(to *member) {
	all.t.Helper()
	all.stepUntil(to.name+" leads", func() bool {
		all.transferTo(to)
		return to.bench.stream.IsLeader()
	})
	to.bench.turn(action{do: func(b *bench) { b.publish("s.1", "", "", "for all replicas to apply") }})
	all.stepUntil("all replicas are the same", all.allCaughtUp)
}

// A consumer whose file is damaged on one server is offline only while that server leads, and an update
// rewrites the file. [J-68]
func TestConsumerIsOfflineOnlyWhereItIsDamaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startWithConsumer(t)
		good, bad := all.servers[0], all.servers[1]
		file := bad.disk.Bytes("data/consumers/EACH.meta")
		file[len(file)/2] ^= 1
		s := bad.bench.stream
		all.transferAndWait(bad)
		if s.ConsumerOfflineReason("EACH") == "" || len(s.HealthProblems()) != 1 {
			t.Fatalf("the consumer is not offline, and health says %v", s.HealthProblems())
		}
		all.transferAndWait(good)
		if len(s.HealthProblems()) > 0 {
			t.Errorf("as a follower it still says %v", s.HealthProblems())
		}
		good.bench.turn(action{do: func(b *bench) {
			b.call(func() {
				next := *b.stream.Consumer("EACH").Config()
				next.Description = "updated"
				if err := b.stream.UpdateConsumer(b.stream.Consumer("EACH"), &next); err != nil {
					t.Error(err)
				}
			})
		}})
		all.stepUntil("all have the update", all.allCaughtUp)
		all.transferAndWait(bad)
		if s.Consumer("EACH") == nil || s.ConsumerOfflineReason("EACH") != "" || len(s.HealthProblems()) > 0 {
			t.Errorf("the consumer is offline for %q, and health says %v", s.ConsumerOfflineReason("EACH"), s.HealthProblems())
		}
	})
}

// A replica that runs out of file descriptors while it opens a consumer fails, rather than leading without that
// consumer. [J-70]
func TestReplicaDoesNotLeadWithoutAConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startWithConsumer(t)
		short := all.servers[1]
		short.hadDiskError = true
		short.bench.disk.SetHook(func(_ int, op vfs.Op, name string) error {
			if op == vfs.OpOpen && strings.Contains(name, "EACH") {
				return syscall.EMFILE
			}
			return nil
		})
		all.stepUntil("it leads or gives up", func() bool {
			all.transferTo(short)
			return short.broken || short.host == nil || short.bench.stream.IsLeader()
		})
		if short.host != nil && !short.broken {
			t.Errorf("it leads, and the consumer is offline: %s", short.bench.stream.ConsumerOfflineReason("EACH"))
		}
	})
}

// send publishes test message number n to m, which must be the leader, and runs one turn of its stream.
func (m *member) send(n int) {
	all := m.cluster
	for len(all.sent) <= n {
		all.sent = append(all.sent, fmt.Sprint("text ", len(all.sent)))
	}
	m.bench.turn(action{do: func(b *bench) { all.publish(b, n) }})
}

// failingLog fails to commit one turn.
type failingLog struct {
	entryLog
	failed bool
}

func (l *failingLog) Commit(last uint64, changed bool, notes []metadataChange, timing *commitTiming) (uint64, bool, error) {
	if !l.failed {
		l.failed = true
		return last, false, store.ErrFull
	}
	return l.entryLog.Commit(last, changed, notes, timing)
}

// A leader that fails to propose a batch of changes (a turn) acknowledges none of its messages, although the stream
// keeps running until the Raft group learns of the failure. [JC-80]
func TestFailedTurnIsNotAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startWithConsumer(t)
		leader := all.servers[0]
		s := leader.bench.stream
		leader.hadDiskError, s.log = true, &failingLog{entryLog: s.log}
		leader.send(0)
		stuck := s.mustDelayTurn(s.commitBeforeTurn()) // the check that the stream's goroutine would make next
		s.publisher.EndBatch()
		if len(all.stored) > 0 || !stuck {
			t.Errorf("acknowledged are %v, which no other replica has; the stream is stuck: %v", all.stored, stuck)
		}
	})
}

// A follower that fails to apply an entry does not apply the later entries that are already in flight. After it is
// reopened, it has all of the entries. [JC-97]
func TestFollowerSkipsNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startWithConsumer(t)
		follower := all.servers[1]
		follower.hadDiskError = true
		failOnce := vfs.FailNth(vfs.OpWrite, "", 1, false, vfs.ErrNoSpace)
		follower.bench.disk.SetHook(func(n int, op vfs.Op, name string) error {
			if !strings.HasPrefix(name, "data/msgs/") {
				return nil
			}
			return failOnce(n, op, name)
		})
		for n := range 5 {
			all.servers[0].send(n)
		}
		all.stepUntil("it has failed", func() bool { return follower.broken || follower.host == nil })
		all.stepUntil("all have applied everything", all.allCaughtUp)
		if err := all.verify(); err != nil || len(all.stored) != 5 {
			t.Errorf("%d of 5 are acknowledged: %v", len(all.stored), err)
		}
	})
}

// A replica that is killed right after it has installed a snapshot still knows the ids of purged messages when it
// restarts. [J-23]
func TestInstalledIDsSurviveAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := startWithConsumer(t)
		leader, late := all.servers[0], all.servers[1]
		late.stop(false)
		late.disk = vfs.NewMem()
		leader.send(0)
		leader.bench.turn(action{do: func(b *bench) {
			b.call(func() {
				if _, err := b.stream.Purge(store.Purge{}); err != nil {
					t.Error(err)
				}
			})
		}})
		before := all.numSnapshotsInstalled
		all.stepUntil("it has installed a snapshot", func() bool {
			all.assignAllServers()
			return all.numSnapshotsInstalled > before
		})
		late.stop(false)
		if err := late.start(); err != nil {
			t.Fatal(err)
		}
		seq := all.stored["text 0"]
		if id := late.bench.stream.dedupe.FindID(seq); string(id) != "0" {
			t.Errorf("message %d has the id %q, want 0", seq, id)
		}
	})
}
