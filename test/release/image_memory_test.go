package release_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const (
	// waitTimeout limits each wait for a loaded server. It only catches hangs.
	waitTimeout = 3 * time.Minute
	// attemptTimeout limits a request that is repeated until it succeeds.
	attemptTimeout = 5 * time.Second
)

// startSmall starts a server with JetStream in a container of 256 MB. options are further options for docker.
func startSmall(t *testing.T, config string, options ...string) *container {
	t.Helper()
	return startLimited(t, 256, config, options...)
}

// startLimited is like startSmall, with a limit of the given number of MiB.
func startLimited(t *testing.T, mib int, config string, options ...string) *container {
	t.Helper()
	args := slices.Concat(options, limitOptions(mib), []string{"--health-interval", "1h", "--", "-c", "/nats.conf", "-js", "-sd", "/data"})
	return start(t, map[string]string{"/nats.conf": config}, args...)
}

func limitOptions(mib int) []string {
	limit := fmt.Sprint(mib, "m")
	return []string{"--memory", limit, "--memory-swap", limit}
}

// startSmallCluster starts a cluster of three such containers.
func startSmallCluster(t *testing.T, config string, options ...string) (servers []*container) {
	t.Helper()
	network := "midge-test-" + rand.Text()
	docker(t, "network", "create", network)
	t.Cleanup(func() { docker(t, "network", "rm", network) })
	for i := range 3 {
		own := append([]string{"--network", network, "--network-alias", fmt.Sprint("n", i)}, options...)
		servers = append(servers, startSmall(t, clusterConfig(i)+config, own...))
	}
	return servers
}

func clusterConfig(i int) string {
	return fmt.Sprintf("server_name: n%d\ncluster { name: C, port: 6222, routes: [nats://n0:6222, nats://n1:6222, nats://n2:6222] }\n", i)
}

// assertRuns fails the test if the container has ended, as it does when the kernel kills the server.
func (c *container) assertRuns(t *testing.T) {
	t.Helper()
	if s := c.state(t); !s.Running {
		t.Fatalf("the container ended with %d", s.ExitCode)
	}
}

// patientStreams connects to a container, with timeouts that suit a loaded server.
func (c *container) patientStreams(t *testing.T) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.New(c.connect(t, nats.NoReconnect()), jetstream.WithDefaultTimeout(waitTimeout))
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// createStream creates a stream, and retries while a cluster is forming.
func createStream(t *testing.T, js jetstream.JetStream, c jetstream.StreamConfig) (s jetstream.Stream) {
	t.Helper()
	harness.WaitUpTo(t, waitTimeout, "stream "+c.Name+" is created", func() bool {
		if js.Conn().IsClosed() {
			t.Fatal("the connection is closed")
		}
		ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
		defer cancel()
		var err error
		s, err = js.CreateStream(ctx, c)
		return err == nil
	})
	return s
}

// fill publishes n messages of the given size, and waits for a response after each half megabyte. It returns the first
// error.
func fill(js jetstream.JetStream, n, size int, subject func(i int) string) (err error) {
	payload, window := make([]byte, size), max((512<<10)/(size+100), 1)
	for i := 1; i <= n && err == nil; i++ {
		if i%window == 0 || i == n {
			_, err = js.Publish(context.Background(), subject(i), payload)
		} else {
			err = js.Conn().Publish(subject(i), payload)
		}
	}
	return err
}

// assertRefused fails the test unless err says that the server has insufficient resources.
func assertRefused(t *testing.T, err error) {
	t.Helper()
	const insufficientResources = 10023
	if refusal := new(jetstream.APIError); !errors.As(err, &refusal) || refusal.ErrorCode != insufficientResources {
		t.Fatalf("the last publish ended with %v, want a refusal", err)
	}
}

func always(subject string) func(int) string { return func(int) string { return subject } }

