package simulation

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// stops are the two orderly ways to stop a server. They must treat clients alike.
var stops = map[string]func(*server.Server){"signal": (*server.Server).DrainAndShutdown, "lame duck": (*server.Server).LameDuckShutdown}

const shortLameDuck = "lame_duck_grace_period: 100ms, lame_duck_duration: 30s\n"

func forEachStop(t *testing.T, test func(t *testing.T, stop func(*server.Server))) {
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) { inBubble(t, func(t *testing.T) { test(t, stop) }) })
	}
}

// newTrio starts a cluster of three servers with a round trip of 4 ms, and without clients.
func newTrio(t *testing.T, config string) *cluster {
	config += shortLameDuck + withAccounts("enabled") + inCluster("C", 1, 2, 3)
	return prepareForStops(newSystem(t, config, config, config))
}

func prepareForStops(c *cluster) *cluster {
	for _, n := range c.nodes {
		n.limitLinks(0, 4*time.Millisecond)
		n.client.Close()
	}
	time.Sleep(5 * time.Second) // for the links
	return c
}

// timeStop stops the server, and returns how long that took.
func (n *node) timeStop(stop func(*server.Server)) time.Duration {
	began := time.Now()
	stop(n.server)
	return time.Since(began)
}

// firstRunning connects a client to the first of these servers that accepts it.
type firstRunning []*node

func (nodes firstRunning) InProcessConn() (nc net.Conn, err error) {
	for _, n := range nodes {
		nc, err = n.server.InProcessConn()
		if err == nil {
			break
		}
	}
	return nc, err
}

// connect makes a client that begins on this server, and needs 3 ms to move to the next running one.
func (n *node) connect(opts ...nats.Option) *nats.Conn {
	order := firstRunning(slices.Concat([]*node{n}, n.nodes))
	opts = append([]nats.Option{
		nats.InProcessServer(order), nats.UserInfo("app", "x"), nats.ReconnectWait(3 * time.Millisecond), nats.ReconnectJitter(0, 0),
	}, opts...)
	nc := testutil.Must(nats.Connect("", opts...))
	n.t.Cleanup(nc.Close)
	return nc
}

func ask(nc *nats.Conn, subject, body string) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	return nc.RequestWithContext(ctx, subject, []byte(body))
}

// serve responds to each request with its body, after the delay. It returns the number of requests.
func serve(nc *nats.Conn, subject, queue string, delay time.Duration) *atomic.Int64 {
	count := new(atomic.Int64)
	testutil.Must(nc.QueueSubscribe(subject, queue, func(m *nats.Msg) {
		count.Add(1)
		time.AfterFunc(delay, func() { m.Respond(m.Data) })
	}))
	time.Sleep(100 * time.Millisecond)
	return count
}

// keepCalling calls f with 1, 2, 3 and so on until end is called, which returns the number of calls. No call may fail
// or take a second.
func keepCalling(t *testing.T, pause time.Duration, f func(i int) error) (end func() int) {
	var isEnded atomic.Bool
	var running sync.WaitGroup
	calls := 0
	running.Go(func() {
		for ; !isEnded.Load(); time.Sleep(pause) {
			calls++
			began := time.Now()
			if err := f(calls); err != nil || time.Since(began) >= time.Second {
				t.Errorf("call %d returns %v after %v", calls, err, time.Since(began))
				return
			}
		}
	})
	time.Sleep(100 * time.Millisecond)
	return func() int {
		time.Sleep(200 * time.Millisecond)
		isEnded.Store(true)
		running.Wait()
		return calls
	}
}

// rawClient speaks the protocol by hand.
type rawClient struct {
	net.Conn
	in *bufio.Reader
}

func (n *node) connectRaw(operations string) rawClient {
	nc := testutil.Must(n.server.InProcessConn())
	n.t.Cleanup(func() { nc.Close() })
	fmt.Fprint(nc, `CONNECT {"user":"app","pass":"x","verbose":false,"pedantic":false,"headers":true,"no_responders":true}`+"\r\n"+operations)
	return newRawClient(nc)
}

func newRawClient(nc net.Conn) rawClient { return rawClient{nc, bufio.NewReader(nc)} }

// read returns what the server sends until it closes, or for the given time.
func (c rawClient) read(limit time.Duration) string {
	c.SetReadDeadline(time.Now().Add(limit))
	text, _ := io.ReadAll(c.in)
	return string(text)
}

