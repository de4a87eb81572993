package simulation

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/server"
)

// pullSetting has a stream on the third server, and a client that may have to go a long way to it.
type pullSetting struct {
	configs      []string
	client       int
	user, prefix string
}

func listPullSettings() map[string]pullSetting {
	common := shortLameDuck + withImportedAPI
	trio := common + withJetStream + asHub + inCluster("C", 1, 2, 3)
	near := common + inCluster("A", 1, 2) + withGateway("A", "B", 3)
	far := common + withJetStream + withGateway("B", "A", 2)
	spokeOf := func(login string, hubs ...int) string {
		return common + "leafnodes {remotes: [{account: APP, no_randomize: true, urls: " + urls(login, 7422, hubs) + "}]}\n"
	}
	inDomain := common + "jetstream {max_mem: 1GB, max_file: 1GB, domain: hub}\n" + asHub
	edge := spokeOf("app:x@", 3) + inCluster("E", 1, 2)
	return map[string]pullSetting{
		"route":                   {[]string{trio, trio, trio}, 0, "app", "$JS.API"},
		"import":                  {[]string{trio, trio, trio}, 0, "other", "X.API"},
		"import and gateway":      {[]string{near, near, far}, 0, "other", "X.API"},
		"gateway":                 {[]string{near, near, far}, 0, "app", "$JS.API"},
		"cluster of spokes":       {[]string{edge, edge, inDomain}, 0, "app", "$JS.hub.API"},
		"single spokes":           {[]string{spokeOf("app:x@", 3), spokeOf("app:x@", 3), inDomain}, 0, "app", "$JS.hub.API"},
		"import on a leaving hub": {[]string{trio, trio, trio, spokeOf("other:x@", 1, 2)}, 3, "app", "X.API"},
	}
}

// createPulled creates the stream S with the consumer C on this server, and returns a function that adds messages.
func (n *node) createPulled(isReplicated bool, consumer object) (publish func(count int)) {
	n.client = n.connect()
	if isReplicated {
		n.createStream("S", object{})
	} else {
		n.callAPI("STREAM.CREATE.S", object{"name": "S"})
	}
	consumer["durable_name"] = "C"
	consumer["ack_policy"] = "explicit"
	consumer["ack_wait"] = time.Hour
	n.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": consumer})
	time.Sleep(time.Second)
	last := 0
	return func(count int) {
		for range count {
			last++
			testutil.Must(ask(n.client, "S", strconv.Itoa(last)))
		}
	}
}

// expectOnly waits for the messages with these numbers, and checks that nothing follows.
func (b *inbox) expectOnly(first, last int) {
	b.t.Helper()
	for i := first; i <= last; i++ {
		if m := b.expect(strconv.Itoa(i), killLimit); string(m.Data) != strconv.Itoa(i) {
			b.t.Fatalf("got %q, want %d", describe(m), i)
		}
	}
	b.expectNothing()
}

// A client that does nothing at a reconnect gets exactly the rest of its pull, and no status. [JC-161] [L-39]
func TestPullStaysOpenThroughAStop(t *testing.T) {
	for name, s := range listPullSettings() {
		t.Run(name, func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				c := prepareForStops(newSystem(t, s.configs...))
				publish := c.nodes[2].createPulled(s.configs[0] == s.configs[2], object{})
				b := newInbox(t, c.nodes[s.client].connect(nats.UserInfo(s.user, "x")), nats.NewInbox())
				publish(2)
				b.send(s.prefix+".CONSUMER.MSG.NEXT.S.C", `{"batch":5}`).expectOnly(1, 2)
				stop(c.nodes[0].server)
				publish(10)
				b.expectOnly(3, 5)
			})
		})
	}
}

