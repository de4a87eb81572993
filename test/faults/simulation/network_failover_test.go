package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
)

// killLimit is the longest that the loss of a server may stop an application.
const killLimit = 3 * time.Second

const (
	pullSubject    = "$JS.API.CONSUMER.MSG.NEXT.S.C"
	unknownOutcome = "may or may not have been stored"
)

// inbox receives the responses to a client's requests.
type inbox struct {
	t       *testing.T
	client  *nats.Conn
	subject string
	msgs    chan *nats.Msg
}

func newInbox(t *testing.T, client *nats.Conn, subject string) *inbox {
	t.Helper()
	b := &inbox{t, client, subject, make(chan *nats.Msg, 1000)}
	if _, err := client.ChanSubscribe(subject, b.msgs); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Millisecond)
	return b
}

func (n *node) newInbox() *inbox { return newInbox(n.t, n.client, nats.NewInbox()) }

// send sends a request. The headers are pairs of names and values.
func (b *inbox) send(subject, body string, headers ...string) *inbox {
	b.t.Helper()
	m := nats.NewMsg(subject)
	m.Reply, m.Data = b.subject, []byte(body)
	for pair := range slices.Chunk(headers, 2) {
		m.Header.Set(pair[0], pair[1])
	}
	if err := b.client.PublishMsg(m); err != nil {
		b.t.Fatal(err)
	}
	synctest.Wait()
	return b
}

func describe(m *nats.Msg) string {
	return strings.TrimSpace(m.Header.Get("Status") + " " + m.Header.Get("Description") + " " + string(m.Data))
}

// expect waits for a message whose status or payload contains the text.
func (b *inbox) expect(text string, limit time.Duration) *nats.Msg {
	b.t.Helper()
	select {
	case m := <-b.msgs:
		if got := describe(m); !strings.Contains(got, text) || (text == "" && got != "") {
			b.t.Fatalf("got %q, want %q", got, text)
		}
		return m
	case <-time.After(limit):
		b.t.Fatalf("no %q within %v", text, limit)
		return nil
	}
}

func (b *inbox) expectNothing() {
	b.t.Helper()
	select {
	case m := <-b.msgs:
		b.t.Fatalf("got %q, want nothing", describe(m))
	case <-time.After(killLimit):
	}
}

// createQueue creates the stream S with the consumer C, led by this server.
func (n *node) createQueue(consumer object) {
	n.t.Helper()
	n.createStream("S", object{"subjects": []string{"s.*"}, "allow_direct": true, "placement": object{"cluster": n.server.ClusterName()}})
	consumer["durable_name"], consumer["ack_policy"] = "C", "explicit"
	n.callAPI("CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": consumer})
	time.Sleep(time.Second)
}

// killDuring lets the others' messages to this server get lost, and then kills it.
func (n *node) killDuring(send func()) {
	var ends []func()
	for _, other := range n.nodes {
		ends = append(ends, n.net.Stall(other.ip, n.ip))
	}
	send()
	n.Host.Kill()
	for _, end := range ends {
		end() // so that dialing the server fails at once
	}
	n.kill()
}

// killAndDelayElection kills the leader, and calls send while no other server can be elected.
func (n *node) killAndDelayElection(send func()) {
	for _, other := range n.nodes {
		other.Controls.PauseRaft(true)
	}
	end := n.net.Stall(n.nodes[1].ip, n.nodes[2].ip)
	n.kill()
	time.Sleep(100 * time.Millisecond)
	send()
	time.Sleep(300 * time.Millisecond)
	end()
	for _, other := range n.nodes {
		other.Controls.PauseRaft(false)
	}
}

func (n *node) expectStored(want ...string) {
	n.t.Helper()
	var got []string
	for seq := range n.callAPI("STREAM.INFO.S", nil).State.Messages {
		ctx, cancel := context.WithTimeout(n.t.Context(), requestTimeout)
		m, err := n.client.RequestWithContext(ctx, "$JS.API.DIRECT.GET.S", fmt.Appendf(nil, `{"seq":%d}`, seq+1))
		cancel()
		if err != nil {
			n.t.Fatal(err)
		}
		got = append(got, string(m.Data))
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("the stream has %q, want %q", got, want)
	}
}

