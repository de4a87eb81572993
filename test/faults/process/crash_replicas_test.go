package process_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// trio is a cluster with a stream that has a replica on each of its three servers.
type trio struct {
	*harness.JetStreamCluster

	t             *testing.T
	mqttAddrs     [3]string
	js            jetstream.JetStream    // of a client that reconnects to any server
	pinnedClients [3]jetstream.JetStream // of clients that stay with their server
	streams       []string               // names of the streams made by create

	acks  []uint64 // sequences of the messages, by number; owned by the publisher until it has ended
	acked atomic.Int64
}

const adminAccount = `accounts { $SYS { users: [{user: admin, password: secret}] } }`

// startTrio starts the servers. Acknowledgements wait for the disk, unless a sync_interval is given.
func startTrio(t *testing.T, syncInterval string, mqttSettings ...string) *trio {
	t.Helper()
	x := &trio{t: t}
	var clients [3]string
	for i := range clients {
		clients[i], x.mqttAddrs[i] = harness.FreeAddr(t), harness.FreeAddr(t)
	}
	x.JetStreamCluster = harness.StartJetStreamCluster(t, harness.JetStreamOptions{
		Names: []string{"N1", "N2", "N3"}, Starter: harness.StartBinary, HasProxies: true,
		JetStream: fmt.Sprintf("sync_interval: %q", syncInterval), Config: adminAccount,
		ConfigOf: func(i int) string {
			return fmt.Sprintf("listen: %q\nmqtt { listen: %q, ack_wait: 2s, js_api_timeout: 2s\n%s }",
				clients[i], x.mqttAddrs[i], strings.Join(mqttSettings, "\n"))
		},
	})
	x.js = x.connect(clients[:]...)
	for i, addr := range clients {
		x.pinnedClients[i] = x.connect(addr)
	}
	return x
}

func (x *trio) connect(servers ...string) jetstream.JetStream {
	x.t.Helper()
	nc, err := nats.Connect("nats://"+strings.Join(servers, ",nats://"), nats.MaxReconnects(-1),
		nats.ReconnectWait(50*time.Millisecond), nats.IgnoreDiscoveredServers())
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		x.t.Fatal(err)
	}
	return js
}

// createStream makes a stream, as soon as the servers can.
func (x *trio) createStream(cfg jetstream.StreamConfig) (s jetstream.Stream) {
	x.t.Helper()
	harness.WaitUntil(x.t, "stream "+cfg.Name+" is made", func() bool {
		ctx, cancel := context.WithTimeout(x.t.Context(), 2*time.Second)
		defer cancel()
		var err error
		s, err = x.js.CreateStream(ctx, cfg)
		return err == nil
	})
	x.streams = append(x.streams, cfg.Name)
	return s
}

// startPublishing makes the stream and publishes to it until stop is called, or the test ends.
func (x *trio) startPublishing() (stop func()) {
	x.t.Helper()
	x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3})
	ctx, cancel := context.WithCancel(x.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		x.publish(ctx)
	}()
	stop = func() { cancel(); <-done }
	x.t.Cleanup(stop)
	return stop
}

// publish publishes numbered messages until ctx is done. It retries each through the next server until it is
// acknowledged.
func (x *trio) publish(ctx context.Context) {
	for i := 0; ctx.Err() == nil; time.Sleep(*pause) {
		text := fmt.Sprint("text ", len(x.acks))
		try, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		if ack, err := x.pinnedClients[i].Publish(try, "s.x", []byte(text), jetstream.WithMsgID(text)); err == nil {
			x.acks = append(x.acks, ack.Sequence)
			x.acked.Add(1)
		} else {
			i = (i + 1) % len(x.pinnedClients)
		}
		cancel()
	}
}

// awaitMoreAcks waits until 20 more publishes are acknowledged. what describes the situation in the failure message.
func (x *trio) awaitMoreAcks(what string) {
	x.t.Helper()
	want := x.acked.Load() + 20
	harness.WaitUntil(x.t, "messages are stored "+what, func() bool { return x.acked.Load() >= want })
}

// awaitCurrent waits until all replicas of all streams are current, and checks that none was found to differ.
func (x *trio) awaitCurrent() {
	x.t.Helper()
	defer func() {
		for i, srv := range x.Servers {
			if _, line, found := strings.Cut(srv.Log(), "the local replica differs"); found {
				x.t.Errorf("the replica of N%d differs%.300s", i+1, line)
			}
		}
	}()
	for _, name := range x.streams {
		harness.WaitUntil(x.t, "all replicas of "+name+" are there", func() bool { return x.isCurrent(name) })
	}
}

// isCurrent reports whether a stream has a leader and two current followers.
func (x *trio) isCurrent(name string) bool {
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Second)
	defer cancel()
	s, err := x.js.Stream(ctx, name)
	if err != nil {
		return false
	}
	replicas := s.CachedInfo().Cluster.Replicas
	return len(replicas) == 2 && replicas[0].Current && replicas[1].Current
}

// An R3 stream stays available while its servers are killed one after the other, and keeps each acknowledged message
// once and in order. [JC-43] [JC-44] [JC-80]
func TestReplicasOutliveKills(t *testing.T) {
	seed, _ := testutil.SeedRange(1)
	rng := rand.New(rand.NewPCG(seed, 1))
	x := startTrio(t, "2m") // acknowledged messages are already written, so a kill loses none
	stop := x.startPublishing()
	for range max(*kills/4, 1) {
		x.awaitMoreAcks("by all servers")
		x.awaitCurrent()
		i := rng.IntN(len(x.Servers))
		harness.Kill(t, x.Servers[i])
		x.awaitMoreAcks(fmt.Sprintf("without N%d (seed %d)", i+1, seed))
		x.Start(i)
	}
	x.awaitCurrent()
	stop()
	x.audit()
}

// audit compares the stream with the acknowledgements that the publisher recorded.
func (x *trio) audit() {
	ctx := x.t.Context()
	s, err := x.js.Stream(ctx, "S")
	if err != nil {
		x.t.Fatal(err)
	}
	seen := make(map[string]uint64)
	for seq := uint64(1); seq <= s.CachedInfo().State.LastSeq; seq++ {
		m, err := s.GetMsg(ctx, seq)
		if err != nil {
			x.t.Fatalf("message %d: %v", seq, err)
		}
		if other, ok := seen[string(m.Data)]; ok {
			x.t.Errorf("%q is stored as %d and %d", m.Data, other, seq)
		}
		seen[string(m.Data)] = seq
	}
	for number, seq := range x.acks {
		if text := fmt.Sprint("text ", number); seen[text] != seq {
			x.t.Errorf("%q was stored as %d, and is %d now", text, seq, seen[text])
		}
	}
	x.t.Logf("%d messages", len(x.acks))
}

// The server that bootstrapped a stream is killed while the stream is empty. When it returns, its replica catches up
// with the others.
func TestEmptyReplicaOutlivesKill(t *testing.T) {
	t.Parallel()
	x := startTrio(t, "always")
	s := x.createStream(jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3})
	x.awaitCurrent()
	creator := int(s.CachedInfo().Cluster.Leader[1] - '1')
	harness.Kill(t, x.Servers[creator])
	stop := x.startPublishing()
	x.awaitMoreAcks("without the server that created the stream")
	x.Start(creator)
	x.awaitCurrent()
	harness.Kill(t, x.Servers[(creator+1)%3])
	x.awaitMoreAcks("with its replica")
	stop()
	x.expectNoReplicaFailed()
	x.audit()
}
