package simulation

// This file applies the remedies that midge find gives for the drops of messages that no stream keeps. [I-1]

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/simnet"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// change matches a part of a text that a remedy changes: «before→after».
var change = regexp.MustCompile(`«([^→]*)→([^»]*)»`)

func beforeRemedy(text string) string { return change.ReplaceAllString(text, "$1") }

func afterRemedy(text string) string { return change.ReplaceAllString(text, "$2") }

var ignoreErrors = nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})

func marshal(v any) []byte { return testutil.Must(json.Marshal(v)) }

func (n *node) readPage(path string, page any) {
	n.t.Helper()
	testutil.Check(n.t, json.Unmarshal(n.getPage(path).Body.Bytes(), page))
}

// asUser returns a node that is only good for requests, and sends them to the same server as another user.
func (n *node) asUser(name string, options ...nats.Option) *node {
	nc := testutil.Must(nats.Connect("", append(options, nats.InProcessServer(n.server), nats.UserInfo(name, "x"), nats.NoReconnect(), ignoreErrors)...))
	n.t.Cleanup(nc.Close)
	return &node{cluster: n.cluster, client: nc}
}

// expectDrop checks that the server has dropped a message for a reason, and that the phrase is in the remedy for that.
func (n *node) expectDrop(reason drops.Reason, phrase string) {
	n.t.Helper()
	var page struct {
		Accounts []struct{ Last map[string][]drops.Record }
	}
	n.readPage("/dropz", &page)
	for _, a := range page.Accounts {
		for _, x := range a.Last[reason.String()] {
			if strings.Contains(drops.Remedy(reason.String(), &x), phrase) {
				return
			}
		}
	}
	n.t.Fatalf("want a drop for %s with the remedy %q, got %s", reason, phrase, n.getPage("/dropz").Body)
}

// burstSize is the number of messages in each case of dropCases.
const burstSize = 20

const mqttListener = `server_name: n1, mqtt {listen: "@IP:1883"}`

// burst is an attempt to get messages on "news" from the hub to a subscriber.
type burst struct {
	*node        // the hub
	leaf         *node
	isCorrected  bool
	publisher    *nats.Conn
	message      nats.Msg
	subscription *nats.Subscription
	inbox        chan *nats.Msg
}

func (b *burst) subscribe(nc *nats.Conn) {
	b.subscription = testutil.Must(nc.ChanSubscribe("news", b.inbox))
	time.Sleep(time.Second)
}

func (b *burst) send() {
	for range burstSize {
		testutil.Check(b.t, b.publisher.PublishMsg(&b.message))
		time.Sleep(50 * time.Millisecond) // a publish that waited for a stalled one would hold up the fake clock
	}
}

func (b *burst) subscribeAndSend() {
	b.subscribe(b.connectAs("subscriber"))
	b.send()
}

// receiveRaw adds the messages that a connection gets within a second to the inbox.
func (b *burst) receiveRaw(reader net.Conn) {
	testutil.Check(b.t, reader.SetReadDeadline(time.Now().Add(time.Second)))
	text, _ := io.ReadAll(reader) // it ends with the deadline or the connection
	for range strings.Count(string(text), "MSG news") {
		b.inbox <- nil
	}
}

// sendToDevice sends the burst to an MQTT 5 client that subscribes to news/#.
func (b *burst) sendToDevice(maxPacketBytes int) {
	conn := testutil.Must(b.net.Host("10.0.0.9").Dial(b.ip+":1883", time.Second))
	defer conn.Close()
	properties := binary.BigEndian.AppendUint32([]byte{byte(harness.MaximumPacketSize)}, uint32(maxPacketBytes))
	device := testutil.Must(harness.HandshakeMQTT(conn, harness.MQTTOptions{Version: 5, ID: "device", User: "app", Password: "x", Properties: properties}))
	testutil.Must(device.Write([]byte("\x82\x0c\x00\x01\x00\x00\x06news/#\x00")))
	testutil.Must(device.Receive())
	b.send()
	for device.Timeout = time.Second; ; b.inbox <- nil {
		if _, err := device.Receive(); err != nil {
			return
		}
	}
}

