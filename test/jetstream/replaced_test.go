package jetstream_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// replacedCluster is three servers of one configuration each: first nats-servers, then midges.
type replacedCluster struct {
	*harness.JetStreamCluster // a server that is not running is nil
	t                         *testing.T
}

func newReplacedCluster(t *testing.T) *replacedCluster {
	return &replacedCluster{harness.NewJetStreamCluster(t, harness.JetStreamOptions{Names: []string{"N1", "N2", "N3"}}), t}
}

// start starts some of the servers at the same time.
func (c *replacedCluster) start(start harness.Starter, which ...int) {
	c.t.Helper()
	var wg sync.WaitGroup
	for _, i := range which {
		wg.Go(func() { c.Servers[i] = start(c.t, c.Config(i)) })
	}
	wg.Wait()
}

// client returns a client that has the URLs of all current servers of the cluster.
func (c *replacedCluster) client() jetstream.JetStream {
	c.t.Helper()
	var urls []string
	for _, s := range c.Servers {
		if s != nil {
			urls = append(urls, s.URL())
		}
	}
	nc := harness.ConnectTo(c.t, strings.Join(urls, ","), nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))
	return must[jetstream.JetStream](c.t)(jetstream.New(nc))
}

// startCurrent starts the current nats-server.
func startCurrent(t testing.TB, config string) harness.Server {
	return harness.StartNATSServer(t, harness.CurrentNATS, config)
}

// kill ends a server by force.
func (c *replacedCluster) kill(i int) {
	c.t.Helper()
	harness.Kill(c.t, c.Servers[i])
	c.Servers[i] = nil
}

// ledger records the acknowledgements of the publishers.
type ledger struct {
	mu     sync.Mutex
	stored map[uint64]string // by sequence
	stop   context.CancelFunc
	work   sync.WaitGroup
}

// publishAll has some publishers send messages, each one after the other, until stop is called.
func (c *replacedCluster) publishAll(subject string) *ledger {
	ctx, cancel := context.WithCancel(c.t.Context())
	l := &ledger{stored: map[uint64]string{}, stop: cancel}
	for p := range 4 {
		js := c.client()
		l.work.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				text := fmt.Sprint(p, " ", n)
				wait, done := context.WithTimeout(ctx, time.Second)
				ack, err := js.Publish(wait, subject, []byte(text))
				done()
				if err == nil {
					l.mu.Lock()
					l.stored[ack.Sequence] = text
					l.mu.Unlock()
				}
			}
		})
	}
	return l
}

// awaitMoreStored waits until the given number of further messages is stored.
func (l *ledger) awaitMoreStored(t *testing.T, by int) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.stored)
	}
	want := count() + by
	harness.WaitUpTo(t, time.Minute, fmt.Sprint(by, " messages are stored"), func() bool { return count() >= want })
}

// end ends the publishers.
func (l *ledger) end() {
	l.stop()
	l.work.Wait()
}

// check compares a stream with the acknowledgements of its publishers.
func (l *ledger) check(t *testing.T, js jetstream.JetStream, name string) {
	t.Helper()
	s := must[jetstream.Stream](t)(js.Stream(t.Context(), name))
	last := s.CachedInfo().State.LastSeq
	c := must[jetstream.Consumer](t)(js.OrderedConsumer(t.Context(), name, jetstream.OrderedConsumerConfig{}))
	have := map[uint64]string{}
	for seq := uint64(0); seq < last; {
		batch := must[jetstream.MessageBatch](t)(c.Fetch(1000, jetstream.FetchMaxWait(time.Second)))
		for m := range batch.Messages() {
			at := must[*jetstream.MsgMetadata](t)(m.Metadata())
			seq = at.Sequence.Stream
			have[seq] = string(m.Data())
		}
		if err := batch.Error(); !errors.Is(err, nats.ErrNoResponders) { // this server may not know yet that the consumer is there
			check(t, err)
		}
	}
	missing := 0
	for seq, text := range l.stored {
		if have[seq] != text {
			missing++
			if missing < 5 {
				t.Errorf("%s: message %d is %q, and was acknowledged as %q", name, seq, have[seq], text)
			}
		}
	}
	t.Logf("%s: %d messages were acknowledged, %d are there, %d are missing", name, len(l.stored), len(have), missing)
}