// [JC-140]
func TestMessagesWaitForAnElection(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		leader.createQueue(object{})
		entry.newInbox().send("s.a", "0").expect(`"seq":1`, time.Second)
		delivery := entry.newInbox().send(pullSubject, "1").expect("0", time.Second)
		time.Sleep(time.Second)
		acks := entry.newInbox()
		pull := entry.newInbox()
		confirmation := entry.newInbox()
		leader.killAndDelayElection(func() {
			acks.send("s.a", "1")
			entry.client.Publish("s.b", []byte("2"))
			entry.client.Publish("s.b", []byte("3"))
			acks.send("s.a", "4")
			confirmation.send(delivery.Reply, "+ACK")
			pull.send(pullSubject, `{"batch":1}`)
		})
		acks.expect(`"seq":2`, killLimit)
		acks.expect(`"seq":5`, killLimit)
		confirmation.expect("", killLimit)
		pull.expect("1", killLimit)
		acks.expectNothing()
		entry.expectStored("0", "1", "2", "3", "4")
	})
}

// [JC-140]
func TestHeldMessageIsTracedOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		leader.createQueue(object{})
		ack, traces := entry.newInbox(), entry.newInbox()
		leader.killAndDelayElection(func() { ack.send("s.a", "1", "Nats-Trace-Dest", traces.subject) })
		ack.expect(`"seq":1`, killLimit)
		time.Sleep(time.Second)
		var all string
		for range len(traces.msgs) {
			all += string((<-traces.msgs).Data)
		}
		if strings.Count(all, `"type":"js"`) != 1 || strings.Count(all, `"name":"n2"`) != 1 || strings.Contains(all, `"error"`) {
			t.Errorf("the traces are %s", all)
		}
	})
}

// [JC-140] [JC-142]
func TestElectionNeitherDelaysNorRepeatsCoreMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		leader.createQueue(object{})
		near, far := newInbox(t, entry.client, "s.>"), newInbox(t, c.nodes[2].client, "s.>")
		ack := entry.newInbox()
		leader.killAndDelayElection(func() {
			ack.send("s.a", "1", "Nats-Msg-Id", "1")
			near.expect("1", time.Millisecond)
		})
		ack.expect(`"seq":1`, killLimit)
		far.expect("1", time.Millisecond)
		near.expectNothing()
		far.expectNothing()
	})
}

// [JC-45] [JC-144]
func TestStreamThatStaysWithoutALeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		leader.createQueue(object{})
		ack, pull := entry.newInbox(), entry.newInbox()
		leader.killAndDelayElection(func() {
			ack.send("s.a", "1")
			pull.send(pullSubject, `{"batch":5,"expires":30000000000,"idle_heartbeat":15000000000}`)
			c.nodes[2].kill()
		})
		ack.expect("503", 5*time.Second)
		pull.expect("503", time.Second)
		ack.send("s.a", "2").expect("503", time.Millisecond)
		c.nodes[2].start()
		pull.expect("100 Idle Heartbeat", 25*time.Second)
		entry.expectStored()
	})
}

func TestPullForAMissingConsumerHasNoResponders(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		for _, n := range c.nodes {
			n.newInbox().send(pullSubject+"2", "1").expect("503", 10*time.Millisecond)
		}
	})
}

