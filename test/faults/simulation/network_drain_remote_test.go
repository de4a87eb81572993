package simulation

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// withImportedAPI lets the account OTHER use the JetStream of APP under the prefix X.API.
const withImportedAPI = `system_account: SYS
	accounts {
		APP {jetstream: enabled, users: [{user: app, password: x}], exports: [{service: "$JS.API.>", response_type: stream}, {service: "$JS.ACK.>"}]}
		OTHER {users: [{user: other, password: x}], imports: [
			{service: {account: APP, subject: "$JS.API.>"}, to: "X.API.>"}, {service: {account: APP, subject: "$JS.ACK.>"}}
			{service: {account: APP, subject: "$JS.API.CONSUMER.MSG.NEXT.S.*"}, to: "next.*"}
			{service: {account: APP, subject: "$JS.API.CONSUMER.*.NEXT.>"}, to: "consumer.*.>"}
		]}
		SYS {}
	}` + "\n"

// No delivery is lost if the consumer cannot see the client's inbox, or if another server lies between them. The first
// server stops, and the third leads the stream. [JC-160] [JC-161]
func TestStopLosesNoDeliveryFromAfar(t *testing.T) {
	const prefix, ownPrefix = "X.API", "$JS.API"
	common := shortLameDuck + withImportedAPI
	trio := common + withJetStream + asHub + inCluster("C", 1, 2, 3)
	near := common + inCluster("A", 1, 2) + withGateway("A", "B", 3)
	// The gateway of the stream's server leads to the server that stays, or to the one that stops.
	far := func(via int) string { return common + withJetStream + withGateway("B", "A", via) }
	spokeOf := func(login string, hubs ...int) string {
		return common + "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls(login, 7422, hubs) + "}]}\n"
	}
	inDomain := common + "jetstream {max_mem: 1GB, max_file: 1GB, domain: hub}\n" + asHub
	edge := func(login string) string { return spokeOf(login, 3) + inCluster("E", 1, 2) }
	for name, tc := range map[string]struct {
		configs      []string
		client       int
		user, prefix string
	}{
		"import":                  {[]string{trio, trio, trio}, 0, "other", prefix},
		"gateway":                 {[]string{near, near, far(1)}, 0, "app", ownPrefix},
		"gateway and route":       {[]string{near, near, far(2)}, 0, "app", ownPrefix},
		"import and gateway":      {[]string{near, near, far(2)}, 0, "other", prefix},
		"domain of the hub":       {[]string{edge("app:x@"), edge("app:x@"), inDomain}, 0, "app", "$JS.hub.API"},
		"import on the hub":       {[]string{edge("other:x@"), edge("other:x@"), inDomain}, 0, "app", prefix},
		"import on a leaving hub": {[]string{trio, trio, trio, spokeOf("other:x@", 1, 2)}, 3, "app", prefix},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := prepareForStops(newSystem(t, tc.configs...))
				leader := c.nodes[2]
				leader.client = leader.connect()
				if tc.configs[2] == trio {
					leader.createStream("S", object{})
				} else {
					leader.callAPI("STREAM.CREATE.S", object{"name": "S"})
				}
				time.Sleep(time.Second)
				open := func(name string) jetstream.Consumer {
					js := testutil.Must(jetstream.NewWithAPIPrefix(c.nodes[tc.client].connect(nats.UserInfo(tc.user, "x")), tc.prefix))
					return testutil.Must(js.CreateConsumer(context.Background(), "S", jetstream.ConsumerConfig{Durable: name}))
				}
				consumed, fetched := &sequence{t: t, name: "consume"}, &sequence{t: t, name: "fetch"}
				testutil.Must(open("consume").Consume(func(m jetstream.Msg) { consumed.add(m.Data()); m.Ack() }))
				go func(consumer jetstream.Consumer) {
					for t.Context().Err() == nil {
						if batch, err := consumer.Fetch(200); err == nil {
							for m := range batch.Messages() {
								fetched.add(m.Data())
								m.Ack()
							}
						}
					}
				}(open("fetch"))
				time.Sleep(100 * time.Millisecond)
				end := keepCalling(t, 2*time.Millisecond, func(i int) error { return leader.client.Publish("S", []byte(strconv.Itoa(i))) })
				c.nodes[0].server.DrainAndShutdown()
				calls := end()
				consumed.awaitLast(c, calls)
				fetched.awaitLast(c, calls)
			})
		})
	}
}

