package tracing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nats.go/micro"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// expectCounts waits until the flows of senders and subscriptions, except those of the JetStream API, are just these.
// Each is given with its messages, drops and errors.
func expectCounts(t *testing.T, nc *nats.Conn, want ...string) (r *flows.Report) {
	t.Helper()
	var got []string
	defer func() {
		if !slices.Equal(got, want) {
			t.Logf("got %q", got)
		}
	}()
	slices.Sort(want)
	harness.WaitUntil(t, fmt.Sprintf("the flows are %q", want), func() bool {
		r, got = askFlows(t, nc, flows.Query{}), nil
		for _, f := range r.Flows {
			if f.Role != flows.Consume && !strings.HasPrefix(f.Subject, api.Prefix) {
				got = append(got, fmt.Sprintf("%s %s %s %s %d/%d/%d", f.Account, f.Client, f.Role, f.Subject, f.Messages, f.Dropped, f.Errors))
			}
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
	return r
}

func connectWithOwnInbox(t *testing.T, srv harness.Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, append(options, nats.UserInfo("a", "a"), nats.Name("app"), nats.CustomInboxPrefix("my.box"))...)
}

// servePrices responds after 100 ms, with an error to price.13, and not at all to price.0.
func servePrices(t *testing.T, nc *nats.Conn) {
	t.Helper()
	handle := func(r micro.Request) {
		time.AfterFunc(100*time.Millisecond, func() {
			switch r.Subject() {
			case "price.0":
			case "price.13":
				r.Error("500", "unlucky", nil)
			default:
				r.Respond(nil)
			}
		})
	}
	endpoint := &micro.EndpointConfig{Subject: "price.*", Handler: micro.HandlerFunc(handle)}
	testutil.Must(micro.AddService(nc, micro.Config{Name: "prices", Version: "1.0.0", Endpoint: endpoint}))
	harness.Flush(t, nc)
}

func TestRequestsAreCountedOnBothSides(t *testing.T) {
	pairs := map[string]func(t *testing.T) (near, far harness.Server){
		"route": func(t *testing.T) (near, far harness.Server) {
			c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
			return c.Servers[0], c.Servers[1]
		},
		"gateway": func(t *testing.T) (near, far harness.Server) {
			const config = `server_name: %s, gateway { name: %[1]s, listen: %q, gateways: [{name: %s, url: "nats://%s"}] }`
			east, west := harness.FreeAddr(t), harness.FreeAddr(t)
			near = harness.StartEmbedded(t, flowsAccounts+fmt.Sprintf(config, "E", east, "W", west))
			return near, harness.StartEmbedded(t, flowsAccounts+fmt.Sprintf(config, "W", west, "E", east))
		},
		"leafnode": func(t *testing.T) (near, far harness.Server) {
			const remotes = `leafnodes { remotes: [{url: "nats://a:a@%s", account: A}] }`
			near = harness.StartEmbedded(t, "server_name: HUB"+flowsAccounts+`leafnodes { listen: "127.0.0.1:-1" }`)
			return near, harness.StartEmbedded(t, "server_name: LEAF"+flowsAccounts+fmt.Sprintf(remotes, near.LeafAddr()))
		},
	}
	for name, start := range pairs {
		for user, prefix := range map[string]string{"a": "price", "b": "ask"} { // b is behind an import
			if name == "leafnode" && user == "b" {
				continue // the connection has only the account A
			}
			t.Run(name+"/"+user, func(t *testing.T) {
				harness.Simulate(t, func(t *testing.T) {
					near, far := start(t)
					servePrices(t, connectWithName(t, far, user, "pricing"))
					app, old := connectWithOwnInbox(t, near), connectWithOwnInbox(t, near, nats.UseOldRequestStyle())
					time.Sleep(10 * time.Second) // until the link is up, and has the interest
					harness.Request(t, app, prefix+".1", "")
					harness.Request(t, old, prefix+".2", "")
					harness.Request(t, app, prefix+".13", "")
					if _, err := app.Request(prefix+".0", nil, 6*time.Second); err == nil {
						t.Fatal("the request has had a response")
					}
					admin := connectWithName(t, near, "sys", "")
					r := expectCounts(t, admin, "A app send "+prefix+".* 4/0/2", strings.ToUpper(user)+" pricing receive price.* 4/0/2")
					for _, f := range r.Flows {
						if f.Took.Count() != 3 || !isNear(f.Took.Quantile(0.5), 100*time.Millisecond) {
							t.Errorf("%+v has the times %+v", f.Key, f.Took)
						}
					}
				})
			})
		}
	}
}

func TestBucketsShowNoKeysAndConsumersNoInboxes(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc, ctx := connectWithOwnInbox(t, c.Servers[0]), t.Context()
		js := testutil.Must(jetstream.New(nc))
		kv := testutil.Must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "users", Replicas: 3}))
		watcher := testutil.Must(kv.Watch(ctx, "secret", jetstream.UpdatesOnly()))
		testutil.Must(kv.Put(ctx, "secret", nil))
		harness.Receive(t, "the update", watcher.Updates())
		testutil.Must(kv.Get(ctx, "secret"))
		if _, err := kv.Update(ctx, "secret", nil, 7); err == nil {
			t.Fatal("the stream has taken an update of the wrong revision")
		}
		files := testutil.Must(js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"}))
		testutil.Must(files.PutString(ctx, "secret", "data"))
		testutil.Must(files.GetString(ctx, "secret"))
		ordered := testutil.Must(js.OrderedConsumer(ctx, "KV_users", jetstream.OrderedConsumerConfig{}))
		testutil.Must(ordered.Next())
		time.Sleep(20 * time.Second) // for heartbeats
		watcher.Stop()

		r := expectCounts(t, nc, "A app send $KV.users.> 2/0/0", "A app send $O.files.> 2/0/0")
		expectNoMention(t, r, "secret", "c2VjcmV0", "my.box", "MSG.NEXT")
	})
}