// A memory stream is refused messages before the kernel kills the server, whatever they really take. The server goes on
// serving file streams, and accepts messages again after a purge.
func TestMemoryStreamInSmallContainer(t *testing.T) {
	for name, c := range map[string]struct {
		config, env string
		size        int
		subject     func(int) string
		storesOffer bool
	}{
		"what is offered fits":      {size: 4000, subject: always("m.a"), storesOffer: true},
		"small messages":            {size: 200, subject: always("m.a")},
		"a subject for each":        {size: 1, subject: func(i int) string { return fmt.Sprint("m.", i) }},
		"limits that are too large": {config: "jetstream { max_memory_store: 1GB }", env: "1GiB", size: 4000, subject: always("m.a")},
	} {
		t.Run(name, func(t *testing.T) {
			server := startSmall(t, c.config, "-e", "GOMEMLIMIT="+c.env)
			js := server.patientStreams(t)
			memory := createStream(t, js, jetstream.StreamConfig{Name: "M", Subjects: []string{"m.>"}, Storage: jetstream.MemoryStorage})
			createStream(t, js, jetstream.StreamConfig{Name: "F"})
			err := fill(js, 1<<30, c.size, c.subject)
			server.assertRuns(t)
			assertRefused(t, err)
			info, err := memory.Info(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%d messages, %d MiB", info.State.Msgs, info.State.Bytes>>20)
			if c.storesOffer {
				more := jetstream.StreamConfig{Name: "MORE", Storage: jetstream.MemoryStorage, MaxBytes: int64(info.State.Bytes) + 1<<20}
				if _, err := js.CreateStream(t.Context(), more); err == nil {
					t.Errorf("the server offers more than the %d bytes that it stores", info.State.Bytes)
				}
			}
			if err := fill(js, 10_000, 1000, always("F")); err != nil {
				t.Errorf("a file stream: %v", err)
			}
			if err := memory.Purge(t.Context()); err != nil {
				t.Fatal(err)
			}
			harness.WaitUpTo(t, waitTimeout, "the stream accepts messages again", func() bool { return fill(js, 1, 1, always("m.a")) == nil })
		})
	}
}

// The index of a file stream takes memory too. A stream whose index has filled the container opens after a restart.
func TestManySubjectsInSmallContainer(t *testing.T) {
	for _, c := range []struct {
		config              string
		length, minSubjects int
	}{{"", 20, 500_000}, {"", 100, 500_000}, {"", 1000, 100_000}, {"jetstream { key: secret }", 1000, 50_000}} {
		t.Run(fmt.Sprint(c.length, c.config), func(t *testing.T) {
			server := startSmall(t, c.config)
			js := server.patientStreams(t)
			createStream(t, js, jetstream.StreamConfig{Name: "F", Subjects: []string{"f.>"}})
			err := fill(js, 1<<30, 1, func(i int) string { return fmt.Sprintf("f.%0*d", c.length-2, i) })
			server.assertRuns(t)
			assertRefused(t, err)
			for _, end := range []string{"kill", "stop"} {
				docker(t, end, server.id)
				docker(t, "start", server.id)
				s, err := server.patientStreams(t).Stream(t.Context(), "F")
				if err != nil {
					t.Fatal(err)
				}
				if n := s.CachedInfo().State.NumSubjects; n < uint64(c.minSubjects) {
					t.Errorf("only %d subjects fit", n)
				}
			}
		})
	}
}

// A memory stream that has reserved more than the servers offer opens after a restart.
func TestOversizedReservationOpens(t *testing.T) {
	servers := startSmallCluster(t, "jetstream { max_memory_store: 256MB }")
	js := servers[0].patientStreams(t)
	oversized := jetstream.StreamConfig{Name: "M", Storage: jetstream.MemoryStorage, MaxBytes: 200 << 20, Replicas: 3}
	createStream(t, js, oversized)
	harness.WaitUpTo(t, waitTimeout, "the stream accepts messages", func() bool { return fill(js, 1, 1, always("M")) == nil })
	for i, server := range servers {
		docker(t, "stop", server.id)
		server.copyFile(t, "/nats.conf", clusterConfig(i))
	}
	for _, server := range servers {
		docker(t, "start", server.id)
	}
	js = servers[0].patientStreams(t)
	harness.WaitUpTo(t, waitTimeout, "the stream accepts messages again", func() bool { return fill(js, 1, 1, always("M")) == nil })
	oversized.Name = "NEW"
	if _, err := js.CreateStream(t.Context(), oversized); err == nil {
		t.Error("200 MB are offered")
	}
}

// Subscribers that do not read are closed before their queues exceed the limit together.
func TestSlowConsumersInSmallContainer(t *testing.T) {
	server := startSmall(t, "write_deadline: 10m")
	nc := server.connect(t, nats.NoReconnect())
	for range 20 {
		conn, err := net.Dial("tcp", nc.ConnectedAddr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if _, err := fmt.Fprint(conn, "CONNECT {\"verbose\":false}\r\nSUB flood 1\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	payload := make([]byte, 64<<10)
	harness.WaitUpTo(t, waitTimeout, "all subscribers are closed", func() bool {
		for range 64 {
			if err := nc.Publish("flood", payload); err != nil {
				t.Fatal(err)
			}
		}
		server.assertRuns(t)
		return strings.Count(docker(t, "logs", server.id), "Slow Consumer Detected") == 20
	})
}

// Three mirrors with three replicas each catch up at the same time.
func TestMirrorsInSmallContainers(t *testing.T) {
	const messages = 300_000
	servers := startSmallCluster(t, "")
	js := servers[0].patientStreams(t)
	createStream(t, js, jetstream.StreamConfig{Name: "LOG"})
	harness.WaitUntil(t, "the stream accepts messages", func() bool { return fill(js, 1, 200, always("LOG")) == nil })
	if err := fill(js, messages, 200, always("LOG")); err != nil {
		t.Fatal(err)
	}
	var mirrors []jetstream.Stream
	for i := range 3 {
		mirrors = append(mirrors,
			createStream(t, js, jetstream.StreamConfig{Name: fmt.Sprint("COPY", i), Replicas: 3, Mirror: &jetstream.StreamSource{Name: "LOG"}}))
	}
	for _, mirror := range mirrors {
		harness.WaitUpTo(t, waitTimeout, "the mirror has caught up", func() bool {
			for _, server := range servers {
				server.assertRuns(t)
			}
			ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
			defer cancel()
			info, err := mirror.Info(ctx)
			return err == nil && info.State.Msgs > messages
		})
	}
}
