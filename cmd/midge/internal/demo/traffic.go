package demo

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/server"
)

// publisher is a client that publishes for as long as the demo is kept running.
type publisher struct {
	server, user, name, subject string
	perSecond                   float64 // on average
	payloadBytes                int
	traceparent                 bool // the client behaves as if it used OpenTelemetry
}

// publishers generate traffic for each view of the web UI. The last two publish messages that get dropped.
var publishers = []publisher{
	{"EAST-3", "shop", "inventory", "stock.levels", 20, 2000, false},
	{"EAST-2", "billing", "checkout", "paid.card", 20, 200, false},
	{"WEST-1", "billing", "bank", "paid.transfer", 1, 200, true},
	{"WEST-3", "shop", "old-app", "order.new", 1, 300, false},
	{"EAST-2", "apprentice", "training", "orders.cancel", 0.4, 40, false},
}

const (
	publishInterval = 100 * time.Millisecond // how often the publishers send
	retention       = 10 * time.Minute       // keeps the streams from growing for as long as the demo runs
	batchInterval   = 45 * time.Second       // how often the consumer "reports" catches up
	archiveInterval = 8 * time.Second        // how often idleConsumer does
	setupTimeout    = 30 * time.Second       // includes the election of a leader
)

// traffic runs the clients that keep the demo busy.
type traffic struct {
	system     *System
	done       chan struct{}
	goroutines group.Group
}

func (t *traffic) stop() {
	close(t.done)
	t.goroutines.Wait()
}

// startBackground starts further publishers, consumers and a slow subscriber.
func (t *traffic) startBackground() error {
	if err := t.startStreamTraffic(); err != nil {
		return fmt.Errorf("streams: %w", err)
	}
	s := t.system
	nc, err := s.connectQuietly("EAST-3", "shop", "dashboard", nats.InProcessServer(&stallingConn{server: s.servers["EAST-3"], done: t.done}))
	if err != nil {
		return err
	}
	if _, err := nc.Subscribe("stock.>", func(*nats.Msg) {}); err != nil {
		return err
	}
	if err := nc.FlushTimeout(setupTimeout); err != nil {
		return err
	}
	for i, p := range publishers {
		if err := t.startPublisher(p, time.Duration(37+17*i)*time.Second); err != nil {
			return err
		}
	}
	return nil
}

// connectQuietly connects a client that ignores asynchronous errors, since some of the demo's clients are meant to be
// refused.
func (s *System) connectQuietly(server, user, name string, options ...nats.Option) (*nats.Conn, error) {
	nc, err := nats.Connect(s.servers[server].ClientURL(), append(options, nats.Name(name), nats.UserInfo(user, "demo"),
		nats.Timeout(Timeout), nats.NoReconnect(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))...)
	if err != nil {
		return nil, fmt.Errorf("client %q: %w", name, err)
	}
	s.clients = append(s.clients, nc)
	return nc, nil
}

// runPeriodically calls work at the given interval until the traffic stops.
func (t *traffic) runPeriodically(interval time.Duration, work func()) {
	t.goroutines.Go("demo traffic", func() {
		for tick := time.Tick(interval); ; {
			select {
			case <-tick:
				work()
			case <-t.done:
				return
			}
		}
	})
}

// startPublisher publishes at a rate that rises and falls once in each period.
func (t *traffic) startPublisher(p publisher, period time.Duration) error {
	nc, err := t.system.connectQuietly(p.server, p.user, p.name)
	if err != nil {
		return err
	}
	m := &nats.Msg{Subject: p.subject, Data: make([]byte, p.payloadBytes)}
	began := time.Now()
	due := 1.0
	t.runPeriodically(publishInterval, func() {
		load := 1 + 0.4*math.Sin(2*math.Pi*time.Since(began).Seconds()/period.Seconds())
		for due += p.perSecond * publishInterval.Seconds() * load * (0.5 + rand.Float64()); due >= 1; due-- {
			if p.traceparent {
				m.Header = nats.Header{"traceparent": {fmt.Sprintf("00-%016x%016x-%016x-01", rand.Uint64(), rand.Uint64(), rand.Uint64())}}
			}
			_ = nc.PublishMsg(m) // fails only if somebody has disconnected this client
		}
	})
	return nil
}

// startStreamTraffic adds a replicated stream with two consumers: one that keeps up, and one that works in batches.
func (t *traffic) startStreamTraffic() error {
	nc, err := t.system.connectQuietly("EAST-1", "billing", "bookkeeper")
	if err != nil {
		return err
	}
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	payments, err := createStream(ctx, js, jetstream.StreamConfig{Name: "PAYMENTS", Subjects: []string{"paid.*"}, Replicas: 3, MaxAge: retention})
	if err != nil {
		return err
	}
	for name, interval := range map[string]time.Duration{"ledger": time.Second, "reports": batchInterval} {
		c, err := payments.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name})
		if err != nil {
			return err
		}
		t.fetchPeriodically(c, interval)
	}
	if archive := t.system.archive; archive != nil {
		t.fetchPeriodically(archive, archiveInterval)
	}
	return nil
}

// fetchPeriodically acknowledges all that waits for c, at the given interval.
func (t *traffic) fetchPeriodically(c jetstream.Consumer, interval time.Duration) {
	t.runPeriodically(interval, func() {
		const batchSize = 5000
		if batch, err := c.FetchNoWait(batchSize); err == nil {
			for m := range batch.Messages() {
				_ = m.Ack() // if this fails, the message is redelivered in a later batch
			}
		}
	})
}

// createStream creates a stream. It retries until ctx ends, because the servers may still be forming their cluster.
func createStream(ctx context.Context, js jetstream.JetStream, config jetstream.StreamConfig) (jetstream.Stream, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, Timeout)
		s, err := js.CreateStream(attempt, config)
		cancel()
		if err == nil {
			return s, nil
		}
		select {
		case <-time.After(publishInterval):
		case <-ctx.Done():
			return nil, err
		}
	}
}

// stallingConn is the connection of a slow client: now and then it stops reading, for less than the server's write
// deadline. It is in-process, because a socket would buffer megabytes before the server noticed.
type stallingConn struct {
	net.Conn
	server    *server.Server
	done      <-chan struct{}
	lastStall time.Time
}

// InProcessConn implements nats.InProcessConnProvider.
func (c *stallingConn) InProcessConn() (_ net.Conn, err error) {
	c.Conn, err = c.server.InProcessConn()
	c.lastStall = time.Now()
	return c, err
}

// Read implements net.Conn.
func (c *stallingConn) Read(b []byte) (int, error) {
	const reading, stalled = 12 * time.Second, 8 * time.Second
	if time.Since(c.lastStall) > reading {
		select {
		case <-time.After(stalled):
		case <-c.done:
		}
		c.lastStall = time.Now()
	}
	return c.Conn.Read(b)
}