// The pull that a server has inherited outlives its leader too, and ends once, on time and with true counts. [JC-143]
// [JC-161]
func TestPullKeepsItsLimits(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		config := shortLameDuck + withJetStream + withAccounts("enabled") + inCluster("C", 1, 2, 3)
		c := prepareForStops(newSystem(t, config, config, config))
		publish := c.nodes[2].createPulled(true, object{})
		b, began := newInbox(t, c.nodes[0].connect(), nats.NewInbox()), time.Now()
		b.send(pullSubject, `{"batch":5,"max_bytes":10000,"expires":40000000000}`)
		publish(1)
		size := b.expect("1", time.Second).Size()
		c.nodes[0].server.DrainAndShutdown()
		publish(1)
		second := b.expect("2", time.Second)
		size += second.Size()
		second.Respond(nil)
		c.nodes[0].kill()
		c.nodes[0].start()
		time.Sleep(10 * time.Second)
		c.nodes[2].kill()
		end := b.expect("408", time.Minute)
		got := end.Header.Get("Nats-Pending-Messages") + " " + end.Header.Get("Nats-Pending-Bytes")
		if want, took := fmt.Sprint(3, 10000-size), time.Since(began); got != want || took.Round(time.Second) != 40*time.Second {
			t.Errorf("the pull ends after %v with %s left, want %s", took, got, want)
		}
		b.expectNothing()
	})
}

// A client that pulls its whole batch again after the reconnect gets only that. One that asks for less gets the rest
// too. [JC-161]
func TestPullAfterAReconnect(t *testing.T) {
	for batch, want := range map[string]int{"5": 5, "2": 7} {
		t.Run(batch, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newTrio(t, withJetStream)
				publish := c.nodes[2].createPulled(true, object{"max_batch": 5})
				subject := nats.NewInbox()
				nc := c.nodes[0].connect(nats.ReconnectHandler(func(nc *nats.Conn) { nc.PublishRequest(pullSubject, subject, []byte(batch)) }))
				b := newInbox(t, nc, subject).send(pullSubject, "5")
				c.nodes[0].server.DrainAndShutdown()
				publish(20)
				b.expectOnly(1, want)
			})
		})
	}
}

// The client returns long after its server has exited. Nothing is delivered meanwhile. [JC-161]
func TestPullWaitsForASlowReconnect(t *testing.T) {
	common := shortLameDuck + withAccounts("enabled")
	trio := common + withJetStream + inCluster("C", 1, 2, 3)
	near := common + inCluster("A", 1, 2) + withGateway("A", "B", 3)
	far := common + withJetStream + inCluster("B", 3, 4, 5) + withGateway("B", "A", 2)
	spoke := common + "leafnodes {remotes: [{account: APP, urls: " + urls("app:x@", 7422, []int{4}) + "}]}\n"
	hub := common + "jetstream {max_mem: 1GB, max_file: 1GB, domain: hub}\n" + asHub + inCluster("H", 3, 4, 5)
	for name, s := range map[string]pullSetting{
		"route":    {configs: []string{trio, trio, trio}, prefix: "$JS.API"},
		"gateway":  {configs: []string{near, near, far, far, far}, prefix: "$JS.API"},
		"leafnode": {configs: []string{spoke, spoke, hub, hub, hub}, prefix: "$JS.hub.API"},
	} {
		t.Run(name, func(t *testing.T) {
			forEachStop(t, func(t *testing.T, stop func(*server.Server)) {
				c := prepareForStops(newSystem(t, s.configs...))
				publish := c.nodes[2].createPulled(true, object{})
				b := newInbox(t, c.nodes[0].connect(nats.ReconnectWait(time.Minute)), nats.NewInbox())
				publish(2)
				b.send(s.prefix+".CONSUMER.MSG.NEXT.S.C", "5").expectOnly(1, 2)
				stop(c.nodes[0].server)
				publish(10)
				b.expect("3", time.Minute)
				b.expectOnly(4, 5)
			})
		})
	}
}

// The consumer has kept the rest of a pull for 5 messages, and the client has a new connection. [JC-145] [JC-161]
func TestPullAtTheConsumerKeepsItsLimits(t *testing.T) {
	cases := map[string]struct {
		expires, absence time.Duration
		nextPull         string
		want             int
	}{
		"whole batch again": {nextPull: "5", want: 5},
		"smaller batch":     {nextPull: "2", want: 7},
		"expired":           {expires: 8 * time.Second, absence: 8 * time.Second},
		"gone for good":     {absence: 3 * time.Minute},
	}
	for how, leave := range map[string]func(*node){"stop": func(n *node) { n.server.DrainAndShutdown() }, "kill": (*node).kill} {
		for name, tc := range cases {
			t.Run(how+"/"+name, func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					c := newTrio(t, withJetStream)
					publish := c.nodes[2].createPulled(true, object{})
					b := newInbox(t, c.nodes[0].connect(nats.NoReconnect()), nats.NewInbox())
					b.send(pullSubject, fmt.Sprintf(`{"batch":5,"expires":%d}`, tc.expires)).expectNothing()
					leave(c.nodes[0])
					time.Sleep(100 * time.Millisecond)
					publish(1) // the consumer finds that the inbox is gone
					time.Sleep(tc.absence)
					b = newInbox(t, c.nodes[1].connect(), b.subject)
					if tc.nextPull != "" {
						b.send(pullSubject, tc.nextPull)
					}
					time.Sleep(time.Second)
					publish(20)
					if tc.expires > 0 {
						if left := b.expect("408", time.Second).Header.Get("Nats-Pending-Messages"); left != "5" {
							t.Errorf("the pull ends with %s messages left, want 5", left)
						}
					}
					b.expectOnly(1, tc.want)
				})
			})
		}
	}
}