// A server without clients hands over what it leads before it goes. [C-26] [JC-92]
func TestStopHandsOverWithoutClients(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		c := newTrio(t, withJetStream)
		leaving, staying := c.nodes[0], c.nodes[1]
		leaving.client = leaving.connect()
		leaving.createStream("S", object{})
		leaving.client.Close()
		staying.client = staying.connect()
		end := keepCalling(t, time.Millisecond, func(int) error {
			_, err := staying.request("S", nil, requestTimeout)
			return err
		})
		if took := leaving.timeStop(stop); took > 500*time.Millisecond {
			t.Errorf("the stop took %v", took)
		}
		if calls, stored := end(), staying.callAPI("STREAM.INFO.S", nil).State.Messages; stored != calls {
			t.Errorf("%d of %d messages are stored", stored, calls)
		}
	})
}

// A client stays until the requests that it has sent or received before the stop are answered. [C-27]
func TestStopWaitsForOpenRequests(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		c := newTrio(t, "")
		leaving, staying := c.nodes[0], c.nodes[1]
		serve(staying.connect(), "there", "", 2*time.Second)
		serve(leaving.connect(nats.NoReconnect()), "here", "q", 2*time.Second)
		var asking sync.WaitGroup
		for subject, nc := range map[string]*nats.Conn{"there": leaving.connect(nats.NoReconnect()), "here": staying.connect()} {
			asking.Go(func() {
				if _, err := ask(nc, subject, ""); err != nil {
					t.Errorf("%s: %v", subject, err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		if took := leaving.timeStop(stop); took > 2500*time.Millisecond {
			t.Errorf("the stop took %v", took)
		}
		asking.Wait()
	})
}

// Each request of a client that is never quiet is executed and answered once. [C-28]
func TestStopWithBusyRequesters(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		c := newTrio(t, "")
		executed := serve(c.nodes[2].connect(), "echo", "", 3*time.Millisecond)
		var ends []func() int
		for _, nc := range []*nats.Conn{c.nodes[0].connect(), c.nodes[0].connect(nats.UseOldRequestStyle())} {
			for range 2 {
				ends = append(ends, keepCalling(t, 0, func(i int) error {
					m, err := ask(nc, "echo", strconv.Itoa(i))
					if err == nil && string(m.Data) != strconv.Itoa(i) {
						err = fmt.Errorf("the response %q", m.Data)
					}
					return err
				}))
			}
		}
		stop(c.nodes[0].server)
		calls := 0
		for _, end := range ends {
			calls += end()
		}
		if n := executed.Load(); int(n) != calls {
			t.Errorf("%d executions of %d requests", n, calls)
		}
	})
}

// A queue group loses no request, wherever its other member is. That member may be on the stopping server too. [C-27]
func TestStopKeepsQueueGroupsServed(t *testing.T) {
	common := shortLameDuck + withAccounts("enabled")
	inA := common + asHub + inCluster("A", 1, 2) + withGateway("A", "B", 3)
	for name, other := range map[string]int{"same server": 0, "route": 1, "gateway": 2, "leafnode": 3} {
		t.Run(name, func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				c := prepareForStops(newSystem(t, inA, inA, common+withGateway("B", "A", 2), common+asLeafOf(2)))
				first := serve(c.nodes[0].connect(nats.ReconnectWait(300*time.Millisecond)), "work.*", "q", 20*time.Millisecond)
				second := serve(c.nodes[other].connect(nats.ReconnectWait(300*time.Millisecond)), "work.*", "q", 20*time.Millisecond)
				nc := c.nodes[1].connect()
				end := keepCalling(t, 0, func(int) error {
					_, err := ask(nc, "work.a", "")
					return err
				})
				stop(c.nodes[0].server)
				if calls := end(); int(first.Load()+second.Load()) != calls {
					t.Errorf("%d and %d executions of %d requests", first.Load(), second.Load(), calls)
				}
			})
		})
	}
}

// sequence checks that the messages 1, 2, 3 and so on arrive in this order, each within a second of the one before.
type sequence struct {
	t    *testing.T
	name string

	mu     sync.Mutex
	last   int
	lastAt time.Time
}