// expectRequestsSettled sends each kind of request from the client to a leader that is lost before it gets them.
func expectRequestsSettled(t *testing.T, client *nats.Conn, lose func(send func()), withID string) {
	t.Helper()
	box := func() *inbox { return newInbox(t, client, nats.NewInbox()) }
	box().send("s.a", "first").expect(`"seq":1`, time.Second)
	delivery := box().send(pullSubject, "1").expect("first", time.Second)
	time.Sleep(5 * time.Second)
	plain := box()
	identified := box()
	conditional := box()
	confirmation := box()
	pull := box()
	var gets []*inbox
	for range 20 {
		gets = append(gets, box())
	}
	lose(func() {
		plain.send("s.a", "plain")
		identified.send("s.a", "identified", "Nats-Msg-Id", "1")
		conditional.send("s.a", "conditional", "Nats-Msg-Id", "2", "Nats-Expected-Last-Sequence", "2")
		confirmation.send(delivery.Reply, "+ACK")
		pull.send(pullSubject, `{"batch": 10}`)
		for _, get := range gets {
			get.send("$JS.API.DIRECT.GET.S", `{"seq":1}`)
		}
	})
	began := time.Now()
	plain.expect(unknownOutcome, killLimit)
	identified.expect(withID, killLimit)
	conditional.expect(unknownOutcome, killLimit)
	confirmation.expect("", killLimit)
	if withID != unknownOutcome {
		pull.expect("identified", killLimit)
	}
	for _, get := range gets {
		get.expect("first", killLimit)
	}
	if took := time.Since(began); took > killLimit {
		t.Errorf("the requests took %v", took)
	}
	for _, b := range []*inbox{plain, identified, confirmation, pull} {
		b.expectNothing()
	}
}

// [JC-141] [JC-142] [JC-143]
func TestRequestsUnderWayToAKilledLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		expectRequestsSettled(t, c.nodes[1].client, c.nodes[0].killDuring, `"seq":2`)
		c.nodes[1].expectStored("first", "identified")
	})
}

// [JC-141]
func TestRequestsUnderWayToASilentLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		var thaw func()
		expectRequestsSettled(t, c.nodes[1].client, func(send func()) {
			thaw = c.nodes[0].freeze()
			send()
			time.Sleep(silenceLimit - killLimit)
		}, `"seq":2`)
		thaw()
		time.Sleep(killLimit)
		c.nodes[1].expectStored("first", "identified")
	})
}

// The clients of a frozen leader's own server are told as soon as it learns of its successor, and only once. [JC-141]
func TestDeposedLeaderRespondsToItsOwnClients(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const publishes = 200 // more than a leader proposes without a commit
		c := newCluster(t)
		leader := c.nodes[0]
		leader.createQueue(object{})
		in := leader.newInbox()
		thaw := leader.freeze()
		time.Sleep(silenceLimit)
		in.send("s.a", "identified", "Nats-Msg-Id", "1").send("s.a", "duplicate", "Nats-Msg-Id", "1")
		in.send("s.a", "refused", "Nats-Expected-Last-Sequence", "7")
		for range publishes - 3 {
			in.send("s.a", "plain")
		}
		thaw()
		for range publishes {
			in.expect(unknownOutcome, time.Second)
		}
		in.expectNothing()
		in.send("s.a", "identified", "Nats-Msg-Id", "1").expect(`"seq":1`, time.Second)
		c.nodes[1].expectStored("identified")
	})
}

// [JC-141]
func TestRequestsUnderWayThroughAGateway(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newSupercluster(t)
		c.nodes[0].createQueue(object{})
		expectRequestsSettled(t, c.nodes[4].client, c.nodes[0].killDuring, unknownOutcome)
		c.nodes[1].expectStored("first")
	})
}

// newHub starts a cluster with the given accounts, and a fourth server as a leafnode of the second.
func newHub(t *testing.T, accounts string) *cluster {
	const sharesAPI = `default_js_domain {APP: ""}` + "\n"
	hub := withJetStream + accounts + inCluster("C", 1, 2, 3) + asHub + sharesAPI
	return newSystem(t, hub, hub, hub, "accounts {APP {users: [{user: app, password: x}]}}\n"+asLeafOf(2)+sharesAPI)
}

// [JC-141]
func TestRequestsUnderWayFromALeafnode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newHub(t, withAccounts("enabled"))
		c.nodes[0].createQueue(object{})
		expectRequestsSettled(t, c.nodes[3].client, c.nodes[0].killDuring, `"seq":2`)
	})
}

// [JC-140]
func TestPublishFromALeafnodeWaitsForAnElection(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newHub(t, withAccounts("enabled"))
		c.nodes[0].createQueue(object{})
		ack := c.nodes[3].newInbox()
		c.nodes[0].killAndDelayElection(func() { ack.send("s.a", "1") })
		ack.expect(`"seq":1`, killLimit)
	})
}