// The followers learn of a further pull on a known inbox. With too small a rest, a library that counts its pending
// messages would never pull again. [JC-52]
func TestSecondPullOutlivesTheClientsLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		leader := c.nodes[2]
		leader.createPulled(true, object{})
		b := newInbox(t, leader.connect(nats.NoReconnect()), nats.NewInbox())
		for _, batch := range []string{"2", "5"} {
			b.send(pullSubject, batch)
			time.Sleep(time.Second)
		}
		leader.client.Close()
		leader.kill()
		b = newInbox(t, c.nodes[0].connect(), b.subject)
		b.expectNothing()
		for i := range 10 {
			b.client.Publish("S", []byte(strconv.Itoa(i+1)))
		}
		b.expectOnly(1, 7)
	})
}

// A keep request gives a client nothing that a pull would not: neither another consumer nor another account. [JC-161]
func TestKeepRequestStaysWithItsConsumerAndAccount(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := prepareForStops(newSystem(t, listPullSettings()["import"].configs...))
		c.nodes[2].createPulled(true, object{})(1)
		b := newInbox(t, c.nodes[0].connect(), "in")
		reply, body := pullmsg.EncodeKeepRequest(&pullmsg.Rest{
			Subject: pullmsg.Prefix + "S.OTHER", Reply: []byte("in"), Request: pullmsg.Request{Batch: 1}, Window: pullmsg.Size{Msgs: 1},
		})
		importer := newInbox(t, c.nodes[1].connect(nats.UserInfo("other", "x")), string(reply))
		importer.send(importedPullSubject, string(body)).expect("400", time.Second)
		b.expectNothing()
		newInbox(t, c.nodes[1].connect(), string(reply)).send(pullSubject, string(body))
		b.expectOnly(1, 1)
	})
}

// A client that pulls for the same bytes again after the reconnect gets them once. [JC-161]
func TestByteLimitHoldsAfterAReconnect(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const request = `{"batch":1000,"max_bytes":500}`
		c := newTrio(t, withJetStream)
		publish := c.nodes[2].createPulled(true, object{})
		subject := nats.NewInbox()
		pullAgain := func(nc *nats.Conn) { nc.PublishRequest(pullSubject, subject, []byte(request)) }
		b := newInbox(t, c.nodes[0].connect(nats.ReconnectHandler(pullAgain)), subject).send(pullSubject, request)
		c.nodes[0].server.DrainAndShutdown()
		publish(50)
		size := 0
		for range len(b.msgs) {
			if m := <-b.msgs; m.Reply != "" {
				size += m.Size()
			}
		}
		if size < 400 || size > 500 {
			t.Errorf("the client gets %d bytes, want nearly 500", size)
		}
	})
}

// [JC-161]
func TestPullOfAnAbsentClientHoldsNobodyUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		publish := c.nodes[2].createPulled(true, object{})
		isGone := make(chan struct{}, 2)
		nc := c.nodes[0].connect(nats.ReconnectWait(3*time.Second), nats.DisconnectErrHandler(func(*nats.Conn, error) { isGone <- struct{}{} }))
		absent := newInbox(t, nc, nats.NewInbox()).send(pullSubject, "2")
		present := c.nodes[2].newInbox().send(pullSubject, "2")
		go c.nodes[0].server.DrainAndShutdown()
		<-isGone
		publish(4)
		present.expect("1", time.Second)
		present.expect("2", time.Second)
		absent.expect("3", 4*time.Second)
		absent.expectOnly(4, 4)
	})
}

