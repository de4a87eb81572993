package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/server"
)

// demoPublisher is a client that publishes for as long as the demo is kept running.
type demoPublisher struct {
	server, user, name, subject string
	perSecond                   float64 // on average
	payloadBytes                int
	traceparent                 bool // the client behaves as if it used OpenTelemetry
}

// demoPublishers generate traffic for each view of the web UI. The last two publish messages that get dropped.
var demoPublishers = []demoPublisher{
	{"EAST-1", "shop", "webshop", "orders.new", 24, 300, false},
	{"WEST-2", "shop", "courier", "orders.shipped", 16, 120, false},
	{"EAST-3", "shop", "inventory", "stock.levels", 20, 2000, false},
	{"EAST-2", "billing", "checkout", "paid.card", 20, 200, false},
	{"WEST-1", "billing", "bank", "paid.transfer", 1, 200, true},
	{"WEST-3", "shop", "old-app", "order.new", 1, 300, false},
	{"EAST-2", "apprentice", "training", "orders.cancel", 0.4, 40, false},
}

const (
	demoTick          = 100 * time.Millisecond // how often the publishers send
	demoRetention     = 10 * time.Minute       // keeps the streams from growing for as long as the demo runs
	demoBatchInterval = 45 * time.Second       // how often the consumer "reports" catches up
	demoSetupTimeout  = 30 * time.Second       // includes the election of a leader
)

// hasBackgroundTraffic reports whether the demo has background traffic. With --fault it has none, so that the fault stands out.
func (d *demoFlags) hasBackgroundTraffic() bool { return d.keepRunning && d.fault == "" }

// servers returns the servers to start. If the demo has background traffic, all servers of the cluster EAST run
// JetStream, the account SHOP has its messages sampled for tracing, and the account BILLING has a trace destination. With
// --opaque, the clusters form one tracing domain. fault may be nil.
func (d *demoFlags) servers(fault *demoFault) (list []demoServer) {
	for _, s := range demoServers {
		list = append(list, demoServer{s.name, func(running map[string]*server.Server) string {
			config, traceOptions := s.config(running), ""
			if fault != nil {
				config = fault.withAddedUser(config)
			}
			if d.opaque && s.name == "EDGE" {
				config = withoutDemoImports(config)
			} else if d.opaque {
				config, traceOptions = withDemoInsiderUser(config), demoDomain
			}
			if d.hasBackgroundTraffic() {
				config = strings.Replace(config, "BILLING {", `BILLING { msg_trace: { dest: "traces" }`, 1)
				if strings.HasPrefix(s.name, "EAST") {
					config += fmt.Sprintf("\njetstream { store_dir: \"%s/%s\", cluster_size: 3 }", demoDirPlaceholder, s.name)
				}
				traceOptions += "\n" + `sample: [ {account: SHOP, subject: "orders.>", rate: 1}, {account: SHOP, subject: "order.*", rate: 1} ]`
			}
			return config + "\ntrace { " + traceOptions + " }"
		}})
	}
	return list
}

// demoTraffic runs the clients that keep the demo busy.
type demoTraffic struct {
	system     *demoSystem
	done       <-chan struct{}
	goroutines group.Group
}

// startTraffic starts publishers, consumers and a slow subscriber. The caller must call stop, also after an error.
func (s *demoSystem) startTraffic() (stop func(), err error) {
	done := make(chan struct{})
	t := &demoTraffic{system: s, done: done}
	stop = func() { close(done); t.goroutines.Wait() }
	if err := t.startStreamTraffic(); err != nil {
		return stop, fmt.Errorf("streams: %w", err)
	}
	nc, err := s.connectQuietly("EAST-3", "shop", "dashboard", nats.InProcessServer(&stallingConn{server: s.servers["EAST-3"], done: done}))
	if err != nil {
		return stop, err
	}
	if _, err := nc.Subscribe("stock.>", func(*nats.Msg) {}); err != nil {
		return stop, err
	}
	if err := nc.FlushTimeout(demoSetupTimeout); err != nil {
		return stop, err
	}
	for i, p := range demoPublishers {
		if err := t.startPublisher(p, time.Duration(37+17*i)*time.Second); err != nil {
			return stop, err
		}
	}
	return stop, nil
}

// connectQuietly connects a client that ignores asynchronous errors, since some of the demo's clients are meant to be refused.
func (s *demoSystem) connectQuietly(server, user, name string, options ...nats.Option) (*nats.Conn, error) {
	nc, err := nats.Connect(s.servers[server].ClientURL(), append(options, nats.Name(name), nats.UserInfo(user, "demo"),
		nats.Timeout(demoTimeout), nats.NoReconnect(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))...)
	if err != nil {
		return nil, fmt.Errorf("client %q: %w", name, err)
	}
	s.clients = append(s.clients, nc)
	return nc, nil
}

// runPeriodically calls work at the given interval until the traffic stops.
func (t *demoTraffic) runPeriodically(interval time.Duration, work func()) {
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
func (t *demoTraffic) startPublisher(p demoPublisher, period time.Duration) error {
	nc, err := t.system.connectQuietly(p.server, p.user, p.name)
	if err != nil {
		return err
	}
	m, began, due := &nats.Msg{Subject: p.subject, Data: make([]byte, p.payloadBytes)}, time.Now(), 1.0
	t.runPeriodically(demoTick, func() {
		load := 1 + 0.4*math.Sin(2*math.Pi*time.Since(began).Seconds()/period.Seconds())
		for due += p.perSecond * demoTick.Seconds() * load * (0.5 + rand.Float64()); due >= 1; due-- {
			if p.traceparent {
				m.Header = nats.Header{"traceparent": {fmt.Sprintf("00-%016x%016x-%016x-01", rand.Uint64(), rand.Uint64(), rand.Uint64())}}
			}
			_ = nc.PublishMsg(m) // fails only if somebody has disconnected this client
		}
	})
	return nil
}

// startStreamTraffic adds a replicated stream with two consumers: one that keeps up, and one that works in batches.
func (t *demoTraffic) startStreamTraffic() error {
	nc, err := t.system.connectQuietly("EAST-1", "billing", "bookkeeper")
	if err != nil {
		return err
	}
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), demoSetupTimeout)
	defer cancel()
	invoices := demoStream
	invoices.MaxAge = demoRetention
	if _, err := js.UpdateStream(ctx, invoices); err != nil {
		return err
	}
	payments, err := createDemoStream(ctx, js, jetstream.StreamConfig{Name: "PAYMENTS", Subjects: []string{"paid.*"}, Replicas: 3, MaxAge: demoRetention})
	if err != nil {
		return err
	}
	for name, interval := range map[string]time.Duration{"ledger": time.Second, "reports": demoBatchInterval} {
		c, err := payments.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: name})
		if err != nil {
			return err
		}
		t.runPeriodically(interval, func() {
			const batchSize = 5000
			if batch, err := c.FetchNoWait(batchSize); err == nil {
				for m := range batch.Messages() {
					_ = m.Ack() // if this fails, the message is redelivered in a later batch
				}
			}
		})
	}
	return nil
}

// createDemoStream creates a stream. It retries until ctx ends, because the servers may still be forming their cluster.
func createDemoStream(ctx context.Context, js jetstream.JetStream, config jetstream.StreamConfig) (jetstream.Stream, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, demoTimeout)
		s, err := js.CreateStream(attempt, config)
		cancel()
		if err == nil {
			return s, nil
		}
		select {
		case <-time.After(demoTick):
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