// [JC-141]
func TestRequestsUnderWayThroughImports(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var exports, imports string
		for _, subject := range []string{"s.*", "$JS.ACK.S.>", pullSubject, "$JS.API.DIRECT.GET.S"} {
			exports += fmt.Sprintf("{service: %q, response_type: stream}\n", subject)
			imports += fmt.Sprintf("{service: {account: APP, subject: %q}}\n", subject)
		}
		c := newHub(t, `system_account: SYS, accounts {SYS {}
			APP {jetstream: enabled, users: [{user: app, password: x}], exports: [`+exports+`]}
			OTHER {users: [{user: other, password: x}], imports: [`+imports+`]}}`+"\n")
		c.nodes[0].createQueue(object{})
		client, err := nats.Connect("", nats.InProcessServer(c.nodes[1].server), nats.UserInfo("other", "x"), nats.NoReconnect())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		expectRequestsSettled(t, client, c.nodes[0].killDuring, `"seq":2`)
	})
}

// [JC-142]
func TestRepeatedPublishIsStoredOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		leader.createQueue(object{})
		first, second := entry.newInbox(), entry.newInbox()
		c.net.Stall(leader.ip, entry.ip)
		first.send("s.a", "1", "Nats-Msg-Id", "1")
		time.Sleep(100 * time.Millisecond)
		leader.kill()
		second.send("s.a", "2", "Nats-Msg-Id", "2")
		first.expect(`"seq":1,"duplicate":true`, killLimit)
		second.expect(`"seq":2`, killLimit)
		entry.expectStored("1", "2")
	})
}

// [JC-143]
func TestLossOfAFollowerEndsNoPull(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		pull := c.nodes[1].newInbox().send(pullSubject, `{"batch":3}`)
		c.nodes[1].newInbox().send("s.a", "1")
		pull.expect("1", time.Second)
		c.nodes[2].kill()
		pull.expectNothing()
		c.nodes[1].newInbox().send("s.a", "2")
		pull.expect("2", time.Second)
	})
}

// [JC-145]
func TestPullGoesOnWhenItsInboxReturns(t *testing.T) {
	for name, killed := range map[string]int{"client on the leader": 0, "client on a follower": 1} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				c.nodes[0].createQueue(object{})
				pull := c.nodes[killed].newInbox().send(pullSubject, "1")
				time.Sleep(5 * time.Millisecond)
				c.nodes[killed].kill()
				time.Sleep(100 * time.Millisecond)
				c.nodes[2].newInbox().send("s.a", "1").expect(`"seq":1`, killLimit)
				time.Sleep(time.Second)
				newInbox(t, c.nodes[2].client, pull.subject).expect("1", time.Second)
			})
		})
	}
}

// The followers' list of pulls is some seconds old when the leader dies with its client's pull. [JC-145]
func TestPullOnAKilledLeaderEndsOnTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		pull, began := c.nodes[0].newInbox().send(pullSubject, `{"batch":5,"expires":20000000000}`), time.Now()
		time.Sleep(4 * time.Second)
		c.nodes[0].kill()
		time.Sleep(2 * time.Second)
		newInbox(t, c.nodes[2].client, pull.subject).expect("408", time.Minute)
		if took := time.Since(began); took.Round(time.Second) != 20*time.Second {
			t.Errorf("the pull ends after %v", took)
		}
	})
}

// The next leader is elected while the frozen server's route still shows interest in the inbox. [JC-145]
func TestPullGoesOnWhenItsFrozenLeaderIsKilled(t *testing.T) {
	for name, subscription := range map[string]string{"plain inbox": "_INBOX.worker.1", "wildcard": "_INBOX.worker.*"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				c.nodes[0].createQueue(object{})
				pull := newInbox(t, c.nodes[0].client, subscription)
				pull.subject = "_INBOX.worker.1"
				pull.send(pullSubject, "2")
				time.Sleep(time.Second)
				thaw := c.nodes[0].freeze()
				time.Sleep(4 * time.Second)
				c.nodes[0].kill()
				thaw()
				pull = newInbox(t, c.nodes[2].client, subscription)
				time.Sleep(time.Second)
				for _, body := range []string{"1", "2", "3"} {
					c.nodes[2].newInbox().send("s.a", body).expect(`"seq":`+body, killLimit)
				}
				pull.expect("1", time.Second)
				pull.expect("2", time.Second)
				pull.expectNothing()
			})
		})
	}
}

