package jetstream_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/test/harness"
)

// oldCluster is a cluster of three servers that began with an early release, and has a stream S with a consumer C.
type oldCluster struct {
	*jsCluster
	numStored int // messages in S; each has its sequence as its body and id
}

// newUnstartedCluster returns a cluster whose three servers the caller must attach.
func newUnstartedCluster(t *testing.T) *oldCluster {
	return &oldCluster{jsCluster: &jsCluster{
		t: t, servers: make([]harness.Server, 3), dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()},
		clients: make([]jetstream.JetStream, 3), conns: make([]*nats.Conn, 3),
	}}
}

func startOldCluster(t *testing.T, release string) *oldCluster {
	t.Helper()
	s := newUnstartedCluster(t)
	config := jetstream.StreamConfig{Name: "S", Replicas: 1}
	for i := range s.servers {
		s.startRelease(i, release)
	}
	if release != harness.FirstRelease {
		config.Replicas = 3
		s.awaitAllHealthy()
	}
	retry(t, "S is created", func(ctx context.Context) error { return errOf(s.clients[0].CreateStream(ctx, config)) })
	if config.Replicas == 3 {
		s.leaderOf("S", 3)
	}
	s.publish(0, 5)
	retry(t, "C is created", func(ctx context.Context) error {
		return errOf(s.clients[0].CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "C"}))
	})
	s.takeNext("S", "C", 1)
	return s
}

func (s *oldCluster) startRelease(i int, release string) {
	s.t.Helper()
	s.servers[i] = nil
	config := s.config(i)
	if release == harness.FirstRelease {
		config = strings.Replace(config, "cluster_size: 3,", "", 1)
	}
	s.attach(i, harness.StartMidgeRelease(s.t, release, config))
}

func (s *oldCluster) stopAll() {
	s.t.Helper()
	for i := range s.servers {
		s.stop(i)
	}
	clear(s.servers)
}

func (s *oldCluster) awaitAllHealthy() {
	s.t.Helper()
	for i := range s.servers {
		s.awaitHealth(i, "", http.StatusOK, "ok")
	}
}

// publish stores n more messages through a server.
func (s *oldCluster) publish(server, n int) {
	s.t.Helper()
	for range n {
		s.numStored++
		text := fmt.Sprint(s.numStored)
		retry(s.t, "message "+text+" is stored", func(ctx context.Context) error {
			return errOf(s.clients[server].Publish(ctx, "S", []byte(text), jetstream.WithMsgID(text)))
		})
	}
}

// expectRefusal checks that a server logs the way to upgrade an old one, and still exchanges messages with it.
func (s *oldCluster) expectRefusal(server, old int, advice string) {
	s.t.Helper()
	const refusal = `server "N%d" runs a version of midge that is too old for this server's meta group, and counts as offline: %s`
	s.awaitLog(server, fmt.Sprintf(refusal, old+1, advice))
	harness.AwaitDelivery(s.t, s.conns[server], s.conns[old], "to.old")
	harness.AwaitDelivery(s.t, s.conns[old], s.conns[server], "from.old")
}

// expectWhole checks that all servers are healthy, that S has each message once, and that C has kept its position.
func (s *oldCluster) expectWhole(replicas int) {
	s.t.Helper()
	s.awaitAllHealthy()
	s.publish(0, 1)
	for server := range replicas {
		if replicas > 1 {
			s.leaderOf("S", replicas)
			s.moveLeaderTo("S", server)
		}
		s.expectMessages("S", uint64(s.numStored))
		for seq := range uint64(s.numStored) {
			retry(s.t, "a message is read", func(ctx context.Context) error {
				stream, err := s.clients[server].Stream(ctx, "S")
				if err != nil {
					return err
				}
				m, err := stream.GetMsg(ctx, seq+1)
				if err == nil && string(m.Data) != fmt.Sprint(seq+1) {
					s.t.Fatalf("message %d is %q", seq+1, m.Data)
				}
				return err
			})
		}
	}
	s.takeNext("S", "C", 2)
}