// awaitCurrent waits until all replicas of a stream are current, and returns its leader.
func (c *replacedCluster) awaitCurrent(js jetstream.JetStream, name string) (leader string) {
	c.t.Helper()
	last := error(nil)
	defer func() {
		if leader == "" {
			c.t.Logf("%s: %v", name, last)
		}
	}()
	harness.WaitUpTo(c.t, time.Minute, name+" has three replicas", func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		s, err := js.Stream(ctx, name)
		last = err
		if err != nil {
			return false
		}
		i := s.CachedInfo()
		last = fmt.Errorf("%+v", i.Cluster)
		lacks := func(r *jetstream.PeerInfo) bool { return !r.Current }
		if i.Config.Replicas != 3 || i.Cluster == nil || i.Cluster.Leader == "" || len(i.Cluster.Replicas) != 2 ||
			slices.ContainsFunc(i.Cluster.Replicas, lacks) {
			return false
		}
		leader = i.Cluster.Leader
		return true
	})
	return leader
}

// consume has a new consumer acknowledge some messages.
func (c *replacedCluster) consume(js jetstream.JetStream, name string, count, replicas int) {
	c.t.Helper()
	cfg := jetstream.ConsumerConfig{Durable: name, Replicas: replicas, AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Hour}
	x := must[jetstream.Consumer](c.t)(js.CreateConsumer(c.t.Context(), "ORDERS", cfg))
	done := 0
	harness.WaitUpTo(c.t, time.Minute, fmt.Sprint(name, " has done its messages"), func() bool { // another server may not know the consumer yet
		for m := range must[jetstream.MessageBatch](c.t)(x.Fetch(count-done, jetstream.FetchMaxWait(time.Second))).Messages() {
			check(c.t, m.DoubleAck(c.t.Context()))
			done++
		}
		return done == count
	})
}

// askFloor waits until a consumer has a leader that knows its state, and returns its ack floor.
func (c *replacedCluster) askFloor(js jetstream.JetStream, name string) (done uint64) {
	c.t.Helper()
	harness.WaitUpTo(c.t, time.Minute, name+" has a leader", func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		if x, err := js.Consumer(ctx, "ORDERS", name); err == nil && x.CachedInfo().Cluster != nil && x.CachedInfo().Cluster.Leader != "" {
			done = x.CachedInfo().AckFloor.Stream
		}
		return done > 0
	})
	c.t.Logf("consumer %s has done %d messages", name, done)
	return done
}

// expectAckFloor checks how many messages a consumer has acknowledged.
func (c *replacedCluster) expectAckFloor(js jetstream.JetStream, name string, count uint64) {
	c.t.Helper()
	i := must[jetstream.Consumer](c.t)(js.Consumer(c.t.Context(), "ORDERS", name)).CachedInfo()
	if i.AckFloor.Stream != count {
		c.t.Errorf("consumer %s has done %d messages, want %d", name, i.AckFloor.Stream, count)
	}
}

// Three nats-servers are killed one after the other while clients publish, and then replaced by midge all at once. The
// streams have their replicas again, with every acknowledged message. A stream that was deleted after the first server
// was killed does not come back.
func TestReplacedCluster(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		c := newReplacedCluster(t)
		c.start(start, 0, 1, 2)
		js := c.client()
		ctx := t.Context()
		c.create(js, "ORDERS")
		c.create(js, "GONE")
		l := c.publishAll("ORDERS")
		l.awaitMoreStored(t, 200)
		c.consume(js, "PACK", 50, 0)
		c.kill(0)
		l.awaitMoreStored(t, 100)
		harness.WaitUpTo(t, time.Minute, "the stream is deleted", func() bool {
			wait, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			err := js.DeleteStream(wait, "GONE")
			return err == nil || errors.Is(err, jetstream.ErrStreamNotFound)
		})
		done := c.askFloor(js, "PACK") // 2.9 can lose the last acknowledgements with its leader
		l.awaitMoreStored(t, 100)
		c.kill(1)
		c.kill(2)
		l.end()

		c.start(harness.StartBinary, 0, 1, 2)
		harness.WaitUpTo(t, time.Minute, "the servers are together", func() bool { return strings.Contains(c.Servers[0].Log(), "is the meta leader") })
		for i := range c.Servers { // interrupt the migration
			c.kill(i)
		}
		c.start(harness.StartBinary, 0, 1, 2)
		js = c.client()
		c.awaitCurrent(js, "ORDERS")
		l.check(t, js, "ORDERS")
		if got := c.askFloor(js, "PACK"); got < done || got > 50 {
			t.Errorf("the consumer has done %d messages of 50, and the old cluster knew of %d", got, done)
		}
		if _, err := js.Stream(ctx, "GONE"); !errors.Is(err, jetstream.ErrStreamNotFound) {
			t.Errorf("the stream that was deleted: %v", err)
		}
		harness.WaitUpTo(t, time.Minute, "its replica is kept", func() bool {
			kept, err := filepath.Glob(filepath.Join(c.Dirs[0], "jetstream", "$G", "GONE.aside-*"))
			return err == nil && len(kept) == 1
		})
	})
}

