package server_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/sandbox"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// volumeCluster is a test cluster, or a single server, that runs on simulated disks which the test can fill; see
// volume.
type volumeCluster struct {
	t       *testing.T
	network *simnet.Network
	dirs    []string
	volumes []*volume
	servers []*server.Server
	logs    []*testutil.Log
	client  js.JetStream
	acked   map[string]uint64 // the last acknowledged sequence, by stream name
}

// routeShape keeps large messages in flight for a while.
var routeShape = simnet.Shape{Delay: 500 * time.Microsecond, BytesPerSecond: 100 << 20}

// withVolumeCluster starts size servers, each on a volume of the given capacity and with max_file_store set to that
// capacity. It creates two streams, BIG and KEPT, with a replica on every server, and then runs the scenario.
//
// All that happens on fake time. On a busy machine, copying the large messages would delay heartbeats and commits until
// a leader steps down.
func withVolumeCluster(t *testing.T, size int, capacity int64, scenario func(t *testing.T, c *volumeCluster)) {
	t.Helper()
	test.Synctest(t, func(t *testing.T) {
		c := &volumeCluster{t: t, network: simnet.New(), servers: make([]*server.Server, size), acked: make(map[string]uint64)}
		for i := range size {
			c.dirs = append(c.dirs, t.TempDir())
			c.volumes = append(c.volumes, newVolume(capacity))
			c.logs = append(c.logs, new(testutil.Log))
			volumes.Store(c.dirs[i], c.volumes[i])
			for other := range size {
				c.network.Limit(simserver.IP(i), simserver.IP(other), routeShape)
			}
		}
		t.Cleanup(c.stop)
		for i := range size {
			c.start(i, capacity)
		}
		c.connect()
		for _, name := range []string{"BIG", "KEPT"} {
			c.await("create "+name, func(ctx context.Context) error { return c.create(ctx, name) })
		}
		c.awaitHealthy()
		scenario(t, c)
	})
}

func (c *volumeCluster) start(i int, limit int64) {
	c.t.Helper()
	text := fmt.Sprintf("server_name: N%d, jetstream { store_dir: %q, max_file_store: %d }\n", i, c.dirs[i], limit)
	if len(c.dirs) > 1 {
		block := harness.Cluster{Listen: routeAddr(i)}
		for other := range c.dirs {
			block.Routes = append(block.Routes, routeAddr(other))
		}
		text += block.String()
	}
	name := filepath.Join(c.t.TempDir(), "server.conf")
	c.check(os.WriteFile(name, []byte(text), 0o600))
	opts, _, err := conf.Load(name)
	c.check(err)
	opts.Host = simserver.IP(i)
	opts.Network = c.network.Host(simserver.IP(i))
	opts.NoSigs = true
	s, err := server.NewSimulatedServer(opts, new(sandbox.Machine))
	c.check(err)
	s.SetLogger(c.logs[i], false, false)
	c.servers[i] = s
	s.Start()
	if !s.ReadyForConnections(time.Minute) {
		c.t.Fatalf("N%d does not start: %v", i, s.StartError())
	}
}

func routeAddr(i int) string { return fmt.Sprintf("%s:%d", simserver.IP(i), simserver.RoutePort) }

func (c *volumeCluster) stop() {
	for i, s := range c.servers {
		if s != nil {
			s.Shutdown()
		}
		if c.t.Failed() {
			c.t.Logf("N%d, with %d bytes free:\n%s", i, c.volumes[i].freeBytes(), c.logs[i])
		}
	}
	<-time.After(time.Minute) // for the last goroutines to end
}

// restartWithFullDisks stops all servers, fills their disks to the last page, and starts them.
func (c *volumeCluster) restartWithFullDisks() {
	for _, s := range c.servers {
		s.Shutdown()
	}
	for i, v := range c.volumes {
		v.fill()
		c.start(i, 1<<30)
	}
	c.connect()
}

func (c *volumeCluster) connect() {
	nc, err := nats.Connect("", nats.InProcessServer(c.servers[0]), nats.NoReconnect())
	c.check(err)
	c.t.Cleanup(nc.Close)
	c.client, err = js.New(nc)
	c.check(err)
}