// The client's server renews the pull, so the followers' copy must not be added when the client moves. [JC-145]
func TestRenewedPullDoesNotGrowWhenItsClientMoves(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		pull := c.nodes[1].newInbox().send(pullSubject, "2")
		time.Sleep(time.Second)
		c.nodes[0].kill()
		c.nodes[2].newInbox().send("s.a", "1").expect(`"seq":1`, killLimit)
		pull.expect("1", time.Second)
		c.nodes[1].client.Close()
		pull = newInbox(t, c.nodes[2].client, pull.subject)
		time.Sleep(time.Second)
		for _, body := range []string{"2", "3"} {
			c.nodes[2].newInbox().send("s.a", body).expect(`"seq":`+body, killLimit)
		}
		pull.expect("2", time.Second)
		pull.expectNothing()
	})
}

// [JC-145]
func TestPullIsEndedIfItsDeliveryWasLostWithTheClientsServer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{})
		pull := c.nodes[1].newInbox().send(pullSubject, "1")
		complete := c.nodes[2].newInbox().send(pullSubject, "1")
		c.nodes[1].killDuring(func() {
			c.nodes[2].newInbox().send("s.a", "1").send("s.a", "2")
			complete.expect("2", time.Second)
		})
		newInbox(t, c.nodes[2].client, pull.subject).expect("409 Leadership Change", time.Second)
		complete.expectNothing()
	})
}

// A worker of nats.c pulls again only when it has got its whole batch. Its pulls do not expire, and its subscription
// has a wildcard. [JC-145]
func TestPullWithoutExpiryMakesUpForLostDeliveries(t *testing.T) {
	for name, isFoundGone := range map[string]bool{"its inbox is found gone": true, "it is still waiting": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				c.nodes[0].createQueue(object{"ack_wait": time.Hour})
				publisher := c.nodes[2].newInbox()
				pull := newInbox(t, c.nodes[1].client, "_INBOX.worker.*")
				pull.subject = "_INBOX.worker.1"
				pull.send(pullSubject, "4")
				publisher.send("s.a", "1")
				if err := pull.expect("1", time.Second).AckSync(); err != nil {
					t.Fatal(err)
				}
				c.nodes[1].killDuring(func() {
					publisher.send("s.a", "2")
					time.Sleep(100 * time.Millisecond)
				})
				time.Sleep(100 * time.Millisecond)
				if isFoundGone {
					publisher.send("s.a", "3")
				}
				pull = newInbox(t, c.nodes[2].client, "_INBOX.worker.*")
				time.Sleep(time.Second)
				if !isFoundGone {
					publisher.send("s.a", "3")
				}
				publisher.send("s.a", "4").send("s.a", "5").send("s.a", "6")
				pull.expectOnly(3, 5)
			})
		})
	}
}

// The last deliveries of such a batch are made up for too. A worker that has got them all is left alone. [JC-145]
func TestCompletePullWithoutExpiryMakesUpForLostDeliveries(t *testing.T) {
	for name, isLost := range map[string]bool{"lost": true, "acknowledged": false} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t)
				c.nodes[0].createQueue(object{"ack_wait": time.Hour})
				publisher := c.nodes[2].newInbox()
				pull := newInbox(t, c.nodes[1].client, "_INBOX.worker.*")
				pull.subject = "_INBOX.worker.1"
				pull.send(pullSubject, "2")
				work := func(body string) {
					publisher.send("s.a", body)
					if err := pull.expect(body, time.Second).AckSync(); err != nil {
						t.Fatal(err)
					}
				}
				work("1")
				if !isLost {
					work("2")
				}
				c.nodes[1].killDuring(func() {
					if isLost {
						publisher.send("s.a", "2")
						time.Sleep(100 * time.Millisecond)
					}
				})
				pull = newInbox(t, c.nodes[2].client, "_INBOX.worker.*")
				publisher.send("s.a", "3").send("s.a", "4")
				if isLost {
					pull.expect("3", time.Second)
				}
				pull.expectNothing()
			})
		})
	}
}