// create makes a stream with three replicas, as soon as the cluster can.
func (c *replacedCluster) create(js jetstream.JetStream, name string) {
	c.t.Helper()
	harness.WaitUpTo(c.t, time.Minute, "the cluster makes a stream", func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name}, Replicas: 3})
		return err == nil
	})
}

// startCurrentCluster starts three nats-servers of the current release, with clients that publish to ORDERS.
func startCurrentCluster(t *testing.T) (*replacedCluster, jetstream.JetStream, *ledger) {
	t.Helper()
	c := newReplacedCluster(t)
	c.start(startCurrent, 0, 1, 2)
	js := c.client()
	c.create(js, "ORDERS")
	l := c.publishAll("ORDERS")
	l.awaitMoreStored(t, 100)
	return c, js, l
}

// Three nats-servers are replaced one after the other while clients publish. When the last one is gone the streams
// continue, with everything that was acknowledged and with all replicas. A consumer that had a single replica
// continues too, wherever that was.
func TestClusterReplacedOneByOne(t *testing.T) {
	t.Parallel()
	harness.NATSServerBinary(t, harness.CurrentNATS) // skips the test where there is none
	c, js, l := startCurrentCluster(t)
	c.consume(js, "SINGLE", 10, 1)
	for i := range c.Servers {
		c.Servers[i].Stop(t)
		c.start(harness.StartBinary, i)
		if i == 0 { // two of three are left
			l.awaitMoreStored(t, 100)
		}
	}
	js = c.client()
	c.awaitCurrent(js, "ORDERS")
	later := c.publishAll("ORDERS")
	later.awaitMoreStored(t, 100)
	later.end()
	l.end()
	l.check(t, js, "ORDERS")
	later.check(t, js, "ORDERS")
	c.expectAckFloor(js, "SINGLE", 10)
}

// Two servers of a cluster migrate a stream without the third. When that one starts, it has messages that were never
// acknowledged: it gets a replica like the others', and its old files are kept and named in the log.
func TestLateReplicaHasMore(t *testing.T) {
	t.Parallel()
	harness.NATSServerBinary(t, harness.CurrentNATS) // skips the test where there is none
	c, js, l := startCurrentCluster(t)
	leader := must[jetstream.Stream](t)(js.Stream(t.Context(), "ORDERS")).CachedInfo().Cluster.Leader
	late := int(leader[1] - '1')
	others := []int{(late + 1) % 3, (late + 2) % 3}
	for _, i := range others {
		c.kill(i)
	}
	nc := harness.Connect(t, c.Servers[late])
	for range 10 { // which the others never hear of
		harness.Publish(t, nc, "ORDERS", "alone")
	}
	l.end()
	c.Servers[late].Stop(t)
	c.Servers[late] = nil

	c.start(harness.StartBinary, others...)
	js = c.client()
	harness.WaitUpTo(t, time.Minute, "the stream is there", func() bool {
		_, err := js.Publish(t.Context(), "ORDERS", []byte("after"))
		return err == nil
	})
	l.check(t, js, "ORDERS")
	c.start(harness.StartBinary, late)
	c.awaitCurrent(js, "ORDERS")
	l.check(t, js, "ORDERS")
	harness.WaitUpTo(t, time.Minute, "the other replica is named", func() bool {
		return strings.Contains(c.Servers[late].Log(), "did not have when the stream was bootstrapped")
	})
}