func (c *volumeCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await repeats a request until it succeeds.
func (c *volumeCluster) await(what string, f func(ctx context.Context) error) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
		err := f(ctx)
		cancel()
		if err == nil {
			return
		} else if time.Now().After(deadline) {
			c.t.Fatalf("%s: %v", what, err)
		}
	}
}

func (c *volumeCluster) create(ctx context.Context, name string) error {
	_, err := c.client.CreateStream(ctx, js.StreamConfig{Name: name, Replicas: len(c.servers)})
	return err
}

func (c *volumeCluster) publish(ctx context.Context, stream string, size int) error {
	ack, err := c.client.Publish(ctx, stream, make([]byte, size))
	if err == nil {
		c.acked[stream] = ack.Sequence
	}
	return err
}

// publishWithRetry publishes the given number of 64 KB messages to a stream, retrying each publish until it succeeds.
func (c *volumeCluster) publishWithRetry(stream string, messages int) {
	c.t.Helper()
	for range messages {
		c.await("publish to "+stream, func(ctx context.Context) error { return c.publish(ctx, stream, 64<<10) })
	}
}

func isNoSpaceRefusal(err error) bool {
	var refused *js.APIError
	return errors.As(err, &refused) && refused.ErrorCode == 10023
}

// awaitRefusal publishes to the stream KEPT until a publish is refused for lack of space.
func (c *volumeCluster) awaitRefusal() {
	c.t.Helper()
	c.await("a refusal", func(ctx context.Context) error {
		if err := c.publish(ctx, "KEPT", 64<<10); !isNoSpaceRefusal(err) {
			return fmt.Errorf("the response is %v", err)
		}
		return nil
	})
}

func (c *volumeCluster) purge(ctx context.Context) error {
	s, err := c.client.Stream(ctx, "BIG")
	if err != nil {
		return err
	}
	return s.Purge(ctx)
}

func (c *volumeCluster) delete(ctx context.Context) error {
	if err := c.client.DeleteStream(ctx, "BIG"); !errors.Is(err, js.ErrStreamNotFound) { // an earlier attempt may have deleted the stream
		return err
	}
	return nil
}

// awaitHealth waits until /healthz of server i responds with the given HTTP status and with details that contain text.
// If text is empty, the response must contain no notices.
func (c *volumeCluster) awaitHealth(i, status int, text string) {
	c.t.Helper()
	c.await(fmt.Sprintf("the health of N%d", i), func(context.Context) error {
		page := simserver.GetPage(c.servers[i], "/healthz?details=true")
		if body := page.Body.String(); page.Code != status || !strings.Contains(body, text) || (text == "" && strings.Contains(body, "notices")) {
			return fmt.Errorf("%d %s", page.Code, body)
		}
		return nil
	})
}

func (c *volumeCluster) awaitHealthy() {
	c.t.Helper()
	for i := range c.servers {
		c.awaitHealth(i, http.StatusOK, "")
	}
}

// awaitRecovery checks that all servers work again, and that each has every acknowledged message of the stream KEPT.
func (c *volumeCluster) awaitRecovery() {
	c.t.Helper()
	before := c.acked["KEPT"]
	c.awaitHealthy()
	c.publishWithRetry("KEPT", 1)
	c.await("create a stream", func(ctx context.Context) error { return c.create(ctx, "NEW") })
	last := c.acked["KEPT"]
	if last <= before {
		c.t.Errorf("sequence %d follows %d", last, before)
	}
	for i, s := range c.servers {
		c.await(fmt.Sprintf("N%d has all messages", i), func(context.Context) error {
			info, err := s.Jsz(&server.JSzOptions{})
			if err == nil && info.Messages != last {
				err = fmt.Errorf("it has %d of %d", info.Messages, last)
			}
			return err
		})
	}
}