// [JC-161]
func TestPinnedPullStaysPinnedThroughAStop(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		publish := c.nodes[2].createPulled(true, object{"priority_policy": "pinned_client", "priority_groups": []string{"g"}})
		b := newInbox(t, c.nodes[0].connect(), nats.NewInbox()).send(pullSubject, `{"batch":2,"group":"g"}`)
		publish(1)
		b.expect("1", time.Second)
		c.nodes[0].server.DrainAndShutdown()
		publish(2)
		b.expectOnly(2, 2)
	})
}

// [JC-126] [JC-143]
func TestPullWaitsForTheOnlyServerOfItsStream(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		only := c.nodes[2]
		only.createPulled(true, object{})
		only.callAPI("STREAM.UPDATE.S", object{"name": "S", "num_replicas": 1})
		time.Sleep(5 * time.Second)
		nc := c.nodes[0].connect()
		b := newInbox(t, nc, nats.NewInbox()).send(pullSubject, "1")
		time.Sleep(time.Second)
		only.stop()
		b.expectNothing()
		only.start()
		c.await("the stream", 10*time.Second, func() bool {
			_, err := ask(nc, "S", "1")
			return err == nil
		})
		b.expectOnly(1, 1)
	})
}

// A client that has got all it has asked for is told nothing when it changes servers. [JC-145]
func TestCompletePullIsNotEndedAgain(t *testing.T) {
	for name, leave := range map[string]func(*node){
		"stop":                           func(n *node) { n.server.DrainAndShutdown() },
		"later kill":                     func(n *node) { time.Sleep(6 * time.Second); n.kill() },
		"kill after the acknowledgement": func(n *node) { time.Sleep(100 * time.Millisecond); n.kill() },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newTrio(t, withJetStream)
				c.nodes[2].createPulled(true, object{})(1)
				b := newInbox(t, c.nodes[0].connect(nats.NoReconnect()), nats.NewInbox())
				m := b.send(pullSubject, "1").expect("1", time.Second)
				if strings.HasSuffix(name, "acknowledgement") {
					m.Respond(nil)
				}
				leave(c.nodes[0])
				b = newInbox(t, c.nodes[1].connect(), b.subject)
				time.Sleep(5 * time.Second)
				b.expectNothing()
			})
		})
	}
}

// Whoever may publish to an inbox cannot make its client pull. [JC-161]
func TestClientCannotHandOverAPull(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newTrio(t, withJetStream)
		c.nodes[2].createPulled(true, object{})(1)
		b := newInbox(t, c.nodes[0].connect(), "in")
		header := "NATS/1.0 408 Request Timeout\r\nMidge-Pull: " +
			`{"subject":"` + pullSubject + `","reply":"aW4=","request":{"batch":1},"window":{"msgs":1}}` + "\r\n\r\n"
		c.nodes[1].connectRaw(fmt.Sprintf("HPUB in %d %[1]d\r\n%s\r\n", len(header), header))
		b.expect("408", time.Second)
		b.expectNothing()
	})
}

const importedPullSubject = "X.API.CONSUMER.MSG.NEXT.S.C"

// forEachLoss runs the test with a client of the first server, which imports the API. The stream S has the consumer C.
func forEachLoss(t *testing.T, test func(t *testing.T, leader *node, nc *nats.Conn, publish func(count int), lose func())) {
	for name, lose := range map[string]func(*cluster){
		"stop":          func(c *cluster) { c.nodes[0].server.DrainAndShutdown() },
		"killed leader": func(c *cluster) { c.nodes[2].kill() },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := prepareForStops(newSystem(t, listPullSettings()["import"].configs...))
				c.nodes[2].createPulled(true, object{})
				publisher, last := c.nodes[1].connect(), 0
				publish := func(count int) {
					for range count {
						last++
						testutil.Must(ask(publisher, "S", strconv.Itoa(last)))
					}
				}
				test(t, c.nodes[2], c.nodes[0].connect(nats.UserInfo("other", "x")), publish, func() { lose(c) })
			})
		})
	}
}