// The last message may reach the worker right after its reconnect, although the one before was lost. [JC-145]
func TestPullCompletedAfterAReconnectMakesUpForLostDeliveries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		c.nodes[0].createQueue(object{"ack_wait": time.Hour})
		publisher := c.nodes[2].newInbox()
		pull := newInbox(t, c.nodes[1].client, "_INBOX.worker.*")
		pull.subject = "_INBOX.worker.1"
		pull.send(pullSubject, "2")
		c.nodes[1].killDuring(func() {
			publisher.send("s.a", "1")
			time.Sleep(100 * time.Millisecond)
		})
		pull = newInbox(t, c.nodes[2].client, "_INBOX.worker.*")
		publisher.send("s.a", "2")
		if err := pull.expect("2", time.Second).AckSync(); err != nil {
			t.Fatal(err)
		}
		publisher.send("s.a", "3").send("s.a", "4")
		pull.expectOnly(3, 3)
	})
}

// [JC-146]
func TestHeartbeatShowsADeliveryThatWasLostWithTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		deliveries := entry.newInbox()
		leader.createQueue(object{"deliver_subject": deliveries.subject, "idle_heartbeat": time.Minute})
		c.net.Stall(leader.ip, entry.ip)
		c.nodes[2].newInbox().send("s.a", "1").expect(`"seq":1`, time.Second)
		c.nodes[2].newInbox().send("s.b", "2").expect(`"seq":2`, time.Second) // commits the first delivery
		time.Sleep(time.Second)
		leader.kill()
		if last := deliveries.expect("100 Idle Heartbeat", killLimit).Header.Get("Nats-Last-Consumer"); last != "2" {
			t.Errorf("the heartbeat names delivery %s", last)
		}
	})
}

// [JC-147]
func TestAcknowledgementOutlivesTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newCluster(t)
		leader, entry := c.nodes[0], c.nodes[1]
		leader.createQueue(object{"max_ack_pending": 1})
		entry.newInbox().send("s.a", "1").send("s.a", "2")
		delivery := entry.newInbox().send(pullSubject, "1").expect("1", time.Second)
		time.Sleep(time.Second)
		leader.killDuring(func() {
			delivery.Respond([]byte("+ACK"))
			synctest.Wait()
		})
		entry.newInbox().send(pullSubject, "1").expect("2", killLimit)
	})
}

// The deliveries of a new consumer have gateway reply subjects, which name its server. [JC-141]
func TestEarlyAcknowledgementUnderWayThroughAGateway(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newSupercluster(t)
		leader, edge := c.nodes[0], c.nodes[4]
		leader.createQueue(object{})
		edge.newInbox().send("s.a", "first").expect(`"seq":1`, time.Second)
		delivery := edge.newInbox().send(pullSubject, "1").expect("first", time.Second)
		confirmation := edge.newInbox()
		time.Sleep(300 * time.Millisecond) // for the followers to learn of the delivery
		leader.killDuring(func() { confirmation.send(delivery.Reply, "+ACK") })
		confirmation.expect("", killLimit)
	})
}

// A leader that cannot account for a delivery does not confirm its acknowledgement, and says so. [JC-141]
func TestAcknowledgementOfAnUnknownDeliveryIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		leader := newCluster(t).nodes[0]
		leader.createQueue(object{})
		leader.newInbox().send("s.a", "first").expect(`"seq":1`, time.Second)
		leader.newInbox().send("$JS.ACK.S.C.1.1.1.1700000000000000000.0", "+ACK").expect("503", time.Second)
		leader.newInbox().send(pullSubject, "1").expect("first", time.Second)
	})
}
