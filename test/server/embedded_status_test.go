package server_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// awaitOne waits until the condition holds for exactly one server, and returns that server.
func awaitOne(t *testing.T, what string, all []*server.Server, condition func(*server.Server) bool) *server.Server {
	t.Helper()
	var found []*server.Server
	harness.WaitUntil(t, what, func() bool {
		found = slices.DeleteFunc(slices.Clone(all), func(s *server.Server) bool { return !condition(s) })
		return len(found) == 1
	})
	return found[0]
}

// A fixture waits for its cluster, finds the leaders and moves them. [E-7]
func TestClusterStatus(t *testing.T) {
	t.Parallel()
	var all []*server.Server
	for n := range 3 {
		opts := test.DefaultTestOptions
		opts.Port = -1
		opts.JetStream = true
		opts.StoreDir = t.TempDir()
		opts.ServerName = fmt.Sprintf("n%d", n)
		opts.Cluster = server.ClusterOpts{Name: "testing", Host: "127.0.0.1", Port: -1}
		if n > 0 {
			opts.Routes = server.RoutesFromStr(fmt.Sprintf("nats://%s", all[0].ClusterAddr()))
		}
		s := test.RunServer(&opts)
		t.Cleanup(s.Shutdown)
		all = append(all, s)
	}
	awaitOne(t, "the meta leader has all peers", all, func(s *server.Server) bool {
		return slices.Equal(s.JetStreamClusterPeers(), []string{"n0", "n1", "n2"})
	})
	for _, s := range all {
		harness.WaitUntil(t, "the server is current", func() bool { return s.JetStreamIsClustered() && s.JetStreamIsCurrent() && s.NumRemotes() == 2 })
	}
	js := legacyJetStream(t, harness.ConnectTo(t, all[0].ClientURL()))
	for name, replicas := range map[string]int{"ONE": 1, "S": 3} {
		if _, err := js.AddStream(&nats.StreamConfig{Name: name, Replicas: replicas}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := js.AddConsumer("S", &nats.ConsumerConfig{Durable: "C", AckPolicy: nats.AckExplicitPolicy}); err != nil {
		t.Fatal(err)
	}
	account := all[0].GlobalAccount().GetName()
	awaitOne(t, "one server has the unreplicated stream", all, func(s *server.Server) bool { return s.JetStreamIsStreamAssigned(account, "ONE") })
	for _, s := range all {
		harness.WaitUntil(t, "the replica is current", func() bool {
			return s.JetStreamIsStreamCurrent(account, "S") && s.JetStreamIsConsumerCurrent(account, "S", "C")
		})
		if s.JetStreamIsConsumerCurrent(account, "S", "other") || s.JetStreamIsStreamCurrent("other", "S") {
			t.Error("something that does not exist is current")
		}
		if s.JetStreamStepdownConsumer(account, "S", "other") == nil || s.JetStreamStepdownStream(account, "other") == nil {
			t.Error("something that does not exist steps down")
		}
		if meta, stream := s.JetStreamSnapshotMeta(), s.JetStreamSnapshotStream(account, "S"); meta != nil || stream != nil {
			t.Errorf("snapshots: %v, %v", meta, stream)
		}
	}
	leads := func(s *server.Server) bool {
		return s.JetStreamIsStreamLeader(account, "S") && s.JetStreamIsConsumerLeader(account, "S", "C")
	}
	first := awaitOne(t, "a stream leader", all, leads)
	harness.WaitUntil(t, "the leader steps down", func() bool { return first.JetStreamStepdownStream(account, "S") == nil && !leads(first) })
	second := awaitOne(t, "the next leader", all, leads)
	second.Shutdown()
	if leads(second) || second.JetStreamIsCurrent() {
		t.Error("a stopped server leads or is current")
	}
	awaitOne(t, "two peers are left", all, func(s *server.Server) bool { return len(s.JetStreamClusterPeers()) == 2 })
}

func TestStatusOfSingleServer(t *testing.T) {
	t.Parallel()
	opts := test.DefaultTestOptions
	opts.Port = -1
	opts.JetStream = true
	opts.StoreDir = t.TempDir()
	s := test.RunServerCallback(&opts, func(s *server.Server) {
		if s.JetStreamIsCurrent() || s.LDMClientByID(1) == nil || s.NumRemotes() != 0 || s.NumSlowConsumers() != 0 {
			t.Error("the server is active before its start")
		}
	})
	t.Cleanup(s.Shutdown)
	lameDuck := make(chan bool, 1)
	nc := harness.ConnectTo(t, s.ClientURL(), nats.LameDuckModeHandler(func(*nats.Conn) { lameDuck <- true }))
	if _, err := legacyJetStream(t, nc).AddStream(&nats.StreamConfig{Name: "S", MaxBytes: 4096}); err != nil {
		t.Fatal(err)
	}
	if s.JetStreamIsClustered() || s.JetStreamClusterPeers() != nil || s.JetStreamSnapshotMeta() == nil {
		t.Error("the server acts as if clustered")
	}
	if !s.JetStreamIsCurrent() || !s.JetStreamEnabledForDomain() || !s.JetStreamIsStreamLeader(server.DEFAULT_GLOBAL_ACCOUNT, "S") {
		t.Error("the server does not serve its stream")
	}
	if memory, store, err := s.JetStreamReservedResources(); memory != 0 || store != 4096 || err != nil || s.JetStreamNumAccounts() != 1 {
		t.Errorf("reserved %d and %d for %d accounts, %v", memory, store, s.JetStreamNumAccounts(), err)
	}
	id, err := nc.GetClientID()
	if err != nil {
		t.Fatal(err)
	}
	if s.LDMClientByID(id+100) == nil || s.DisconnectClientByID(id+100) == nil {
		t.Error("no error for an unknown client")
	}
	if err := s.LDMClientByID(id); err != nil {
		t.Fatal(err)
	}
	harness.Receive(t, "the client hears of lame duck mode", lameDuck)
	if err := s.DisconnectClientByID(id); err != nil {
		t.Fatal(err)
	}
	harness.WaitUntil(t, "the client is closed", nc.IsClosed)
}
