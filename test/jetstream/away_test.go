package jetstream_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// awaitLog waits until a server has logged a text.
func (s *jsCluster) awaitLog(server int, text string) {
	s.t.Helper()
	s.await("the log has "+text, func() error {
		if !strings.Contains(s.servers[server].Log(), text) {
			return errors.New("it has not")
		}
		return nil
	})
}

// A stream with three replicas is restored while one server of three is away. It keeps its configuration, and
// that server gets its replica when it returns. [J-120]
func TestRestoreWhileOneIsAway(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		about, chunks := backup(t, s.conns[s.fill(s.clients[0], "S", 3)], "S")
		check(t, s.clients[0].DeleteStream(t.Context(), "S"))
		s.stop(2)
		s.expectCode(s.conns[0], "STREAM.INFO.S", "", 10059) // once there is a meta leader
		restore(t, s.conns[0], "S", about, chunks)
		s.awaitOfflineVoter(s.conns[0], "S", "N3")
		if info := must[*jetstream.StreamInfo](t)(s.describe(s.clients[0], "S")); info.Config.Replicas != 3 {
			t.Fatalf("it is restored with %d replicas", info.Config.Replicas)
		}
		s.start(2)
		s.awaitPeers("S", 3)
		harness.WaitUntil(t, "the third replica has all messages", func() bool { return s.readJsz(2).Messages == fillCount })
	})
}

// Two of three servers are lost. The log of the third explains how to recover the meta group and each stream.
func TestLogExplainsRecoveryAfterQuorumLoss(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "THREE", 3)
		left := s.fill(s.clients[0], "TWO", 2)
		other := s.awaitPeers("TWO", 2)[1]
		s.stop((left + 1) % 3)
		s.stop((left + 2) % 3)
		s.awaitLog(left, fmt.Sprintf("'A > TWO' has no leader, and these of its servers are offline or have lost their disks: [%q]: "+
			"bring its servers back with their disks, or continue without them (midge js rescue TWO --account A)\n", other))
		s.awaitLog(left, "or continue without them (midge js rescue THREE --account A)\n") // a delete needs a meta leader
		s.awaitLog(left, "start them with their disks or, if those are lost for good, run midge js rescue")
	})
}

// Two of three servers return with empty disks. The third names them, and they say why they wait.
func TestLogNamesServersWithEmptyDisks(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "S", 3)
		s.stop(1)
		s.stop(2)
		clear(s.servers[1:])
		for i := 1; i < 3; i++ {
			s.dirs[i] = t.TempDir()
			s.start(i)
		}
		const lost = `servers are offline or have lost their disks: ["N2" "N3"]`
		s.awaitLog(0, "'A > S' has no leader, and these of its "+lost)
		s.awaitLog(0, "the meta group has no leader: 2 of its 3 "+lost)
		s.awaitLog(1, `cannot join the meta group of ["N1"], which has no leader`)
	})
}

// The first of a stream's two servers returns with an empty disk. It does not describe the stream as empty, and the
// advice in the other one's log works. [JC-21]
func TestEmptiedServerDoesNotReportStreamAsEmpty(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "S", 2)
		peers := slices.Sorted(slices.Values(s.awaitPeers("S", 2)))
		emptied, left := indexOf(peers[0]), indexOf(peers[1])
		s.stop(emptied)
		s.dirs[emptied] = t.TempDir()
		s.start(emptied)
		s.awaitLog(emptied, "'A > S' has no leader, and this server has no replica of it yet")
		s.awaitLog(left, "or continue with one replica, which loses nothing (nats stream edit S --replicas 1)")
		s.expectMessages("S", fillCount)
		s.expectCode(s.conns[left], "STREAM.UPDATE.S", `{"name":"S","subjects":["S"],"num_replicas":1}`, 0)
		s.awaitFilled(s.clients[left], "S")
	})
}

// A server that refuses a request on behalf of a missing leader may merely be partitioned from it. It therefore delays
// its refusal, so that the leader's response can arrive first. It does so even if the stream has had no leader for
// longer than an election takes. [JC-21]
func TestRefusalsLeaveTimeForTheLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		gone := s.fill(s.clients[0], "TWO", 2)
		one := "ONE"
		for s.fill(s.clients[0], one, 1) != gone {
			one += "X"
		}
		s.stop(gone)
		nc := s.conns[(gone+1)%3]
		// The survivor has taken over, and fails its pending requests at the moment when it misses its majority.
		s.await("the survivor steps down", func() error {
			_, err := nc.Request("$JS.API.STREAM.PURGE.TWO", nil, clientTimeout)
			return err
		})
		for _, stream := range []string{"TWO", "TWO", "TWO", one} { // the first waits for an election
			s.await("the purge is refused", func() error {
				began := time.Now()
				m, err := nc.Request("$JS.API.STREAM.PURGE."+stream, nil, clientTimeout)
				if err == nil && (!strings.Contains(string(m.Data), `"code":50`) || time.Since(began) < 500*time.Millisecond) {
					t.Fatalf("%s: the response after %v is %s", stream, time.Since(began), m.Data)
				}
				return err
			})
		}
	})
}

// Once an account has lost JetStream, its publishers do not wait for a leader. [JC-140]
func TestAccountWithoutJetStreamAwaitsNoLeader(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		s.fill(s.clients[0], "S", 3)
		for i, srv := range s.servers {
			srv.Reload(t, strings.Replace(s.config(i), "jetstream { max_file: 2MB, max_mem: 1MB },", "", 1))
		}
		for i, nc := range s.conns {
			for j, other := range s.conns { // the leader's unsubscription arrives before these
				harness.AwaitDelivery(t, nc, other, fmt.Sprintf("probe.%d.%d", i, j))
			}
			if _, err := nc.Request("S", nil, time.Second); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("a publish gets %v, want no responders", err)
			}
		}
	})
}

// The log says why a restore has failed whose client has stopped sending.
func TestAbandonedRestoreIsLogged(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 3, 0)
		_, err := s.conns[0].Request("$JS.API.STREAM.RESTORE.S", []byte(`{"config":{"name":"S","storage":"file"}}`), time.Minute)
		check(t, err)
		harness.WaitUntil(t, "a server logs the failure", func() bool {
			return slices.ContainsFunc(s.servers, func(srv harness.Server) bool {
				return strings.Contains(srv.Log(), "'A > S' is not restored, after 0 bytes")
			})
		})
	})
}
