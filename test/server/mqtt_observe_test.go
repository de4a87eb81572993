package server_test

// This file tests traces, the drop ledger and monitoring.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

//
func TestTracedPublish(t *testing.T) {
	srv := startMQTT(t, `no_auth_user: a, accounts { A { jetstream: true, users: [{user: a}], msg_trace { dest: traces, sampling: 100 } } }`, "")
	nc := harness.Connect(t, srv)
	traces, dest := harness.Subscribe(t, nc, "traces"), userProperty("Nats-Trace-Dest", "traces")
	sub, pub := connect(t, srv, persistent5("sub")).Subscribe("a", 2), connect(t, srv, persistent5("pub"))
	expectTrace := func() {
		t.Helper()
		checkJSON(t, harness.Next(t, traces).Data, "events.0.name=pub", "events.1.type=eg", "events.1.name=sub", "events.1.error=<nil>", "events.2=<nil>")
	}
	for qos := range byte(3) {
		pub.PublishRetained("a", "only traced", qos, dest, userProperty("Nats-Trace-Only", "true"))
		expectTrace()
		for _, property := range [][]byte{dest, userProperty("traceparent", traceparent)} {
			pub.Publish("a", "x", qos, property)
			expectTrace()
			sub.ExpectMessages(fmt.Sprint("a x q", qos))
		}
	}
	for _, subject := range []string{"a", "$MQTT.pub.a"} {
		harness.PublishMsg(t, nc, natsMsg(subject, "x", "Nats-Trace-Dest", "traces", "Nats-Trace-Only", "true", "Nmqtt-Retain", "1"))
		check(t, "the trace names the subscriber", strings.Contains(string(harness.Next(t, traces).Data), `"name":"sub"`), true)
	}
	sub.Subscribe("a", 2).ExpectNothing()
	harness.ExpectNothing(t, nc, traces)
}

//
func TestNoInterestMeansThatNobodyTookTheMessage(t *testing.T) {
	srv := startMQTT(t, "", "")
	connect(t, srv, persistent3("away")).Subscribe("stored", 1).Disconnect()
	harness.AwaitCloseReason(t, srv, "away", 0)
	d := connect(t, srv, persistent3("d")).Subscribe("+/x", 0)
	for qos := range byte(3) {
		d.PublishRetained("retained", "x", qos)
		d.Publish("spBv1.0/g/NBIRTH/n", "retained as a certificate", qos)
		d.Publish("stored", "x", max(qos, 1))
		d.Publish("$nobody/x", "x", qos)
		must(harness.Connect(t, srv).RequestMsg(natsMsg("$MQTT.pub.nobody", "x", "Nmqtt-Pub", fmt.Sprint(qos)), timeout))
	}
	awaitDrops(t, srv, "no_interest:6")
}

// Each loss counts once, although a persistent session sees a message both live and from its consumer.
//
func TestUndeliverableMessages(t *testing.T) {
	srv := startMQTT(t, limitedUser, "")
	nc := connectNATS(t, srv, "all")
	d := connect(t, srv,
		with(as("limited", persistent5("d")), harness.MaximumPacketSize.EncodeInt(100), harness.ReceiveMaximum.EncodeInt(1))).Subscribe("ok/+", 1)
	traces, large := harness.Subscribe(t, nc, "traces"), strings.Repeat("x", 100)
	for subject, want := range map[string]string{"ok.+": "the subject is no MQTT topic", "ok.large": "it exceeds the client's maximum packet size"} {
		harness.PublishMsg(t, nc, natsMsg(subject, large, "Nats-Trace-Dest", "traces"))
		checkJSON(t, harness.Next(t, traces).Data, "events.1.error=Not delivered because "+want)
	}
	d.Publish("ok/large", large, 1)
	d.Publish("ok/secret", "x", 1)
	d.Publish("ok/small", "x", 1)
	d.ExpectMessages("ok/small x q1")
	awaitStreamState(t, nc, "$MQTT_msgs", "messages", 0)
	awaitDrops(t, srv, "mqtt_packet_size:2 mqtt_topic:1 subscription_denied:1")
}