func (s *sequence) add(body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, _ := strconv.Atoi(string(body))
	if gap := time.Since(s.lastAt); n != s.last+1 || (n > 1 && gap >= time.Second) {
		s.t.Errorf("%s: message %d comes %v after message %d", s.name, n, gap, s.last)
	}
	s.last, s.lastAt = n, time.Now()
}

func (s *sequence) awaitLast(c *cluster, want int) {
	c.await("the last message of "+s.name, time.Second, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.last == want
	})
}

// Deliveries are under way at all times. Each kind of consumer gets each message once and in order. [JC-160] [JC-161]
// [L-39]
func TestStopLosesNoDelivery(t *testing.T) {
	durable := func(nc *nats.Conn, name string) jetstream.Consumer {
		return testutil.Must(testutil.Must(jetstream.New(nc)).CreateConsumer(context.Background(), "S", jetstream.ConsumerConfig{Durable: name}))
	}
	consumers := map[string]func(nc *nats.Conn, name string, handle func([]byte)){
		"consume": func(nc *nats.Conn, name string, handle func([]byte)) {
			testutil.Must(durable(nc, name).Consume(func(m jetstream.Msg) { handle(m.Data()); m.Ack() }))
		},
		"fetch": func(nc *nats.Conn, name string, handle func([]byte)) {
			for c := durable(nc, name); !nc.IsClosed(); {
				if batch, err := c.Fetch(20); err == nil {
					for m := range batch.Messages() {
						handle(m.Data())
						m.Ack()
					}
				}
			}
		},
		"ordered": func(nc *nats.Conn, _ string, handle func([]byte)) {
			c := testutil.Must(testutil.Must(jetstream.New(nc)).OrderedConsumer(context.Background(), "S", jetstream.OrderedConsumerConfig{}))
			testutil.Must(c.Consume(func(m jetstream.Msg) { handle(m.Data()) }))
		},
		"push": func(nc *nats.Conn, name string, handle func([]byte)) {
			testutil.Must(testutil.Must(nc.JetStream()).Subscribe("S", func(m *nats.Msg) { handle(m.Data) }, nats.Durable(name)))
		},
		"ordered-push": func(nc *nats.Conn, _ string, handle func([]byte)) { // as in watchers and object stores
			testutil.Must(testutil.Must(nc.JetStream()).Subscribe("S", func(m *nats.Msg) { handle(m.Data) }, nats.OrderedConsumer()))
		},
	}
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		common := shortLameDuck + withAccounts("enabled") + "default_js_domain {APP: \"\"}\n"
		hub := common + withJetStream + asHub + inCluster("C", 1, 2, 3)
		spoke := common + "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls("app:x@", 7422, []int{1, 2}) + "}]}\n"
		c := prepareForStops(newSystem(t, hub, hub, hub, spoke))
		leader := c.nodes[2]
		leader.client = leader.connect()
		leader.createStream("S", object{})
		var sequences []*sequence
		for kind, consume := range consumers {
			for _, n := range []*node{c.nodes[0], c.nodes[3]} { // the stopping server, and its spoke
				s := &sequence{t: t, name: kind + "-" + n.name}
				sequences = append(sequences, s)
				go consume(n.connect(), s.name, s.add)
			}
		}
		time.Sleep(time.Second)
		end := keepCalling(t, 2*time.Millisecond, func(i int) error { return leader.client.Publish("S", []byte(strconv.Itoa(i))) })
		stop(c.nodes[0].server)
		calls := end()
		for _, s := range sequences {
			s.awaitLast(c, calls)
		}
	})
}