// A cluster of any release is upgraded by stopping all of its servers. [JC-115]
func TestUpgradeWithAFullStop(t *testing.T) {
	t.Parallel()
	for release, replicas := range map[string]int{
		harness.FirstRelease: 1, harness.ReleaseBeforeMQTT: 3, harness.ReleaseBeforeProxies: 3, harness.ReleaseBeforeHandover: 3,
		harness.LastRelease: 3,
	} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s := startOldCluster(t, release)
			s.stopAll()
			for i := range s.servers {
				s.start(i)
			}
			s.expectWhole(replicas)
			mustMove := release != harness.FirstRelease && release != harness.LastRelease
			for i, dir := range s.dirs {
				left := must[[]string](t)(filepath.Glob(filepath.Join(dir, "cluster", "*", "*")))
				if log := s.servers[i].Log(); len(left) != 1 || strings.Contains(log, "has moved") != mustMove {
					t.Errorf("N%d has %q outside its volume, want only the guard:\n%s", i+1, left, log)
				}
			}
		})
	}
}

// An upgraded server among two that are too old is not healthy, and the two go on without it. They can then be upgraded
// through the last release. [JC-115]
func TestUpgradedServerAmongOldOnes(t *testing.T) {
	t.Parallel()
	s := startOldCluster(t, harness.ReleaseBeforeHandover)
	s.stop(2)
	s.start(2)
	s.expectRefusal(2, 0, "upgrade through release 0.5.0, or stop all servers")
	s.expectRefusal(2, 1, "upgrade through release 0.5.0, or stop all servers")
	for server := range s.servers {
		s.publish(server, 2)
	}
	if code, body := harness.Get(t, s.servers[2], "/healthz"); code == http.StatusOK {
		t.Errorf("the upgraded server is healthy: %s", body)
	}
	for i := range 2 {
		s.stop(i)
		s.startRelease(i, harness.LastRelease)
		s.awaitHealth(i, "", http.StatusOK, "ok")
		s.publish(2, 2)
	}
	s.expectWhole(3)
}

// A member that was offline during the upgrade returns with its old version. It is refused, and catches up once it is
// upgraded too. [JC-115]
func TestOldMemberReturnsAfterTheUpgrade(t *testing.T) {
	t.Parallel()
	s := startOldCluster(t, harness.ReleaseBeforeProxies)
	s.stopAll()
	s.start(0)
	s.start(1)
	s.publish(0, 2)
	s.startRelease(2, harness.ReleaseBeforeProxies)
	s.expectRefusal(0, 2, "stop all servers")
	s.expectRefusal(1, 2, "stop all servers")
	for server := range s.servers {
		s.publish(server, 2)
	}
	for i := range 3 {
		config := jetstream.StreamConfig{Name: fmt.Sprint("NEW", i), Replicas: 2}
		retry(t, "a stream is created", func(ctx context.Context) error { return errOf(s.clients[0].CreateStream(ctx, config)) })
	}
	// The messages from before the refusal may have reached it before it announced its version.
	if jsz := s.readJsz(2); jsz.Streams > 1 || jsz.Messages > 7 {
		t.Errorf("the refused server has %d streams with %d messages", jsz.Streams, jsz.Messages)
	}
	s.stop(2)
	s.start(2)
	s.expectWhole(3)
}

// New servers beside a cluster that is too old do not form a second meta group, although they are enough for one.
// [JC-115]
func TestNewServersBesideAnOldCluster(t *testing.T) {
	t.Parallel()
	s := startOldCluster(t, harness.ReleaseBeforeHandover)
	var added []harness.Server
	for i := range 2 {
		s.dirs = append(s.dirs, t.TempDir())
		config := strings.Replace(s.config(3+i), fmt.Sprint("cluster_size: ", 4+i), "cluster_size: 3", 1)
		added = append(added, harness.StartEmbedded(t, config))
	}
	for _, srv := range added {
		harness.WaitUpTo(t, time.Minute, "the server says why it waits", func() bool {
			return strings.Contains(srv.Log(), "cannot join the meta group, whose servers")
		})
		if strings.Contains(srv.Log(), "is the meta leader") {
			t.Error("there is a second meta group")
		}
	}
	s.publish(0, 2)
}