// pick returns the text as it is in this run.
func (b *burst) pick(text string) string {
	if b.isCorrected {
		return afterRemedy(text)
	}
	return beforeRemedy(text)
}

// A case runs twice, before and after its remedy.
var dropCases = map[drops.Reason]struct {
	remedy                           string
	jetStream, server, account, user string // parts of the hub's configuration
	run                              func(*burst)
}{
	drops.NoEcho: {remedy: "connect it with echo", run: func(b *burst) {
		if !b.isCorrected {
			b.publisher = b.asUser("app", nats.NoEcho()).client
		}
		b.subscribe(b.publisher)
		b.send()
	}},
	drops.ClientClosed: {remedy: "Drain the connection before closing it", run: func(b *burst) {
		b.message.Data = make([]byte, 32<<10)
		if !b.isCorrected {
			reader := b.openWire("SUB news 1")
			b.send()
			testutil.Check(b.t, reader.Close())
			return
		}
		nc := b.connectAs("subscriber")
		b.subscribe(nc)
		b.send()
		testutil.Check(b.t, nc.Drain())
	}},
	drops.SlowConsumer: {
		remedy: "in a queue group, or raise max_pending and write_deadline", server: `max_payload: 64KB, max_pending: «128KB→4MB», write_deadline: "«1s→1m»"`,
		run: func(b *burst) {
			b.message.Data = make([]byte, 32<<10)
			reader := b.openWire("SUB news 1")
			b.send()
			time.Sleep(10 * time.Second)
			b.receiveRaw(reader)
		},
	},
	drops.MQTTTopic: {remedy: "without +, # or NUL", server: mqttListener, run: func(b *burst) {
		b.message.Subject = b.pick("news.«+→plus»")
		b.sendToDevice(1000)
	}},
	drops.MQTTPacketSize: {remedy: "raise the Maximum Packet Size", server: mqttListener, run: func(b *burst) {
		b.message.Subject, b.message.Data = "news.large", make([]byte, 200)
		b.sendToDevice(testutil.Must(strconv.Atoi(b.pick("«100→1000»"))))
	}},
	drops.StreamLimits: {remedy: "Make the headers smaller", run: func(b *burst) {
		b.callAPI("STREAM.CREATE.S", object{"name": "S", "subjects": []string{"news"}})
		b.message.Header = nats.Header{"Note": {b.pick("«" + strings.Repeat("x", 64<<10) + "→x»")}}
		b.send()
		for range b.callAPI("STREAM.INFO.S", nil).State.Messages {
			b.inbox <- nil
		}
	}},
	drops.NoInterest: {remedy: "Raise the requester's timeout", run: func(b *burst) {
		testutil.Must(b.connectAs("service").Subscribe("news", func(m *nats.Msg) {
			time.Sleep(2 * time.Second)
			testutil.Check(b.t, m.Respond(nil))
		}))
		synctest.Wait()
		for range burstSize {
			inbox := testutil.Must(b.publisher.ChanSubscribe(nats.NewInbox(), b.inbox))
			testutil.Check(b.t, b.publisher.PublishRequest("news", inbox.Subject, nil))
			time.Sleep(testutil.Must(time.ParseDuration(b.pick("«1s→3s»"))))
			testutil.Check(b.t, inbox.Unsubscribe())
		}
		time.Sleep(time.Minute)
	}},
	drops.TooManyRequests: {remedy: "or wait for acknowledgements", jetStream: "max_buffered_msgs: 5", run: func(b *burst) {
		b.callAPI("STREAM.CREATE.S", object{"name": "S", "subjects": []string{"news"}})
		b.callAPI("STREAM.PURGE.S", nil)
		if b.isCorrected {
			b.publish("news", burstSize, 0)
		} else {
			b.openWire(strings.Repeat("PUB news 0\r\n\r\n", burstSize) + "PING")
		}
		for range b.callAPI("STREAM.INFO.S", nil).State.Messages {
			b.inbox <- nil
		}
	}},
	drops.StreamRefused: {remedy: "Correct what the stream's error names. A publisher", run: func(b *burst) {
		b.callAPI("STREAM.CREATE.S", object{"name": "S", "subjects": []string{"news"}})
		b.message.Header = nats.Header{"Nats-Expected-Stream": {b.pick("«T→S»")}}
		b.send()
		for range b.callAPI("STREAM.INFO.S", nil).State.Messages {
			b.inbox <- nil
		}
	}},
	drops.LinkDown: {remedy: "publish to a stream and wait for its acknowledgement", run: func(b *burst) {
		if b.isCorrected {
			b.callAPI("STREAM.CREATE.S", object{"name": "S", "subjects": []string{"news"}, "storage": "memory"})
		}
		b.subscribe(b.leaf.connectAs("subscriber"))
		b.slowWrite.Store(new("news")) // so that the link ends with messages unwritten
		if b.isCorrected {
			b.publish("news", burstSize, 0)
		} else {
			b.openWire(strings.Repeat("PUB news 0\r\n\r\n", burstSize) + "PING")
		}
		b.net.ResetConns(simnet.PairOf(b.ip, b.leaf.ip))
		time.Sleep(noticeTime)
		if b.isCorrected {
			b.leaf.callAPI("CONSUMER.CREATE.S.c", object{"stream_name": "S", "config": object{"name": "c", "deliver_subject": "to", "ack_policy": "none"}})
			testutil.Must(b.leaf.client.ChanSubscribe("to", b.inbox))
		}
	}},
	drops.MaxPayload: {remedy: "raise max_payload of the server, the account or the user", account: "limits: {max_payload: «100→200»}", run: func(b *burst) {
		b.subscribe(b.connectAs("subscriber"))
		for range burstSize { // a client library would not send them
			b.openWire("PUB news 200\r\n" + strings.Repeat("m", 200))
		}
	}},
	drops.PublishDenied: {
		remedy: "in the publish permissions of the sender's user, or in the rules", user: "permissions: {publish: [other«→, news»]}", run: func(b *burst) {
			b.publisher = b.asUser("other").client
			b.subscribeAndSend()
		},
	},
	drops.TraceDenied: {remedy: "Allow the sender to publish to the subject in its", user: "permissions: {publish: [news«→, traces»]}", run: func(b *burst) {
		b.publisher, b.message.Header = b.asUser("other").client, nats.Header{trace.DestHeader: {"traces"}}
		b.subscribeAndSend()
	}},
	drops.SubjectTooLong: {
		remedy: "or raise max_control_line", server: "max_control_line: «4096→8192»", account: `mappings: {"twice.*": "news.{{wildcard(1)}}.{{wildcard(1)}}"}`,
		run: func(b *burst) {
			b.message.Subject = "twice." + strings.Repeat("x", 3000)
			testutil.Must(b.connectAs("subscriber").ChanSubscribe("news.>", b.inbox))
			synctest.Wait()
			b.send()
		},
	},
}