// A pull that has waited since before the stop gets nothing while its client is away. What the client writes after the
// close is published, and the responses reach its inbox on another server once. [C-28] [JC-161]
func TestStopPassesOnLateResponses(t *testing.T) {
	const subscribe, pull = "SUB _INBOX.a.* 1\r\nSUB _INBOX.b 2\r\n", "PUB $JS.API.CONSUMER.MSG.NEXT.S.C _INBOX.b 1\r\n7\r\n"
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		c := newTrio(t, withJetStream)
		leaving, leader := c.nodes[0], c.nodes[2]
		leader.client = leader.connect()
		leader.createStream("S", object{})
		js := testutil.Must(jetstream.New(leader.client))
		consumer := testutil.Must(js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C"}))
		serve(leader.client, "quick", "", 0)
		serve(leader.client, "slow", "", 2200*time.Millisecond)
		before := leaving.connectRaw(subscribe + pull)
		time.Sleep(time.Minute)

		go stop(leaving.server)
		if text := before.read(time.Minute); strings.Contains(text, "_INBOX.b") {
			t.Errorf("the pull ends: %q", text)
		}
		fmt.Fprint(before, "PUB quick _INBOX.a.1 2\r\nr1\r\nPUB slow _INBOX.a.2 2\r\nr2\r\n"+
			"PUB $JS.API.STREAM.INFO.S _INBOX.a.4 0\r\n\r\nPUB S _INBOX.a.5 0\r\n\r\n"+pull)
		before.Close()
		time.Sleep(2 * time.Second) // the reconnect wait behind a load balancer
		if info := testutil.Must(consumer.Info(t.Context())); info.NumWaiting != 0 || info.NumPending != 1 {
			t.Errorf("%d pulls wait, and %d messages", info.NumWaiting, info.NumPending)
		}
		text := c.nodes[1].connectRaw(subscribe).read(time.Second)
		for _, want := range []string{
			"_INBOX.a.1 1 2\r\nr1", "_INBOX.a.2 1 2\r\nr2", "stream_info_response", `"seq":1`, "MSG S 2 $JS.ACK.",
		} {
			if n := strings.Count(text, want); n != 1 {
				t.Errorf("%q arrives %d times in %q", want, n, text)
			}
		}
		leaving.server.WaitForShutdown()
	})
}

// A client cannot reach a subject that it is denied by responding to its own late request. [C-28]
func TestStopPassesOnNothingThatIsDenied(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := `authorization {users: [{user: app, password: x, permissions: {publish: {deny: "orders.paid"}}}]}` + "\n" + inCluster("C", 1, 2)
		c := prepareForStops(newSystem(t, config, config))
		accomplice := c.nodes[1].connect()
		serve(accomplice, "echo", "", 0)
		paid := testutil.Must(accomplice.SubscribeSync("orders.paid"))
		raw := c.nodes[0].connectRaw("SUB orders.paid 1\r\n")
		time.Sleep(time.Second)
		go c.nodes[0].server.DrainAndShutdown()
		raw.read(time.Minute)
		fmt.Fprint(raw, "PUB echo orders.paid 0\r\n\r\n")
		c.nodes[0].server.WaitForShutdown()
		if n, _, _ := paid.Pending(); n != 0 {
			t.Errorf("%d messages on the denied subject", n)
		}
	})
}

// The consumer forgets an ended pull, even if it has had nothing to deliver meanwhile. [JC-161]
func TestStopLeavesNoPullBehind(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		leader := c.nodes[2]
		leader.client = leader.connect()
		leader.createStream("S", object{})
		js := testutil.Must(jetstream.New(c.nodes[0].connect()))
		consumer := testutil.Must(js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C"}))
		testutil.Must(consumer.Consume(func(jetstream.Msg) {}, jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) {
			if err != jetstream.ErrConnectionClosed {
				t.Errorf("the worker sees %v", err)
			}
		})))
		time.Sleep(time.Second)
		c.nodes[0].server.DrainAndShutdown()
		time.Sleep(time.Second)
		if info := testutil.Must(consumer.Info(t.Context())); info.NumWaiting != 1 {
			t.Errorf("%d pulls wait, want 1", info.NumWaiting)
		}
	})
}

// A steady publisher loses nothing. Of a flood after the close, only a beginning is published, which cannot be
// overtaken. [C-28]
func TestStopKeepsPublishesInOrder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, "")
		steady, flood := &sequence{t: t, name: "steady"}, &sequence{t: t, name: "flood"}
		for _, s := range []*sequence{steady, flood} {
			testutil.Must(c.nodes[2].connect().Subscribe(s.name, func(m *nats.Msg) { s.add(m.Data) }))
		}
		time.Sleep(time.Second)
		nc, raw := c.nodes[0].connect(), c.nodes[0].connectRaw("")
		end := keepCalling(t, 1700*time.Microsecond, func(i int) error { return nc.Publish("steady", []byte(strconv.Itoa(i))) })
		go c.nodes[0].server.DrainAndShutdown()
		raw.read(time.Minute)
		var text strings.Builder
		for i := 1; i <= 5000; i++ {
			fmt.Fprintf(&text, "PUB flood 4\r\n%04d\r\n", i)
		}
		fmt.Fprint(raw, text.String())
		time.Sleep(10 * time.Millisecond)
		if page := c.nodes[0].getPage("/dropz?acc=APP").Body.String(); !strings.Contains(page, fmt.Sprintf(`"client_closed": %d`, 5000-1024)) {
			t.Errorf("the rest does not count as dropped: %s", page)
		}
		c.nodes[0].server.WaitForShutdown()
		steady.awaitLast(c, end())
		flood.awaitLast(c, 1024)
	})
}