// After another program has filled the disks, a stream can still be purged or deleted, even after a restart. All
// servers then recover. [J-70]
func TestDisksFilledByOthers(t *testing.T) {
	for _, x := range []struct {
		servers, full int
		restart       bool
		remove        func(*volumeCluster, context.Context) error
	}{
		{1, 1, true, (*volumeCluster).purge},
		{1, 1, false, (*volumeCluster).delete},
		{3, 3, true, (*volumeCluster).purge},
		{3, 3, false, (*volumeCluster).delete},
		{3, 2, false, (*volumeCluster).purge},
	} {
		t.Run(fmt.Sprintf("%d of %d, restart %v", x.full, x.servers, x.restart), func(t *testing.T) {
			withVolumeCluster(t, x.servers, 1<<30, func(t *testing.T, c *volumeCluster) {
				c.publishWithRetry("BIG", 200)
				c.publishWithRetry("KEPT", 3)
				for _, v := range c.volumes[:x.full] {
					v.fill()
				}
				c.await("the log names the way out", func(ctx context.Context) error {
					if !strings.Contains(c.logs[0].String(), jetstream.DiskFullRemedy) {
						return errors.Join(errors.New("it does not"), c.publish(ctx, "BIG", 64<<10))
					}
					return nil
				})
				c.keepFull(x.full)
				if x.restart {
					c.restartWithFullDisks()
				}
				c.awaitRefusal()
				c.awaitHealth(0, http.StatusOK, jetstream.DiskFullRemedy)
				if x.servers == 1 {
					if err := c.create(t.Context(), "NEW"); err == nil || !strings.Contains(err.Error(), jetstream.DiskFullRemedy) {
						t.Errorf("a new stream on the full disk: %v", err)
					}
				}
				c.await("remove BIG", func(ctx context.Context) error { return x.remove(c, ctx) })
				c.awaitRecovery()
			})
		})
	}
}

// keepFull keeps filling the disks of the first n servers until their Raft journals have shrunk, so that the space
// which the journals release is used up too.
func (c *volumeCluster) keepFull(n int) {
	c.t.Helper()
	for i, v := range c.volumes[:n] {
		c.await("the journal is small", func(context.Context) error {
			v.fill()
			if size := v.usedBytesIn(filepath.Join(layout.ClusteredPlace.Dir(c.dirs[i]), "cluster")); size > 2<<20 {
				return fmt.Errorf("it has %d bytes", size)
			}
			return nil
		})
		v.fill()
	}
}

// A stream with three replicas stays available if one disk is full, even if that disk is the leader's. The replica on
// the full disk falls behind, reports the problem in /healthz, and catches up after a purge. [J-70]
func TestOneDiskOfThreeIsFull(t *testing.T) {
	withVolumeCluster(t, 3, 1<<30, func(t *testing.T, c *volumeCluster) {
		c.publishWithRetry("BIG", 200)
		full := c.findLeader()
		c.volumes[full].fill()
		c.publishWithRetry("BIG", 800) // about 400 may still fit in preallocated space and in space that the journal releases
		c.awaitHealth(full, http.StatusServiceUnavailable, jetstream.DiskFullRemedy)
		c.await("purge", c.purge)
		c.awaitRecovery()
	})
}

// A leader whose only follower is full and behind cannot commit a purge, and reopens its replica. Its log does not then
// claim that it lacks the data. The stream recovers with the third server. [J-70]
func TestFullFollowerBesideStoppedServer(t *testing.T) {
	withVolumeCluster(t, 3, 1<<30, func(t *testing.T, c *volumeCluster) {
		c.publishWithRetry("BIG", 200)
		leader := c.findLeader()
		followers := slices.Delete([]int{0, 1, 2}, leader, leader+1)
		full, stopped := followers[0], followers[1] // the client's server, N0, stays
		c.volumes[full].fill()
		c.publishWithRetry("BIG", 800)
		c.awaitHealth(full, http.StatusServiceUnavailable, jetstream.DiskFullRemedy)
		c.servers[stopped].Shutdown()
		if err := c.purge(t.Context()); err == nil {
			t.Fatal("a purge is confirmed that only the leader has")
		}
		<-time.After(time.Minute) // fake time
		if log := c.logs[leader].String(); !strings.Contains(log, "reopening it") || strings.Contains(log, "no replica of it yet") {
			t.Error("the leader's log does not say what has happened")
		}
		c.start(stopped, 1<<30)
		c.await("purge", c.purge)
		c.awaitRecovery()
	})
}

func (c *volumeCluster) findLeader() int {
	s, err := c.client.Stream(c.t.Context(), "BIG")
	c.check(err)
	return int(s.CachedInfo().Cluster.Leader[1] - '0')
}

