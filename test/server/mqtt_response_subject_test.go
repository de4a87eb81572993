package server_test

// This file tests that a requester cannot direct a response to $MQTT.pub, whereas a stream's configuration can.
// [P-31]

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestPublishSubjectIsNoReplySubject(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+usersOfApp+jetStreamBlock(t)+listener(""))
	nc, limited := harness.Connect(t, hub), connectNATS(t, hub, "limited")
	d, requests := connect(t, hub, persistent5("d")).Subscribe("secret/#", 1), harness.Subscribe(t, nc, "help")
	refusals := make(chan error, 1)
	limited.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refusals <- err })
	must(0, limited.PublishRequest("$MQTT.pub.open", "$MQTT.pub.secret.a", nil))
	if err := harness.Receive(t, "the refusal", refusals); !strings.Contains(err.Error(), "Publish with Reply") {
		t.Errorf("the client is told: %v", err)
	}

	leaf := harness.OpenLeaf(t, hub)
	leaf.Send(t, `CONNECT {"user":"limited","pass":"pw","headers":true,"name":"x"}|`)
	leaf.ExpectAlive(t)
	leaf.Send(t, "LMSG $MQTT.pub.open $MQTT.pub.secret.a 0||LMSG help _GR_.cccccc.ssssss.$MQTT.pub.secret.a 0||LMSG help $MQTT.pub.secret.a 0||")
	for range 2 {
		check(t, "reply subject from the leafnode", harness.Next(t, requests).Reply, "")
	}
	harness.Request(t, nc, "$MQTT.pub.secret.end", "x")
	d.ExpectMessages("secret/end x q1")
}

// An import or a mapping gives $MQTT.pub a name that a reply subject may have.
func TestNoResponseBecomesAPublish(t *testing.T) {
	srv := startMQTT(t, `accounts {
		A { jetstream: true, users: [{user: a, password: pw}], exports: [{service: "$MQTT.pub.>"}, {service: help}] }
		B { jetstream: true, users: [{user: b, password: pw}], mappings { mapped: "$MQTT.pub.door" }, imports: [
			{service: {account: A, subject: "$MQTT.pub.lamp"}, to: lamp}, {service: {account: A, subject: help}} ] } }`, "")
	a, b := connectNATS(t, srv, "a"), connectNATS(t, srv, "b")
	inA, inB := connect(t, srv, as("a", clean5("d"))).Subscribe("lamp", 1), connect(t, srv, as("b", clean5("d"))).Subscribe("door", 1)
	callAPI(t, b, "STREAM.CREATE.S", `{"name":"S","subjects":["s"],"allow_direct":true}`)
	callAPI(t, b, "CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`)
	harness.Request(t, b, "s", "stored")
	must(a.Subscribe("help", func(m *nats.Msg) { _ = m.Respond([]byte("response")) }))
	must(0, a.Flush())

	countDenied := func(account string) int {
		n, _ := strconv.Atoi(fmt.Sprint(member(getPage(t, srv, "/dropz?acc="+account), "accounts.0.dropped.publish_denied")))
		return n
	}
	denied := 0
	for _, m := range []*nats.Msg{
		{Subject: "s", Reply: "lamp"},
		{Subject: "$MQTT.pub.other", Reply: "lamp"},
		{Subject: "$JS.API.INFO", Reply: "lamp"},
		{Subject: "$JS.API.INFO", Reply: "mapped"},
		{Subject: "$JS.API.DIRECT.GET.S.s", Reply: "lamp"},
		{Subject: "$JS.API.CONSUMER.MSG.NEXT.S.C", Reply: "lamp"},
		{Subject: "help", Reply: "mapped"},
		natsMsg("traced", "x", "Nats-Trace-Dest", "$MQTT.pub.door"),
	} {
		harness.PublishMsg(t, b, m)
		denied++
		harness.WaitUntil(t, "the response to "+m.Subject+" is refused", func() bool {
			return countDenied("A")+countDenied("B") >= denied
		})
	}
	harness.Request(t, b, "lamp", "end")
	inA.ExpectMessages("lamp end q1")
	harness.Request(t, b, "mapped", "end")
	inB.ExpectMessages("door end q1")
}

// The streams are on a server without an MQTT listener, so their output crosses a link.
func TestStreamsPublishToDevices(t *testing.T) {
	for name, startHub := range map[string]harness.Starter{"this version": harness.StartEmbedded, "last release": harness.StartLastRelease} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub := startHub(t, hubListener+jetStreamBlock(t, "domain: hub"))
			leaf := startLeaf(t, hub.LeafAddr(), listener("js_domain: hub"))
			nc, d := harness.Connect(t, hub), connect(t, leaf, clean5("d")).Subscribe("out/+", 1)
			awaitInterest(t, hub, leaf)
			callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["s"],"republish":{"src":"s","dest":"$MQTT.pub.out.republished"}}`)
			harness.Request(t, nc, "s", "x")
			d.ExpectMessages("out/republished x q1")
			harness.Subscribe(t, nc, "$MQTT.pub.out.pushed") // a push consumer waits for a subscription to exactly its subject
			callAPI(t, nc, "CONSUMER.CREATE.S", `{"stream_name":"S","config":{"deliver_subject":"$MQTT.pub.out.pushed","ack_policy":"none"}}`)
			d.ExpectMessages("out/pushed x q1")
		})
	}
}