// The server answers the API requests of which it is the proxy, and other servers' clients get no error. [JC-162]
func TestStopFinishesProxiedRequests(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		common := shortLameDuck + withAccounts("enabled") + inCluster("C", 1, 2, 3, 4)
		sized := "jetstream {max_mem: 1GB, max_file: 1GB, cluster_size: 3}\n" + common
		c := prepareForStops(newSystem(t, sized, sized, sized, common))
		outsider := c.nodes[3]
		outsider.client = outsider.connect()
		outsider.callAPI("STREAM.CREATE.S", object{"name": "S", "num_replicas": 3})
		end := keepCalling(t, 0, func(int) error {
			_, err := outsider.request("$JS.API.STREAM.INFO.S", nil, requestTimeout)
			return err
		})
		for _, n := range c.nodes[:3] { // one of them is the proxy
			stop(n.server)
			n.stop()
			n.start()
			c.await("a healthy "+n.name, time.Minute, func() bool { return n.getPage("/healthz").Code == 200 })
			time.Sleep(2 * time.Second)
		}
		end()
	})
}

// A follower that is behind holds gets until it has found a current replica. It stops only after it has passed them on.
// [JC-162]
func TestStopFinishesHeldGets(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		leaving, leader := c.nodes[0], c.nodes[2]
		leader.client = leader.connect()
		leader.createStream("S", object{"allow_direct": true})
		time.Sleep(2 * time.Second)
		// The leader's entries and its responses reach this server late, and the gets of another server's clients do
		// not.
		c.net.Limit(leader.ip, leaving.ip, simnet.Shape{Delay: 100 * time.Millisecond})
		c.net.Limit(c.nodes[1].ip, leaving.ip, simnet.Shape{Delay: 30 * time.Millisecond})
		var ends []func() int
		for range 20 {
			nc := c.nodes[1].connect()
			ends = append(ends, keepCalling(t, 0, func(int) error {
				_, err := ask(nc, "S", "x")
				if err == nil {
					_, err = ask(nc, "$JS.API.DIRECT.GET.S.S", "")
				}
				return err
			}))
		}
		leaving.server.DrainAndShutdown()
		for _, end := range ends {
			end()
		}
	})
}

// newBucketWithLateReplica returns a bucket's two followers, of which one is 50 ms behind, and a client of the other.
func newBucketWithLateReplica(t *testing.T) (behind, stopping *node, nc *nats.Conn, kv jetstream.KeyValue) {
	c := newTrio(t, withJetStream)
	behind = c.nodes[0]
	stopping = c.nodes[1]
	leader := c.nodes[2]
	leader.client = leader.connect()
	leader.createStream("KV_b", object{"subjects": []string{"$KV.b.>"}, "max_msgs_per_subject": 1, "allow_direct": true})
	time.Sleep(2 * time.Second)
	nc = stopping.connect()
	kv = testutil.Must(testutil.Must(jetstream.New(nc)).KeyValue(t.Context(), "b"))
	c.net.Limit(leader.ip, behind.ip, simnet.Shape{Delay: 50 * time.Millisecond})
	return behind, stopping, nc, kv
}

// The acknowledgements that are kept for a client's new connection still keep its direct gets away
// from a replica that is behind. [JC-83]
func TestStopKeepsOwnWritesVisible(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		behind, stopping, nc, kv := newBucketWithLateReplica(t)
		end := keepCalling(t, 0, func(int) error {
			revision, err := kv.Put(t.Context(), "k", nil)
			if err != nil {
				return err
			}
			reconnects := nc.Stats().Reconnects
			entry, err := kv.Get(t.Context(), "k")
			if nc.Stats().Reconnects == reconnects && err == nil && entry.Revision() < revision {
				return fmt.Errorf("revision %d after a put of %d", entry.Revision(), revision)
			}
			return err
		})
		stop(stopping.server)
		end()
		if nc.ConnectedServerId() != behind.server.ID() {
			t.Errorf("the client is on %q", nc.ConnectedServerName())
		}
	})
}

