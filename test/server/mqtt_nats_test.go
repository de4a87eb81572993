package server_test

// This file tests how MQTT clients work with NATS clients, streams and other accounts.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

//
func TestPublishFromNATS(t *testing.T) {
	srv := startMQTT(t, `mappings { alias: "$MQTT.pub.a", a: elsewhere }`, "")
	nc := harness.Connect(t, srv)
	check(t, "response before any MQTT client", string(must(nc.RequestMsg(natsMsg("$MQTT.pub.a", "x", "Nmqtt-Retain", "1", "K", "v"), timeout)).Data), "{}")
	d := connect(t, srv, persistent5("d")).Subscribe("a", 2)
	check(t, "User Properties", d.ExpectMessages("a x q1 retained").PropertyValues(harness.UserProperty), "[K=v]")
	for qos := range 3 {
		must(nc.RequestMsg(natsMsg("alias", "x", "Nmqtt-Pub", fmt.Sprint(qos)), timeout))
		check(t, "properties", d.ExpectMessages(fmt.Sprint("a x q", qos)).Properties, "[]")
	}
	checkJSON(t, harness.Request(t, nc, "$MQTT.pub.$MQTT.sess.x", "x").Data, "error.code=503")
	for _, subject := range []string{"$MQTT.pub.a.*", "$MQTT.pub.a.#"} {
		checkJSON(t, harness.Request(t, nc, subject, "x").Data, "error.description=the subject cannot be converted to a valid topic")
	}
	checkJSON(t, must(nc.RequestMsg(natsMsg("$MQTT.pub.a", "x", "Nmqtt-Pub", "9"), timeout)).Data, "error.description=Nmqtt-Pub must be 0, 1 or 2")
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"republish":{"src":"s.>","dest":"$MQTT.pub.>"}}`)
	for _, payload := range []string{"1", "2"} {
		harness.Request(t, nc, "s.a", payload)
		d.ExpectMessages("a " + payload + " q1")
	}
	for qos := range byte(3) {
		d.Publish("alias", "from a device", qos)
		d.ExpectMessages(fmt.Sprint("a from a device q", qos))
	}
	d.ExpectNothing()
}

// A stream that republishes its own subjects through $MQTT.pub would receive each message again, without end.
func TestRepublishDoesNotLoop(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, clean3("d")).Subscribe("s/+", 1)
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["s.>"],"max_msgs":10,"republish":{"src":"s.>","dest":"$MQTT.pub.s.>"}}`)
	for _, payload := range []string{"1", "2", "3"} {
		harness.Request(t, nc, "s.a", payload)
		expectInAnyOrder(t, d, "s/a "+payload+" q0", "s/a "+payload+" q1")
	}
}

//
func TestPublishFromNATSNeedsBothPermissions(t *testing.T) {
	srv := startMQTT(t, `authorization { users: [{user: u, password: pw, permissions: {publish: ["$MQTT.pub.outer", inner, "$MQTT.pub.both", both]}}] }`, "")
	nc, d := connectNATS(t, srv, "u"), connect(t, srv, as("u", clean3("d"))).Subscribe("+", 1)
	for _, name := range []string{"outer", "inner", "both"} {
		harness.Publish(t, nc, "$MQTT.pub."+name, "x")
	}
	d.ExpectMessages("both x q1")
}

//
func TestPersistentSessionGetsMessagesWithoutStoredCopy(t *testing.T) {
	srv := startMQTT(t, "", "")
	nc, d := harness.Connect(t, srv), connect(t, srv, persistent3("d")).Subscribe("a", 1)
	harness.PublishMsg(t, nc, natsMsg("a", "x", "Nmqtt-Pub", "1"))
	d.ExpectMessages("a x q1")
	checkMessagesFromStream(t, nc, d)
}