func TestRemediesForDropsWork(t *testing.T) {
	for reason, c := range dropCases {
		t.Run(reason.String(), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				config := fmt.Sprintf(`default_js_domain {APP: ""}, leafnodes {listen: "@IP:7422"}
					jetstream {%s}
					%s
					accounts {APP {
						jetstream: enabled, users: [{user: app, password: x}, {user: link, password: x}, {user: other, password: x, %s}]
						%s
					}}`, c.jetStream, c.server, c.user, c.account)
				nodes := newSystem(t, beforeRemedy(config), fillTemplate(leafTemplate, "@LEAF", "")).nodes
				hub := nodes[0]
				countArrivals := func(isCorrected bool) int {
					time.Sleep(5 * time.Second)
					b := &burst{
						node: hub, leaf: nodes[1], isCorrected: isCorrected, publisher: hub.connectAs("publisher"),
						message: nats.Msg{Subject: "news"}, inbox: make(chan *nats.Msg, 2*burstSize),
					}
					c.run(b)
					time.Sleep(5 * time.Second)
					return len(b.inbox)
				}
				if countArrivals(false) == burstSize {
					t.Fatal("no message is lost")
				}
				hub.expectDrop(reason, c.remedy)
				hub.stop() // a reload cannot change max_pending
				hub.config = afterRemedy(config)
				hub.start()
				if got := countArrivals(true); got != burstSize {
					t.Errorf("after the remedy, %d of %d messages arrive", got, burstSize)
				}
			})
		})
	}
}