// The direct gets of a client that never becomes quiet see its writes up to the close. [JC-83]
func TestStopKeepsOwnWritesVisibleToABusyClient(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		_, stopping, nc, kv := newBucketWithLateReplica(t)
		var calls sync.WaitGroup
		var gets atomic.Int64
		end := keepCalling(t, time.Millisecond, func(i int) error {
			calls.Go(func() {
				key := strconv.Itoa(i)
				if _, err := kv.Put(t.Context(), key, nil); err != nil || !nc.IsConnected() || nc.Stats().Reconnects > 0 {
					return
				}
				gets.Add(1)
				if _, err := kv.Get(t.Context(), key); errors.Is(err, jetstream.ErrKeyNotFound) {
					t.Errorf("key %s is not found after its put", key)
				}
			})
			return nil
		})
		before := gets.Load()
		stop(stopping.server)
		end()
		calls.Wait()
		if gets.Load() == before {
			t.Error("no put was acknowledged during the stop")
		}
	})
}

// The clients of a spoke and of another cluster notice nothing when their server's link has to move. [L-39] [G-43]
func TestStopMovesLinks(t *testing.T) {
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		common := shortLameDuck + withAccounts("enabled")
		inA := common + asHub + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4)
		spoke := common + "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls("app:x@", 7422, []int{1, 2, 3}) + "}]}\n"
		c := prepareForStops(newSystem(t, inA, inA, inA, common+withGateway("B", "A", 1), spoke))
		staying := c.nodes[2].connect()
		serve(staying, "echo", "", 0)
		var ends []func()
		for _, n := range c.nodes[3:] {
			s, nc := &sequence{t: t, name: n.name}, n.connect()
			testutil.Must(staying.Subscribe(s.name, func(m *nats.Msg) { s.add(m.Data) }))
			time.Sleep(time.Second)
			endRequests := keepCalling(t, 0, func(int) error {
				_, err := ask(nc, "echo", "")
				return err
			})
			endPublishes := keepCalling(t, 700*time.Microsecond, func(i int) error { return nc.Publish(s.name, []byte(strconv.Itoa(i))) })
			ends = append(ends, func() { endRequests(); s.awaitLast(c, endPublishes()) })
		}
		for _, n := range c.nodes[:2] {
			if took := n.timeStop(stop); took > 500*time.Millisecond {
				t.Errorf("%s stops in %v", n.name, took)
			}
			time.Sleep(2 * time.Second)
		}
		for _, end := range ends {
			end()
		}
	})
}

// After a server has gone without notice, spokes and gateways try the others without their usual pause. [L-21]
// [gateway.md 9]
func TestLinksLeaveALostServer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		common := withAccounts("enabled")
		inA := common + asHub + inCluster("A", 1, 2, 3) + withGateway("A", "B", 4)
		spoke := common + "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls("app:x@", 7422, []int{1, 2, 3}) + "}]}\n"
		c := prepareForStops(newSystem(t, inA, inA, inA, common+withGateway("B", "A", 1), spoke))
		serve(c.nodes[2].connect(), "echo", "", 0)
		clients := []*nats.Conn{c.nodes[3].connect(), c.nodes[4].connect()}
		for _, n := range c.nodes[:2] {
			n.server.Shutdown()
			time.Sleep(250 * time.Millisecond)
			for i, nc := range clients {
				if _, err := ask(nc, "echo", ""); err != nil {
					t.Errorf("client %d after the loss of %s: %v", i, n.name, err)
				}
			}
			time.Sleep(2 * time.Second)
		}
	})
}

