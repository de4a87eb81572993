package jetstream_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// accounts are those of all servers of a topology: APP has streams.
const accounts = `
accounts { APP { jetstream: enabled, users: [ { user: app, password: pwd } ] }, SYS { users: [ { user: sys, password: pwd } ] } }
system_account: SYS
no_auth_user: app
`

// node starts an embedded server with a configuration, in which the client port
// and the accounts need not be mentioned.
func node(t *testing.T, name, config string) *server.Server {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	text := fmt.Sprintf("server_name: %s\nlisten: \"127.0.0.1:-1\"\n%s", name, config)
	if !strings.Contains(config, "system_account") && !strings.Contains(config, "operator:") {
		text += accounts
	}
	check(t, os.WriteFile(file, []byte(text), 0o600))
	opts, _, err := conf.Load(file)
	check(t, err)
	return harness.StartWithOptions(t, opts)
}

// leafURL returns where spokes reach a server.
func leafURL(t *testing.T, s *server.Server) string {
	t.Helper()
	u := must[*url.URL](t)(url.Parse(s.PortsInfo(time.Minute).LeafNodes[0]))
	return "nats://app:pwd@" + u.Host
}

// A topology is one server with streams and, in other places, some without.
type topology struct {
	streams     *server.Server // in cluster C1
	member      *server.Server // of the same cluster
	far         *server.Server // in cluster C2, behind a gateway
	spoke       *server.Server // a leafnode of the one with streams
	memberSpoke *server.Server // a leafnode of the member
}