// The service listens on another subject than the one that is imported.
func TestRemediesForImportedServiceWork(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newSystem(t, `accounts {
			APP {users: [{user: app, password: x}], imports: [{service: {account: HQ, subject: prices}, to: news}]}
			HQ {users: [{user: hq, password: x}], exports: [{service: prices}]}
		}`).nodes[0]
		isAnswered := func(subscription string) bool {
			testutil.Must(n.asUser("hq").client.Subscribe(subscription, func(m *nats.Msg) { testutil.Check(t, m.Respond(nil)) }))
			synctest.Wait()
			_, err := n.request("news", nil, time.Second)
			return err == nil
		}
		if isAnswered("pirces") {
			t.Fatal("no request is lost")
		}
		n.expectDrop(drops.NoInterest, "that the other account's import leads to the subject on which it listens")
		if a := testutil.Must(n.server.Explain(explain.Question{Subject: "news", User: "app"})); !strings.Contains(a.Remedy,
			"let it subscribe to the imported subject") {
			t.Errorf("got %+v", a)
		}
		if !isAnswered("prices") {
			t.Error("the remedy has not helped")
		}
	})
}

//
func TestRemediesForDevicesWork(t *testing.T) {
	for _, c := range []struct{ remedy, types, user, topic string }{
		{"Let that user connect by MQTT", "STANDARD«→, MQTT»", "device", "news"},
		{"or give the device another one", "STANDARD", "«device→app»", "news"},
		{"Publish to another topic", "MQTT", "device", "«$MQTT/→»news"},
	} {
		inBubble(t, func(t *testing.T) {
			config := fmt.Sprintf("%s\naccounts {APP {users: [{user: app, password: x}, {user: device, password: x, allowed_connection_types: [%s]}]}}",
				mqttListener, c.types)
			n := newSystem(t, beforeRemedy(config)).nodes[0]
			inbox := make(chan *nats.Msg, 1)
			testutil.Must(n.client.ChanSubscribe(">", inbox))
			publish := func(user, topic string) *explain.Answer {
				conn := testutil.Must(n.net.Host("10.0.0.9").Dial(n.ip+":1883", time.Second))
				defer conn.Close()
				if device, err := harness.HandshakeMQTT(conn, harness.MQTTOptions{ID: "device", User: user, Password: "x"}); err == nil {
					_, _ = device.Write(append([]byte{0x30, byte(2 + len(topic)), 0, byte(len(topic))}, topic...)) // the server may have refused the device
				}
				time.Sleep(time.Second)
				return testutil.Must(n.server.Explain(explain.Question{Topic: topic, User: user}))
			}
			if a := publish(beforeRemedy(c.user), beforeRemedy(c.topic)); !strings.Contains(a.Remedy, c.remedy) || len(inbox) > 0 {
				t.Fatalf("want a lost message and the remedy %q, got %+v", c.remedy, a)
			}
			n.reload(afterRemedy(config))
			if a := publish(afterRemedy(c.user), afterRemedy(c.topic)); a.Verdict != explain.Delivered || len(inbox) != 1 {
				t.Errorf("after %q, %d messages arrive: %+v", c.remedy, len(inbox), a)
			}
		})
	}
}

// The requester still waits, so its timeout alone is not the remedy.
func TestRemedyForLateResponseThroughImportWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const config = `accounts {
			APP {jetstream: enabled, users: [{user: app, password: x}], imports: [{service: {account: SVC, subject: late}}]}
			SVC {users: [{user: service, password: x}], exports: [{service: late, response_threshold: "«1s→3s»"}]}
		}`
		n := newSystem(t, beforeRemedy(config)).nodes[0]
		testutil.Must(n.asUser("service").client.Subscribe("late", func(m *nats.Msg) {
			time.Sleep(2 * time.Second)
			testutil.Check(t, m.Respond(nil))
		}))
		synctest.Wait()
		if _, err := n.client.Request("late", nil, time.Minute); err == nil {
			t.Fatal("the late response has arrived")
		}
		n.expectDrop(drops.NoInterest, "raise the export's response_threshold and the requester's timeout")
		n.reload(afterRemedy(config))
		testutil.Must(n.client.Request("late", nil, time.Minute))
	})
}