// Neither a frozen peer nor any client delays a stop beyond its time. [C-29]
func TestStopIsBounded(t *testing.T) {
	limits := map[string]time.Duration{"signal": 10 * time.Second, "lame duck": 30 * time.Second}
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newTrio(t, withJetStream)
				leaving := c.nodes[0]
				leaving.client = leaving.connect()
				for i := range 4 {
					leaving.createStream(fmt.Sprint("S", i), object{})
				}
				leaving.connectRaw("SUB big 1\r\n") // never reads
				testutil.Must(c.nodes[1].connect().SubscribeSync("unanswered"))
				for range 30 { // more than lame duck mode has seconds for
					leaving.connect()
				}
				time.Sleep(time.Second)
				testutil.Check(t, leaving.client.Publish("big", make([]byte, 512<<10)))
				for range 2 {
					raw := leaving.connectRaw("SUB _INBOX.a.* 1\r\nSUB work q 2\r\n") // never quiet, never answered, never back
					go func() {
						for err := error(nil); err == nil; time.Sleep(8 * time.Millisecond) {
							_, err = fmt.Fprint(raw, "PUB unanswered _INBOX.a.1 0\r\n\r\n")
						}
					}()
				}
				defer c.nodes[2].freeze()()
				if took := leaving.timeStop(stop); took >= limits[name]-500*time.Millisecond {
					t.Errorf("the stop took %v", took)
				}
			})
		})
	}
}

// A stop that hangs, here in the logger, is reported in time for the process to exit. [C-29]
func TestStopReportsThatItIsOverdue(t *testing.T) {
	limits := map[string]time.Duration{"signal": 10 * time.Second, "lame duck": 30 * time.Second}
	for name, stop := range stops {
		inBubble(t, func(t *testing.T) {
			s := newTrio(t, "").nodes[0].server
			s.SetLogger(hangingLog{new(testutil.Log)}, false, false)
			began := time.Now()
			go stop(s)
			<-s.StopOverdue()
			if left := limits[name] - time.Since(began); left <= 0 || left > time.Second {
				t.Errorf("%s: the stop is overdue with %v left", name, left)
			}
		})
	}
}

type hangingLog struct{ *testutil.Log }

func (hangingLog) Noticef(format string, _ ...any) {
	if strings.HasPrefix(format, "Server Exiting") {
		time.Sleep(time.Minute)
	}
}

// No time passes for a server without a peer, nor in Shutdown. Servers that stop together do not wait for each other.
// [C-29]
func TestStopsThatNeedNotWait(t *testing.T) {
	withOpenWork := func(n *node) {
		n.connectRaw("SUB silent 1\r\nSUB _INBOX.a.* 2\r\nPUB silent _INBOX.a.1 0\r\n\r\nSUB work q 3\r\n")
		time.Sleep(10 * time.Millisecond)
	}
	inBubble(t, func(t *testing.T) {
		alone := newSystem(t, withJetStream+withAccounts("enabled")).nodes[0]
		withOpenWork(alone)
		if took := alone.timeStop((*server.Server).DrainAndShutdown); took != 0 {
			t.Errorf("a server without a peer stops in %v", took)
		}
		c := newTrio(t, withJetStream)
		withOpenWork(c.nodes[0])
		if took := c.nodes[0].timeStop((*server.Server).Shutdown); took > 100*time.Millisecond {
			t.Errorf("Shutdown takes %v", took)
		}
	})
	forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
		c := newTrio(t, withJetStream)
		for _, n := range c.nodes {
			n.client = n.connect(nats.NoReconnect())
			n.createStream("S"+n.name, object{})
			n.client.Close()
		}
		for _, n := range c.nodes {
			withOpenWork(n)
		}
		var stopping sync.WaitGroup
		for _, n := range c.nodes {
			stopping.Go(func() {
				if took := n.timeStop(stop); took >= time.Second {
					t.Errorf("%s stops with the others in %v", n.name, took)
				}
			})
		}
		stopping.Wait()
	})
}

// SIGINT ends the pauses of lame duck mode, but the clients are closed with the same care. [C-15]
func TestDrainCutsLameDuckShort(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := withAccounts("enabled") + inCluster("C", 1, 2)
		c := prepareForStops(newSystem(t, config, config))
		serve(c.nodes[1].connect(), "echo", "", time.Second)
		nc := c.nodes[0].connect(nats.NoReconnect())
		go c.nodes[0].server.LameDuckShutdown()
		time.AfterFunc(100*time.Millisecond, c.nodes[0].server.DrainAndShutdown)
		began := time.Now()
		_, err := ask(nc, "echo", "")
		c.nodes[0].server.WaitForShutdown()
		if took := time.Since(began); err != nil || took > 1500*time.Millisecond {
			t.Errorf("the request returns %v, and the stop takes %v", err, took)
		}
	})
}