func newTopology(t *testing.T) *topology {
	var w topology
	w.streams = node(t, "STREAMS", fmt.Sprintf(`
		jetstream { store_dir: %q, domain: hub }
		gateway { name: C1, listen: "127.0.0.1:-1" }
		leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir())+harness.Cluster{Name: "C1"}.String())
	w.member = node(t, "MEMBER", harness.Cluster{Name: "C1", Routes: []string{w.streams.ClusterAddr().String()}}.String()+`
		gateway { name: C1, listen: "127.0.0.1:-1" }
		leafnodes { listen: "127.0.0.1:-1" }`)
	w.far = node(t, "FAR", fmt.Sprintf(`
		gateway { name: C2, listen: "127.0.0.1:-1", gateways: [ { name: C1, urls: [ "nats://%s" ] } ] }`, w.streams.GatewayAddr()))
	w.spoke = node(t, "SPOKE", fmt.Sprintf(`
		leafnodes { remotes: [ { url: %q, account: APP } ] }`, leafURL(t, w.streams)))
	w.memberSpoke = node(t, "BELOW", fmt.Sprintf(`
		leafnodes { remotes: [ { url: %q, account: APP } ] }`, leafURL(t, w.member)))
	harness.WaitUntil(t, "everybody is connected", func() bool {
		return w.streams.NumRoutes() == 1 && w.member.NumOutboundGateways() == 1 && w.streams.NumOutboundGateways() == 1 &&
			w.far.NumOutboundGateways() == 1 && w.spoke.NumLeafNodes() == 1 && w.memberSpoke.NumLeafNodes() == 1
	})
	return &w
}

// client connects to a server and returns both JetStream APIs of nats.go, the legacy one and the current one. They use
// the given domain unless it is empty.
func client(t *testing.T, s *server.Server, domain string) (nats.JetStreamContext, jetstream.JetStream) {
	t.Helper()
	nc := harness.ConnectTo(t, s.ClientURL())
	if domain == "" {
		return must[nats.JetStreamContext](t)(nc.JetStream()), must[jetstream.JetStream](t)(jetstream.New(nc))
	}
	return must[nats.JetStreamContext](t)(nc.JetStream(nats.Domain(domain))), must[jetstream.JetStream](t)(jetstream.NewWithDomain(nc, domain))
}

// eventually retries a function until it succeeds, since interest takes time to propagate.
func eventually[T any](t *testing.T, what string, call func() (T, error)) T {
	t.Helper()
	var v T
	var err error
	harness.WaitUntil(t, what, func() bool {
		v, err = call()
		return err == nil
	})
	return v
}

// A client reaches the streams from anywhere: a server of the cluster, behind a gateway, behind a leafnode.
//
func TestStreamsFromEverywhere(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := newTopology(t)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		for _, place := range []struct {
			name   string
			server *server.Server
			domain string
		}{{"STREAMS", w.streams, ""}, {"MEMBER", w.member, ""}, {"FAR", w.far, ""}, {"SPOKE", w.spoke, "hub"}} {
			t.Log("from", place.name)
			old, js := client(t, place.server, place.domain)
			eventually(t, "the API is reached", func() (*jetstream.AccountInfo, error) {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				return js.AccountInfo(ctx)
			})
			checkPublishAndPull(ctx, t, js, place.name)
			checkPushConsumers(t, old, place.name)
			checkBucket(ctx, t, js, place.name)
		}
	})
}

// publish publishes until the stream is known here.
func publish(ctx context.Context, t *testing.T, js jetstream.JetStream, subject, data string) {
	t.Helper()
	eventually(t, "the message is stored", func() (*jetstream.PubAck, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return js.Publish(ctx, subject, []byte(data), jetstream.WithMsgID(data))
	})
}

// checkPublishAndPull stores messages and pulls them.
func checkPublishAndPull(ctx context.Context, t *testing.T, js jetstream.JetStream, name string) {
	t.Helper()
	s := must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, AllowDirect: true}))
	const n = 20
	for i := range n {
		publish(ctx, t, js, fmt.Sprintf("%s.%d", name, i), fmt.Sprint(i))
	}
	c := must[jetstream.Consumer](t)(s.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "pull", AckPolicy: jetstream.AckExplicitPolicy}))
	eventually(t, "the consumer is known", func() (jetstream.Msg, error) {
		m, err := c.Next(jetstream.FetchMaxWait(time.Second))
		if err == nil {
			err = errors.Join(m.DoubleAck(ctx), checkMessage(m, name+".0", "0"))
		}
		return m, err
	})
	for i, m := range fetch(t, c, n-1) {
		check(t, checkMessage(m, fmt.Sprintf("%s.%d", name, i+1), fmt.Sprint(i+1)))
		check(t, m.DoubleAck(ctx))
	}
	if info := must[*jetstream.ConsumerInfo](t)(c.Info(ctx)); info.AckFloor.Consumer != n || info.NumAckPending != 0 {
		t.Errorf("after all acknowledgements: %+v", info)
	}
	// The response to a consumer's creation and the interest in its pulls may reach a remote cluster by different
	// paths.
	all := eventually(t, "an ordered consumer is known", func() (list []jetstream.Msg, err error) {
		ordered := must[jetstream.Consumer](t)(s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{}))
		batch := must[jetstream.MessageBatch](t)(ordered.Fetch(n, jetstream.FetchMaxWait(timeout)))
		for m := range batch.Messages() {
			list = append(list, m)
		}
		return list, batch.Error()
	})
	if len(all) != n {
		t.Errorf("an ordered consumer has %d messages", len(all))
	}
	for i, m := range all {
		check(t, checkMessage(m, fmt.Sprintf("%s.%d", name, i), fmt.Sprint(i)))
	}
	if m := must[*jetstream.RawStreamMsg](t)(s.GetLastMsgForSubject(ctx, name+".7")); string(m.Data) != "7" {
		t.Errorf("message 7 is %q", m.Data)
	}
}

// checkMessage returns an error unless a message has this subject and data.
func checkMessage(m jetstream.Msg, subject, data string) error {
	if m.Subject() != subject || string(m.Data()) != data {
		return fmt.Errorf("got %q on %q, want %q on %q", m.Data(), m.Subject(), data, subject)
	}
	return nil
}

// checkPushConsumers has the stream's messages pushed: plainly, to a queue group, and under
// flow control.
func checkPushConsumers(t *testing.T, js nats.JetStreamContext, name string) {
	t.Helper()
	for kind, opts := range map[string][]nats.SubOpt{
		"plain": {nats.ManualAck(), nats.AckExplicit()},
		"group": {nats.ManualAck(), nats.AckExplicit(), nats.DeliverSubject(name + "-deliver")},
		"flow":  {nats.OrderedConsumer(), nats.IdleHeartbeat(time.Second), nats.EnableFlowControl()},
	} {
		queue := ""
		if kind == "group" {
			queue = "q"
		}
		opts = append(opts, nats.BindStream(name))
		var sub *nats.Subscription
		if queue != "" {
			sub = must[*nats.Subscription](t)(js.QueueSubscribeSync(name+".>", queue, opts...))
		} else {
			sub = must[*nats.Subscription](t)(js.SubscribeSync(name+".>", opts...))
		}
		for i := range 20 {
			m := harness.Expect(t, sub, fmt.Sprintf("%s.%d", name, i), fmt.Sprint(i))
			if meta := must[*nats.MsgMetadata](t)(m.Metadata()); meta.Sequence.Stream != uint64(i+1) || meta.Stream != name {
				t.Errorf("%s: message %d: %+v", kind, i, meta)
			}
			if kind != "flow" {
				check(t, m.AckSync())
			}
		}
		check(t, sub.Unsubscribe())
	}
}

// checkBucket writes, reads and watches a bucket.
func checkBucket(ctx context.Context, t *testing.T, js jetstream.JetStream, name string) {
	t.Helper()
	kv := must[jetstream.KeyValue](t)(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name, History: 3}))
	w := must[jetstream.KeyWatcher](t)(kv.WatchAll(ctx))
	if e := harness.Receive(t, "the end of nothing", w.Updates()); e != nil {
		t.Fatalf("the new bucket has %q", e.Key())
	}
	rev := eventually(t, "the bucket is reached", func() (uint64, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return kv.PutString(ctx, "k", "1")
	})
	rev = must[uint64](t)(kv.Update(ctx, "k", []byte("2"), rev))
	if e := must[jetstream.KeyValueEntry](t)(kv.Get(ctx, "k")); string(e.Value()) != "2" || e.Revision() != rev {
		t.Errorf("k is %q at %d", e.Value(), e.Revision())
	}
	for harness.Receive(t, "the update", w.Updates()).Revision() != rev {
	}
	check(t, w.Stop())
}

// A push consumer follows its subscriber from one place to another.
func TestPushFollowsSubscriber(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := newTopology(t)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		_, js := client(t, w.streams, "")
		must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}))
		must[*jetstream.PubAck](t)(js.Publish(ctx, "s", []byte("m1")))
		old, _ := client(t, w.streams, "")
		must[*nats.ConsumerInfo](t)(old.AddConsumer("S", &nats.ConsumerConfig{
			Durable: "push", DeliverSubject: "here", AckPolicy: nats.AckExplicitPolicy,
		}))
		for i, place := range []*server.Server{w.far, w.spoke, w.member, w.memberSpoke, w.far, w.streams} {
			nc := harness.ConnectTo(t, place.ClientURL())
			sub := harness.Subscribe(t, nc, "here")
			m := harness.Expect(t, sub, "s", fmt.Sprintf("m%d", i+1))
			check(t, m.AckSync())
			check(t, sub.Unsubscribe())
			harness.Flush(t, nc)
			harness.WaitUntil(t, "nobody is bound", func() bool {
				return !must[*nats.ConsumerInfo](t)(old.ConsumerInfo("S", "push")).PushBound
			})
			must[*jetstream.PubAck](t)(js.Publish(ctx, "s", fmt.Appendf(nil, "m%d", i+2)))
		}
	})
}

// A wildcard subscriber, on whatever server, does not count as the receiver of a push consumer: messages wait while
// the receiver is away. [jetstream-consumers.md 8]
func TestPushWaitsForItsReceiver(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		w := newTopology(t)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		nc, js := client(t, w.streams, "")
		must[jetstream.Stream](t)(js.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}}))
		for _, place := range []*server.Server{w.streams, w.far, w.spoke, w.member} {
			watcher := harness.ConnectTo(t, place.ClientURL())
			harness.Subscribe(t, watcher, ">")
			harness.AwaitDelivery(t, js.Conn(), watcher, "watched")
		}
		for _, group := range []string{"", "workers"} {
			subject := "receiver" + group
			must[*nats.ConsumerInfo](t)(nc.AddConsumer("S", &nats.ConsumerConfig{
				Durable: "push" + group, DeliverSubject: subject, DeliverGroup: group, AckPolicy: nats.AckNonePolicy, DeliverPolicy: nats.DeliverNewPolicy,
			}))
			must[*jetstream.PubAck](t)(js.Publish(ctx, "s", []byte("waits")))
			receiver := harness.Subscribe
			if group != "" {
				receiver = func(t testing.TB, nc *nats.Conn, subject string) *nats.Subscription {
					return harness.QueueSubscribe(t, nc, subject, group)
				}
			}
			harness.Expect(t, receiver(t, harness.ConnectTo(t, w.streams.ClientURL()), subject), "s", "waits")
		}
	})
}

// A push consumer's deliveries reach an importing account, and a leafnode of that account, with the subject of the
// stored message. That holds even if the import changes subjects. [jetstream-consumers.md 8]
func TestImportedPushShowsStoredSubject(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		hub := node(t, "HUB", fmt.Sprintf(`
		jetstream { store_dir: %q }
		leafnodes { listen: "127.0.0.1:-1" }
		accounts {
			APP { jetstream: enabled, users: [ { user: app, password: pwd } ], exports: [ { stream: "out.>" } ] }
			OTHER { users: [ { user: other, password: pwd } ], imports: [ { stream: { account: APP, subject: "out.*" }, to: "in.$1" } ] }
			SYS { users: [ { user: sys, password: pwd } ] }
		}
		system_account: SYS
		no_auth_user: app`, t.TempDir()))
		leaf := node(t, "LEAF", fmt.Sprintf(`
		leafnodes { remotes: [ { url: %q, account: APP } ] }`, strings.Replace(leafURL(t, hub), "app:", "other:", 1)))
		harness.WaitUntil(t, "the leafnode is connected", func() bool { return hub.NumLeafNodes() == 1 })
		nc, js := client(t, hub, "")
		must[jetstream.Stream](t)(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}}))
		must[*jetstream.PubAck](t)(js.Publish(t.Context(), "s.a", []byte("x")))
		for name, other := range map[string]*nats.Conn{
			"hub":  harness.ConnectTo(t, hub.ClientURL(), nats.UserInfo("other", "pwd")),
			"leaf": harness.ConnectTo(t, leaf.ClientURL()),
		} {
			sub := harness.Subscribe(t, other, "in."+name)
			must[*nats.ConsumerInfo](t)(nc.AddConsumer("S", &nats.ConsumerConfig{Durable: name, DeliverSubject: "out." + name, AckPolicy: nats.AckNonePolicy}))
			harness.Expect(t, sub, "s.a", "x")
		}
	})
}