// A request to end pulls that comes late, over a link that has stalled, leaves no client waiting. [JC-161]
func TestEndPullsRequestTellsTheRequesters(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, withJetStream+withAccounts("enabled")).nodes[0]
		n.callAPI("STREAM.CREATE.S", object{"name": "S"})
		n.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C", "ack_policy": "explicit"}})
		pull := func(reply, body string) string {
			return fmt.Sprintf("PUB $JS.API.CONSUMER.MSG.NEXT.S.C %s %d\r\n%s\r\n", reply, len(body), body)
		}
		text := n.connectRaw("SUB in.> 1\r\n" + pull("in.a.1", "3") + pull("in.a.2", "4") + pull("in.b.1", "5") +
			pull("in.done", "{end_pulls closing in.a.*")).read(time.Second)
		if strings.Count(text, "408 Request Timeout") != 2 || strings.Contains(text, "in.b.1") || !strings.HasSuffix(text, "MSG in.done 1 0\r\n\r\n") {
			t.Errorf("the client reads %q", text)
		}
	})
}

// Clients that know one address come back after their reconnect wait: 2 s, up to 3 s with TLS, or twice 2 s if the load
// balancer first chooses the stopping server. The last member of their queue group stays that long, and so does what is
// held for them. [C-27] [C-28]
func TestStopWaitsForClientsWithOneAddress(t *testing.T) {
	for _, wait := range []time.Duration{2100 * time.Millisecond, 3100 * time.Millisecond, 4200 * time.Millisecond} {
		t.Run(wait.String(), func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				c := newTrio(t, "")
				leaving, staying := c.nodes[0], c.nodes[1].connect()
				for range 3 {
					serve(leaving.connect(nats.ReconnectWait(wait)), "work", "q", 0)
				}
				serve(staying, "echo", "", 30*time.Millisecond)
				end := keepCalling(t, 20*time.Millisecond, func(int) error {
					_, err := ask(staying, "work", "")
					return err
				})
				nc := leaving.connect(nats.ReconnectWait(wait))
				stopped := make(chan struct{})
				done := make(chan struct{})
				go func() {
					defer close(done)
					for !wake.IsClosed(stopped) {
						if _, err := nc.Request("echo", nil, 5*time.Second); err != nil {
							t.Errorf("the moving client: %v", err)
						}
					}
				}()
				stop(leaving.server)
				close(stopped)
				<-done
				end()
			})
		})
	}
}

// A requester always has a request open at a slow service. The response is not lost if it comes during the reconnect.
// [C-28]
func TestStopWithSlowService(t *testing.T) {
	for _, delay := range []time.Duration{300 * time.Millisecond, 700 * time.Millisecond, 2500 * time.Millisecond, 4 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newTrio(t, "")
				serve(c.nodes[1].connect(), "slow", "q", delay)
				nc := c.nodes[0].connect(nats.ReconnectWait(2 * time.Second))
				stopped := make(chan struct{})
				done := make(chan struct{})
				go func() {
					defer close(done)
					for !wake.IsClosed(stopped) {
						if _, err := nc.Request("slow", nil, 10*time.Second); err != nil {
							t.Error(err)
						}
					}
				}()
				time.Sleep(delay * 3 / 4)
				c.nodes[0].server.DrainAndShutdown()
				close(stopped)
				<-done
			})
		})
	}
}

// The clients of an account that is at its connection limit are accepted by the next server at their first attempt,
// also if either server is busy with a request of the system account. [C-28]
func TestStopFreesPlacesInAFullAccount(t *testing.T) {
	for name, busy := range map[string][]int{"idle": nil, "busy stopping server": {0}, "busy next servers": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				config := shortLameDuck + inCluster("C", 1, 2, 3) + `system_account: SYS
					accounts {APP {limits {max_connections: 4}, users: [{user: app, password: x}]}, SYS {users: [{user: sys, password: x}]}}` + "\n"
				c := prepareForStops(newSystem(t, config, config, config))
				var clients []*nats.Conn
				for range 4 {
					clients = append(clients, c.nodes[0].connect(nats.ReconnectWait(time.Microsecond)))
				}
				time.Sleep(time.Second)
				for _, i := range busy {
					n := c.nodes[i]
					n.slowLog.Store(new("Failed to reload"))
					n.connect(nats.UserInfo("sys", "x")).PublishRequest("$SYS.REQ.SERVER."+n.server.ID()+".RELOAD", "done", nil)
				}
				time.Sleep(time.Millisecond)
				stop(c.nodes[0].server)
				time.Sleep(time.Second)
				for _, nc := range clients {
					if !nc.IsConnected() {
						t.Errorf("a client is %v after %v", nc.Status(), nc.LastError())
					}
				}
				for _, n := range c.nodes {
					if log := n.log.String(); strings.Contains(log, "maximum account active connections") {
						t.Errorf("%s refuses a client", n.name)
					}
				}
			})
		})
	}
}