// One message is sent, one waits in the window, and the others in the stream.
func TestLossesOfACleanSession(t *testing.T) {
	srv := startMQTT(t, "", "max_ack_pending: 2")
	nc, pub := harness.Connect(t, srv), connect(t, srv, clean3("pub"))
	d := connect(t, srv, with(clean5("the device"), harness.ReceiveMaximum.EncodeInt(1))).Subscribe("a", 1)
	for range 10 {
		pub.Publish("a", "x", 1)
	}
	d.Await(harness.MQTTPublish)
	harness.WaitUntil(t, "the consumer has delivered two", func() bool {
		return fmt.Sprint(member(callAPI(t, nc, "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.num_ack_pending")) == "2"
	})
	d.CloseAbruptly()
	awaitDrops(t, srv, "client_closed:9")
}

//
func TestLossesOfWaitingMessages(t *testing.T) {
	srv := startMQTT(t, "", "max_ack_pending: 1, persistence: false")
	d := connect(t, srv, clean3("the device")).Subscribe("a", 1)
	harness.PublishMsg(t, harness.Connect(t, srv), natsMsg("$MQTT.pub.a", "x", "Nmqtt-Expires", "1000"))
	for range 3 {
		d.Publish("a", "x", 1)
	}
	d.CloseAbruptly()
	awaitDrops(t, srv, "client_closed:2 expired:1")
	check(t, "the ledger names the client", strings.Contains(string(getPage(t, srv, "/dropz?acc=$G")), `"the device"`), true)
}

//
func TestMQTTMonitoring(t *testing.T) {
	t.Parallel()
	const password = "canary-password"
	srv := harness.StartBinary(t, `debug: true, trace: true, system_account: SYS
		accounts { SYS { users: [{user: sys, password: pw}] }, A { jetstream: true, users: [{user: a, password: `+password+`}] } }`+
		jetStreamBlock(t)+listener(`ack_wait: "1m", max_ack_pending: 9, no_auth_user: a`))
	sys := connectNATS(t, srv, "sys")
	events := harness.Subscribe(t, sys, "$SYS.ACCOUNT.A.*")
	d := connect(t, srv, options{ID: "dev", Version: 5, User: "a", Password: password, Properties: harness.SessionExpiry.EncodeInt(60)}).Subscribe("a/+", 2)
	d.Publish("a/b", "x", 2)
	d.Next()
	d.Ping()
	expectConnack(t, srv, options{User: "nobody", Password: password}, 5, 0x87)
	connz := getPage(t, srv, "/connz?mqtt_client=dev&subs=1&auth=1")
	checkJSON(t, connz, "num_connections=1", "connections.0.type=mqtt", "connections.0.mqtt_client=dev", "connections.0.mqtt_version=5",
		"connections.0.subscriptions_list=[a.*]", "connections.0.in_msgs=1", "connections.0.out_msgs=1", "connections.0.authorized_user=a")
	_, port, _ := strings.Cut(harness.MQTTAddr(t, srv), ":")
	checkJSON(t, getPage(t, srv, "/varz"), "mqtt=map[ack_wait:60000000000 auth_timeout:15 host:127.0.0.1 max_ack_pending:9 no_auth_user:a port:"+
		port+" tls_timeout:2]")
	cid := member(connz, "connections.0.cid")
	harness.Request(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".KICK", fmt.Sprintf(`{"cid":%v}`, cid))
	check(t, "DISCONNECT", d.AwaitClose(), 0x98)
	harness.AwaitLog(t, srv, fmt.Sprintf(`%s - mid:%v - "dev"`, d.LocalAddr(), cid))
	shown := srv.Log() + string(getPage(t, srv, "/connz?state=all&auth=1"))
	for range 2 {
		event := harness.Next(t, events).Data
		checkJSON(t, event, "client.kind=Client", "client.client_type=mqtt", "client.client_id=dev")
		shown += string(event)
	}
	check(t, "the password is shown", strings.Contains(shown, password), false)
}