// checkMessagesFromStream checks that d, which subscribes to "a", gets the messages that a stream sends there.
func checkMessagesFromStream(t *testing.T, nc *nats.Conn, d *harness.Device) {
	t.Helper()
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["s"],"republish":{"src":"s","dest":"a"}}`)
	must(nc.RequestMsg(natsMsg("s", "x", "Nmqtt-Pub", "1"), timeout))
	d.ExpectMessages("a x q1")
	callAPI(t, nc, "CONSUMER.CREATE.S", `{"stream_name":"S","config":{"deliver_subject":"a","ack_policy":"none"}}`)
	d.ExpectMessages("s x q1")
}

// importingAccounts lets account B import from account A.
const importingAccounts = `accounts {
	A { jetstream: true, users: [{user: a, password: pw}], exports: [{stream: "news.>"}, {service: help}, {service: "$MQTT.pub.>"}] }
	B { jetstream: true, users: [{user: b, password: pw}], imports: [
		{stream: {account: A, subject: "news.>"}, prefix: a}, {service: {account: A, subject: help}}
		{service: {account: A, subject: "$MQTT.pub.help"}, to: command} ] }
}
`

// The clients have the same ID, which is no conflict and does not make them the same client for No Local.
//
func TestImports(t *testing.T) {
	srv := startMQTT(t, importingAccounts, "")
	a := connect(t, srv, as("a", persistent5("d"))).Subscribe("help", 1|noLocal)
	b := connect(t, srv, as("b", persistent5("d"))).Subscribe("a/news/+", 1|noLocal).Subscribe("response", 1|noLocal)
	a.PublishRetained("news/1", "x", 1)
	b.ExpectMessages("a/news/1 x q1")
	b.Subscribe("a/news/+", 1).ExpectNothing()
	checkRequestBetweenDevices(t, b, a)
	check(t, "response", string(harness.Request(t, connectNATS(t, srv, "b"), "command", "x").Data), "{}")
	a.ExpectMessages("help x q1")
	b.Publish("help", "x", 0, userProperty("Nats-Request-Info", `{"acc":"forged"}`), userProperty("Nats-Request-Info", `{"acc":"forged"} `))
	if got := fmt.Sprint(a.ExpectMessages("help x q0").PropertyValues(harness.UserProperty)); strings.Contains(got, "forged") {
		t.Errorf("the service got %s", got)
	}
}

// checkRequestBetweenDevices sends requests on "help" whose responses must arrive on "response".
func checkRequestBetweenDevices(t *testing.T, requester, service *harness.Device) {
	t.Helper()
	for _, correlation := range [][]byte{nil, harness.CorrelationData.EncodeStrings("17")} {
		requester.Publish("help", "?", 1, harness.ResponseTopic.EncodeStrings("response"), correlation)
		service.Publish(service.ExpectMessages("help ? q1").PropertyValue(harness.ResponseTopic), "!", 1, correlation)
		check(t, "Correlation Data", requester.ExpectMessages("response ! q1").PropertyValues(harness.CorrelationData),
			packet{Properties: correlation}.PropertyValues(harness.CorrelationData))
	}
}

const responderUser = `authorization { users: [{user: all, password: pw}, {user: responder, password: pw, permissions: ` +
	`{subscribe: help, allow_responses: true}}] }`

//
func TestNATSServiceRespondsToDevice(t *testing.T) {
	srv := startMQTT(t, responderUser, "")
	service, other := connectNATS(t, srv, "responder"), connectNATS(t, srv, "all")
	requests := harness.Subscribe(t, service, "help")
	d, bystander := connect(t, srv, as("all", persistent5("d"))).Subscribe("r/+", 1), connect(t, srv, as("all", clean5("bystander"))).Subscribe("r/+", 1)
	var reply string
	for qos := range byte(3) {
		d.Publish("help", "?", qos, harness.ResponseTopic.EncodeStrings("r/1"), harness.CorrelationData.EncodeStrings("\x00.*"))
		reply = harness.Next(t, requests).Reply
		harness.Publish(t, other, strings.TrimSuffix(reply, "1")+"2", "for another topic")
		harness.Publish(t, service, reply, "!")
		check(t, "Correlation Data", d.ExpectMessages("r/1 ! q0").PropertyValue(harness.CorrelationData), "\x00.*")
	}
	d.Unsubscribe("r/+")
	harness.Publish(t, other, reply, "unsubscribed")
	d.ExpectNothing()
	bystander.ExpectNothing()
	d.Publish("help", "?", 0, harness.ResponseTopic.EncodeStrings("r/1"))
	check(t, "reply subject without Correlation Data", harness.Next(t, requests).Reply, "r.1")
}

//
func TestDeviceRespondsWithAllowResponses(t *testing.T) {
	srv := startMQTT(t, responderUser, "")
	nc, service := connectNATS(t, srv, "all"), connect(t, srv, as("responder", persistent5("service"))).Subscribe("help", 1)
	responses := harness.Subscribe(t, nc, "inbox.1")
	for qos := range byte(3) {
		harness.PublishMsg(t, nc, &nats.Msg{Subject: "help", Reply: "inbox.1"})
		service.Publish(service.Next().PropertyValue(harness.ResponseTopic), "!", qos)
		harness.Expect(t, responses, "inbox.1", "!")
		check(t, "a second response", service.TryPublish(packet{Topic: "inbox/1", QoS: 1}).Code, 0x87)
	}
	checkRequestBetweenDevices(t, connect(t, srv, as("all", clean5("d"))).Subscribe("response", 1), service)
}
