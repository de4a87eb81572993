package outages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// Servers is the size of the cluster, the number of replicas, and the number of clients of each activity.
	Servers = 3

	defaultInterval = 50 * time.Millisecond
	// settleLimit bounds the wait for applications to resume. It exceeds the default ack wait and two missed
	// heartbeats.
	settleLimit = 45 * time.Second
	// aftermath is how long a measurement goes on after its operation.
	aftermath = 2 * time.Second
)

// The streams, and what is in them.
const (
	orders      = "ORDERS"
	bucket      = "settings"
	objectStore = "files"

	feedSubject    = "orders.feed"
	publishSubject = "orders.new"
	feedKey        = "feed"
)

// Streams are the names of the streams that the activities use.
var Streams = []string{orders, "KV_" + bucket, "OBJ_" + objectStore}

// Config says how to reach a cluster, and what to run on it.
type Config struct {
	// Connect returns a connection to an account with JetStream. The connection knows all servers and begins with the
	// given one, counted from 0. The activity is "feed" for the connections that give the others something to receive.
	Connect func(activity string, first int) (*nats.Conn, error)
	// Activities are usually [Activities], or some of them.
	Activities []Activity
	// Interval is the time between two calls of a client, and between two messages for the consumers. Zero means 50 ms.
	Interval time.Duration
	// Logf, if not nil, is told of each error, disconnect and standstill over half a second.
	Logf func(format string, v ...any)
	// NoAsyncRetries makes an asynchronous publish fail at "no responders", which a kill may cause. nats.go would send
	// it again after 250 ms, behind later ones, and CheckStream would blame the servers for that order.
	NoAsyncRetries bool
}

// Applications are the running activities.
type Applications struct {
	config  Config
	ctx     context.Context
	cancel  func()
	ledger  ledger
	js      jetstream.JetStream // of the first feed
	clients []*Client
	meters  []*meter // one for each activity
}

// Start creates the streams, and returns when each client has made progress.
func Start(config Config) (*Applications, error) {
	config.Interval = cmp.Or(config.Interval, defaultInterval)
	if config.Logf == nil {
		config.Logf = func(string, ...any) {}
	}
	a := &Applications{config: config}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	if err := a.start(); err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

func (a *Applications) start() error {
	for i := range Servers {
		c, err := a.connect("feed", i, new(meter))
		if err == nil && i == 0 {
			a.js = c.js
			err = retry(func() error { return createStreams(a.ctx, c.js) })
		}
		if err != nil {
			return err
		}
		go c.feed()
		time.Sleep(a.config.Interval) // so that the feeds take turns
	}
	for _, activity := range a.config.Activities {
		m := &meter{activity: activity.Name}
		a.meters = append(a.meters, m)
		for i := range Servers {
			c, err := a.connect(activity.Name, i, m)
			if err == nil {
				err = activity.Start(c)
			}
			if err != nil {
				return fmt.Errorf("start %s: %w", activity.Name, err)
			}
		}
	}
	return a.awaitProgress()
}

func (a *Applications) connect(activity string, first int, m *meter) (*Client, error) {
	nc, err := a.config.Connect(activity, first)
	if err != nil {
		return nil, err
	}
	c := &Client{Name: fmt.Sprint(activity, first), First: first, apps: a, ctx: a.ctx, nc: nc, meter: m}
	a.clients = append(a.clients, c)
	nc.SetDisconnectErrHandler(func(*nats.Conn, error) { c.noteDisconnect() })
	nc.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { a.config.Logf("%s: %v", c.Name, err) })
	c.js, err = jetstream.New(nc)
	return c, err
}

func createStreams(ctx context.Context, js jetstream.JetStream) error {
	_, streamErr := js.CreateStream(ctx, jetstream.StreamConfig{Name: orders, Subjects: []string{"orders.*"}, Replicas: Servers})
	_, storeErr := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: objectStore, Replicas: Servers})
	kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucket, Replicas: Servers})
	if err == nil {
		_, err = kv.PutString(ctx, feedKey, "1")
	}
	return errors.Join(streamErr, storeErr, err)
}

// feed gives the consumers and watchers something to receive. It waits for no acknowledgement, so it never stands
// still.
func (c *Client) feed() {
	for n := 1; c.ctx.Err() == nil; n++ {
		c.Report(errors.Join(c.nc.Publish(feedSubject, c.payload(n)), c.nc.Publish("$KV."+bucket+"."+feedKey, []byte("1"))))
		time.Sleep(Servers * c.apps.config.Interval)
	}
}

// Measure calls operation, waits for the applications to resume, and returns a result for each activity. The error is
// that of the operation.
func (a *Applications) Measure(kind Kind, operation func() error) ([]Result, error) {
	for _, m := range a.meters {
		m.begin(kind)
	}
	if err := operation(); err != nil {
		return nil, err
	}
	time.Sleep(aftermath)
	if err := a.awaitProgress(); err != nil {
		a.config.Logf("%v", err) // the results show it as a standstill
	}
	var results []Result
	for _, m := range a.meters {
		results = append(results, m.end())
	}
	return results, nil
}

// awaitProgress waits until each client has made progress.
func (a *Applications) awaitProgress() error {
	began := time.Now()
	for _, m := range a.meters {
		for !m.hasProgressSince(began) {
			if time.Since(began) > settleLimit {
				return fmt.Errorf("%s makes no progress for %v", m.activity, settleLimit)
			}
			time.Sleep(a.config.Interval)
		}
	}
	return nil
}

// Close stops the activities and closes their connections. A call that waits for a message ends later, by its timeout.
func (a *Applications) Close() {
	a.cancel()
	time.Sleep(a.config.Interval) // for the requests under way
	for _, c := range a.clients {
		if c.stop != nil {
			c.stop()
		}
		c.nc.Close()
	}
}