// The stream responds, so the subscribers need not.
func TestListenersToStreamHaveNoErrors(t *testing.T) {
	for name, start := range map[string]func(t *testing.T) harness.Server{
		"standalone": func(t *testing.T) harness.Server {
			return harness.StartEmbedded(t, flowsAccounts+storeConfig(t.TempDir()))
		},
		"cluster": func(t *testing.T) harness.Server {
			return harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts}).Servers[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Simulate(t, func(t *testing.T) {
				srv := start(t)
				harness.Subscribe(t, connectWithName(t, srv, "a", "audit"), "orders.>")
				harness.QueueSubscribe(t, connectWithName(t, srv, "a", "indexer"), "orders.*", "q")
				harness.QueueSubscribe(t, connectWithName(t, srv, "a", "stuck"), "work", "q")
				nc := connectWithName(t, srv, "a", "app")
				js := testutil.Must(jetstream.New(nc))
				testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.>"}}))
				testutil.Must(js.Publish(t.Context(), "orders.1", nil))
				if _, err := nc.Request("work", nil, 20*time.Second); err == nil {
					t.Fatal("the request has had a response")
				}
				expectCounts(t, nc, "A app send orders.* 1/0/0", "A audit receive orders.> 1/0/0", "A indexer receive orders.* 1/0/0",
					"A app send work 1/0/1", "A stuck receive work 1/0/0")
			})
		})
	}
}

func TestDevicesAndMappedSubjectsAreCounted(t *testing.T) {
	srv := harness.StartEmbedded(t, "server_name: M"+flowsAccounts+storeConfig(t.TempDir())+"\nmqtt { listen: \"127.0.0.1:-1\" }")
	exchange := func(c *harness.MQTTClient, p harness.MQTTPacket, response byte) {
		t.Helper()
		if err := c.Exchange(p, response); err != nil {
			t.Fatal(err)
		}
	}
	display := harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: "display", User: "a", Password: "a"})
	exchange(display, harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: "open/+", QoS: 1}, harness.MQTTSuback)
	for _, id := range []string{"sensor-1001", "sensor-1002"} {
		sensor := harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: id, User: "a", Password: "a"})
		for _, topic := range []string{"old/" + id, "lost/" + id} {
			if err := sensor.Send(harness.MQTTPacket{Type: harness.MQTTPublish, Topic: topic}); err != nil {
				t.Fatal(err)
			}
			exchange(sensor, harness.MQTTPacket{Type: harness.MQTTPublish, ID: 1, Topic: topic, QoS: 1}, harness.MQTTPuback)
		}
	}
	nc := connectWithName(t, srv, "a", "app")
	send(t, nc, "old.7", 3)
	expectCounts(t, nc, "A sensor-* send old.* 4/0/0", "A sensor-* send lost.* 4/4/0", "A app send old.* 3/0/0", "A display receive open.* 7/0/0")
}

func TestWebSocketClientsAreCounted(t *testing.T) {
	srv := harness.StartEmbedded(t, flowsAccounts+`websocket { listen: "127.0.0.1:-1", no_tls: true, compression: true }`)
	browser := harness.ConnectTo(t, srv.WebSocketURL(), nats.UserInfo("a", "a"), nats.Name("browser"), nats.Compression(true))
	harness.Subscribe(t, browser, "news")
	send(t, browser, "clicks", 50)
	nc := connectWithName(t, srv, "a", "app")
	send(t, nc, "news", 70)
	expectCounts(t, nc, "A browser send clicks 50/50/0", "A browser receive news 70/0/0", "A app send news 70/0/0")
}