// A leader may accept a message before it learns that its followers have no space for the message. Such a message must
// not block a later purge of the stream. [J-70]
func TestPurgeBehindAMessageThatDoesNotFit(t *testing.T) {
	withVolumeCluster(t, 3, 1<<30, func(t *testing.T, c *volumeCluster) {
		c.publishWithRetry("BIG", 200)
		leader := c.findLeader()
		for i, v := range c.volumes {
			if i != leader {
				v.fill()
			}
		}
		for range 40 {
			c.check(c.client.Conn().Publish("BIG", make([]byte, 1000<<10)))
		}
		c.awaitRefusal()
		c.await("purge", c.purge)
		c.awaitRecovery()
	})
}

// The servers recover after all disks fill up while large messages are in flight. [J-70]
func TestDisksFilledUnderLoad(t *testing.T) {
	withVolumeCluster(t, 3, 1<<30, func(t *testing.T, c *volumeCluster) {
		c.await("the reserves have grown with the load", func(context.Context) error {
			c.publishWithRetry("BIG", 100)
			for _, dir := range c.dirs {
				if size := totalFileBytes(filepath.Join(layout.ClusteredPlace.Dir(dir), server.ReserveFile)); size < 2*server.DiskReserveBytes {
					return fmt.Errorf("one has %d bytes", size)
				}
			}
			return nil
		})
		for i := range 40 {
			c.check(c.client.Conn().Publish("BIG", make([]byte, 1000<<10)))
			if i == 20 {
				for _, v := range c.volumes {
					v.fill()
				}
			}
		}
		c.await("purge", c.purge)
		c.await("delete", c.delete)
		c.awaitRecovery()
	})
}

// If max_file_store equals the size of the volume, publishes that would fill the volume are refused. Every publish gets
// a response, and the meta group keeps working. [J-70]
func TestLimitIsTheWholeVolume(t *testing.T) {
	const capacity, size = 64 << 20, 256 << 10
	withVolumeCluster(t, 3, capacity, func(t *testing.T, c *volumeCluster) {
		stored := 0
		c.await("the volume is nearly full", func(context.Context) error {
			var acks []js.PubAckFuture
			for range 16 {
				ack, err := c.client.PublishAsync("BIG", make([]byte, size))
				c.check(err)
				acks = append(acks, ack)
			}
			refused := 0
			for _, ack := range acks {
				select {
				case <-ack.Ok():
					stored += size
				case err := <-ack.Err():
					refused++
					if !isNoSpaceRefusal(err) {
						t.Fatalf("after %d bytes: %v", stored, err)
					}
				case <-time.After(time.Minute):
					t.Fatalf("no response after %d bytes", stored)
				}
			}
			if refused < len(acks) || stored < capacity/2 {
				return fmt.Errorf("%d bytes are stored", stored)
			}
			return nil
		})
		_, err := c.client.UpdateStream(t.Context(), js.StreamConfig{Name: "KEPT", Replicas: 3, Description: "changed"})
		c.check(err)
		c.check(c.purge(t.Context()))
		c.awaitRecovery()
		for i, log := range c.logs {
			if text := log.String(); strings.Contains(text, "local replica failed") || strings.Contains(text, "replicas wait") {
				t.Errorf("N%d has run out of space", i)
			}
		}
	})
}

func totalFileBytes(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil { // a file may be removed during the walk
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// A server without max_file_store restarts on a full disk. The other two go on, and it follows once there is space.
// [J-131]
func TestRestartOnAFullDiskWithTheDefaultLimit(t *testing.T) {
	const useDefault, capacity = -1, 64 << 20
	withVolumeCluster(t, 3, capacity, func(t *testing.T, c *volumeCluster) {
		c.publishWithRetry("KEPT", 4)
		c.servers[2].Shutdown()
		v := c.volumes[2]
		v.fill()
		c.start(2, useDefault)
		c.awaitHealth(2, http.StatusOK, "the disk is full")
		c.publishWithRetry("KEPT", 4)
		v.mu.Lock()
		v.capacity = capacity
		v.mu.Unlock()
		c.awaitRecovery()
		c.await("the limit follows the disk", func(context.Context) error {
			if limit := c.servers[2].JetStreamConfig().MaxStore; limit < capacity/2 {
				return fmt.Errorf("it is %d", limit)
			}
			return nil
		})
	})
}