// [JC-143]
func TestPullIsCountedAsTheConsumerReadsIt(t *testing.T) {
	for name, body := range map[string]string{
		"capitals":     `{"Batch":5}`,
		"repeated key": `{"batch":1,"batch":5}`,
		"long":         `{"note":"` + strings.Repeat("x", 2000) + `","batch":5}`,
	} {
		t.Run(name, func(t *testing.T) {
			forEachLoss(t, func(t *testing.T, _ *node, nc *nats.Conn, publish func(int), lose func()) {
				publish(2)
				b := newInbox(t, nc, nats.NewInbox())
				b.send(importedPullSubject, body).expectOnly(1, 2)
				lose()
				publish(10)
				b.expectOnly(3, 5)
			})
		})
	}
}

// [JC-143] [JC-161]
func TestPullThroughRenamingImportStaysOpen(t *testing.T) {
	for _, subject := range []string{"next.C", "consumer.MSG.S.C"} {
		t.Run(subject, func(t *testing.T) {
			forEachLoss(t, func(t *testing.T, _ *node, nc *nats.Conn, publish func(int), lose func()) {
				publish(2)
				b := newInbox(t, nc, nats.NewInbox())
				b.send(subject, "5").expectOnly(1, 2)
				lose()
				publish(10)
				b.expectOnly(3, 5)
			})
		})
	}
}

// [JC-143]
func TestLargestPullKeepsItsCounts(t *testing.T) {
	forEachLoss(t, func(t *testing.T, _ *node, nc *nats.Conn, publish func(int), lose func()) {
		publish(1)
		b := newInbox(t, nc, nats.NewInbox())
		b.send(importedPullSubject, fmt.Sprintf(`{"batch":%d,"max_bytes":%[1]d,"expires":20000000000}`, math.MaxInt))
		size := b.expect("1", time.Second).Size()
		time.Sleep(time.Second) // until the delivery is committed
		lose()
		end := b.expect("408", time.Minute)
		got := end.Header.Get("Nats-Pending-Messages") + " " + end.Header.Get("Nats-Pending-Bytes")
		if want := fmt.Sprint(math.MaxInt-1, math.MaxInt-size); got != want {
			t.Errorf("the pull ends with %s left, want %s", got, want)
		}
	})
}

// [JC-143]
func TestPullInAnAcknowledgementStaysOpen(t *testing.T) {
	for _, name := range []string{"same inbox", "new inbox"} {
		t.Run(name, func(t *testing.T) {
			forEachLoss(t, func(t *testing.T, _ *node, nc *nats.Conn, publish func(int), lose func()) {
				publish(1)
				b := newInbox(t, nc, nats.NewInbox())
				first := b.send(importedPullSubject, "1").expect("1", time.Second)
				if name == "new inbox" {
					b = newInbox(t, nc, nats.NewInbox())
				}
				b.send(first.Reply, "+NXT").expectNothing() // the export of acknowledgements allows only one response
				lose()
				publish(10)
				b.expectOnly(2, 2)
			})
		})
	}
}

// A queue group's pull cannot be counted. It ends with a status, and so does each pull with which the client reacts too
// early. [JC-161]
func TestPullOfAQueueGroupEndsWithAStatus(t *testing.T) {
	forEachLoss(t, func(t *testing.T, _ *node, nc *nats.Conn, publish func(int), lose func()) {
		b := &inbox{t, nc, nats.NewInbox(), make(chan *nats.Msg, 100)}
		left := 5
		testutil.Must(nc.QueueSubscribe(b.subject, "q", func(m *nats.Msg) {
			if len(m.Data) == 0 {
				nc.PublishRequest(importedPullSubject, b.subject, []byte(strconv.Itoa(left)))
				return
			}
			left--
			b.msgs <- m
		}))
		publish(2)
		b.send(importedPullSubject, "5").expectOnly(1, 2)
		lose()
		publish(10)
		b.expectOnly(3, 5)
	})
}

// [JC-161]
func TestPullsThatShareAnInboxEndWithAStatus(t *testing.T) {
	forEachLoss(t, func(t *testing.T, leader *node, nc *nats.Conn, _ func(int), lose func()) {
		leader.callAPI("CONSUMER.CREATE.S.D", object{"stream_name": "S", "config": object{"durable_name": "D", "ack_policy": "explicit"}})
		b := newInbox(t, nc, nats.NewInbox()).send(importedPullSubject, "2").send("X.API.CONSUMER.MSG.NEXT.S.D", "3")
		b.expectNothing()
		lose()
		b.expect("40", killLimit)
		b.expect("40", killLimit)
	})
}
