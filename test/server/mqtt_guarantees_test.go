package server_test

// This file tests the guarantees of SECURITY.md for MQTT clients, where no test of a feature does.

import (
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestDevicesOfOtherAccountsAreIsolated(t *testing.T) {
	srv := startMQTT(t, importingAccounts, "")
	b := connect(t, srv, as("b", persistent5("same"))).Subscribe("#", 1)
	a := connect(t, srv, as("a", withWill(persistent5("same"), packet{Topic: "private/will", Payload: "x", QoS: 1})))
	check(t, "Session Present", a.Connack.Present, false)
	own := connect(t, srv, as("a", clean5("own"))).Subscribe("private/will", 1)
	for qos := range byte(3) {
		a.PublishRetained("private/state", "x", qos)
	}
	a.CloseAbruptly()
	own.ExpectMessages("private/will x q1")
	own.Publish("news/1", "exported", 1)
	b.ExpectMessages("a/news/1 exported q1")
	b.Subscribe("#", 1).ExpectNothing()
}

func TestImportsDoNotBypassPermissionsOfDevice(t *testing.T) {
	denied := `{user: b, password: pw, permissions: {publish: {deny: command}, subscribe: {deny: "a.news.secret"}}}`
	srv := startMQTT(t, strings.Replace(importingAccounts, "{user: b, password: pw}", denied, 1), "")
	a, b := connect(t, srv, as("a", clean5("a"))).Subscribe("help", 1), connect(t, srv, as("b", persistent5("b"))).Subscribe("#", 1)
	check(t, "PUBACK", b.TryPublish(packet{Topic: "command", QoS: 1}).Code, 0x87)
	a.Publish("news/secret", "x", 1)
	a.Publish("news/public", "x", 1)
	b.ExpectMessages("a/news/public x q1")
	a.ExpectNothing()
}

// A device that may not use the API cannot have the server use it, as the target of a response or a trace.
func TestDeviceMakesServerSendNoRequest(t *testing.T) {
	srv := startMQTT(t, limitedUser, "")
	nc := connectNATS(t, srv, "all")
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["ok.s"]}`)
	harness.Request(t, nc, "ok.s", "first")
	d := connect(t, srv, as("limited", persistent5("d")))
	for qos := range byte(3) {
		for _, correlation := range [][]byte{nil, harness.CorrelationData.EncodeStrings("1")} {
			properties := append(harness.ResponseTopic.EncodeStrings("$JS/API/STREAM/PURGE/S"), correlation...)
			d.TryPublish(packet{Topic: "ok/s", QoS: qos, Properties: properties})
		}
	}
	purge := userProperty("Nats-Trace-Dest", "$JS.API.STREAM.PURGE.S")
	check(t, "PUBACK", d.TryPublish(packet{Topic: "ok/s", QoS: 1, Properties: purge}).Code, 0x87)
	check(t, "PUBACK", d.TryPublish(packet{Topic: "ok/s", QoS: 1, Properties: harness.ResponseTopic.EncodeStrings("$JS/ACK/S/c/1/1/1/1/0")}).Code, 0x87)
	connect(t, srv, as("all", clean5("all"))).TryPublish(packet{Topic: "other", QoS: 1, Properties: purge})
	checkJSON(t, harness.Request(t, nc, "ok.s", "last").Data, "seq=2")
	checkJSON(t, callAPI(t, nc, "STREAM.INFO.S", ""), "state.messages=2")
}

// requestAPI sends a request of the JetStream API from a device that subscribes to "response".
func requestAPI(d *harness.Device, endpoint, body string, properties ...[]byte) []byte {
	d.Publish("$JS/API/"+endpoint, body, 0, append(properties, harness.ResponseTopic.EncodeStrings("response"))...)
	return []byte(d.Next().Payload)
}

func TestRequestsOfDeviceAreCheckedLikeOthers(t *testing.T) {
	srv := startMQTT(t, `accounts { A { jetstream { max_file: 1MB }, users: [{user: a, password: pw}] } }`, "")
	d := connect(t, srv, as("a", clean5("d"))).Subscribe("response", 0)
	for endpoint, body := range map[string]string{
		"STREAM/RESTORE/S": `{"config":{"name":"S","storage":"file","max_bytes":1000000000},"state":{}}`,
		"STREAM/CREATE/T":  `{"name":"T","num_replicas":-9223372036854775808}`,
		"STREAM/CREATE/U":  strings.Repeat("[", 100000),
	} {
		if response := requestAPI(d, endpoint, body); member(response, "error") == nil {
			t.Errorf("%s: %s", endpoint, response)
		}
	}
	checkJSON(t, requestAPI(d, "INFO", ""), "limits.max_storage=1048576")
}

func TestDeviceOfSystemAccountIsNoServer(t *testing.T) {
	srv := startMQTT(t, `system_account: SYS
		accounts { SYS { users: [{user: sys, password: pw}] }, A { jetstream: true, users: [{user: a, password: pw}] } }`, "")
	nc := connectNATS(t, srv, "a")
	d := connect(t, srv, as("sys", clean5("d"))).Subscribe("#", 0)
	for _, filter := range []string{"$JS/API/#", "$NRG/#", "$JSC/#"} {
		d.TrySubscribe(filter, 0)
	}
	callAPI(t, nc, "STREAM.CREATE.CANARY", `{"name":"CANARY"}`)
	must(0, harness.Connect(t, srv, nats.UserInfo("sys", "pw")).Publish("end", nil))
	for p := d.Next(); p.Topic != "end"; p = d.Next() {
		if strings.Contains(p.Topic+p.Payload, "CANARY") {
			t.Errorf("the device got %s", p.Summary())
		}
	}

	forger := connect(t, srv, as("sys", clean5("forger")))
	forger.TryPublish(packet{Topic: "$JS/API/STREAM/DELETE/CANARY", QoS: 1, Properties: append(
		userProperty("Nats-Request-Info", `{"acc":"A"}`), harness.ResponseTopic.EncodeStrings("response")...)})
	callAPI(t, nc, "STREAM.INFO.CANARY", "")
	sys := connectNATS(t, srv, "sys")
	events := harness.Subscribe(t, sys, "$SYS.SERVER.X.SHUTDOWN")
	forger.TryPublish(packet{Topic: "$SYS/SERVER/X/SHUTDOWN", Payload: "{}", QoS: 1})
	harness.ExpectNothing(t, sys, events)
}

func TestDeviceCannotSendProxyHeader(t *testing.T) {
	srv := startMQTT(t, "proxy_protocol: true", "")
	nc := dial(t, srv)
	must(io.WriteString(nc, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 1883\r\n"))
	if _, err := harness.HandshakeMQTT(nc, clean3("d")); err == nil {
		t.Error("a CONNECT after a PROXY header is answered")
	}
	check(t, "the claimed address is shown", strings.Contains(string(getPage(t, srv, "/connz?state=all")), "192.0.2.1"), false)
}

// [C-18]
func TestDistrustedDeviceIsClosed(t *testing.T) {
	t.Parallel()
	old, next := harness.NewAuthority(t), harness.NewAuthority(t)
	cert, key := old.Issue(t, "server", "")
	store := jetStreamBlock(t)
	config := func(ca *harness.Authority) string {
		return store + listener(fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true, timeout: 15 }", cert, key, ca.File))
	}
	srv := harness.StartEmbedded(t, config(old))
	device := func(o options) *harness.Device {
		c := old.ClientTLSConfig()
		c.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(old.Issue(t, "device", "")))}
		return harness.NewDevice(t, tls.Client(dial(t, srv), c), o)
	}
	leaveWill(device(withDelayedWill(persistent5("away"), "will", "x")))
	d := device(clean5("d"))
	srv.Reload(t, config(next))
	check(t, "DISCONNECT", d.AwaitClose(), 0x87)
	srv.Stop(t)
	harness.AwaitLog(t, srv, "the will is not published")
}

// [D-2]
func TestOpaqueDomainHidesItselfFromDevices(t *testing.T) {
	srv := startMQTT(t, `trace { domain: acme, view: opaque, insiders: ["A/alice"] }
		accounts { A { jetstream: true, users: [{user: alice, password: pw}, {user: guest, password: pw}], mappings { in: canary.mapped } } }`, "")
	service := connect(t, srv, as("alice", persistent5("canary-device"))).Subscribe("canary/+", 2)
	harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("alice", "pw"), nats.Name("canary-client")), "canary.*")
	for _, user := range []string{"guest", "alice"} {
		d := connect(t, srv, as(user, persistent5(user))).Subscribe("traces/"+user, 0)
		for qos := range byte(3) {
			d.Publish("in", "x", qos, userProperty("Nats-Trace-Dest", "traces."+user), userProperty("Midge-Trace-View", "full"),
				userProperty("midge-trace-view", "full "))
			trace := d.Next().Payload
			if strings.Contains(trace, "canary") != (user == "alice") {
				t.Errorf("%s got with QoS %d: %s", user, qos, trace)
			}
			if got := fmt.Sprint(service.Next().PropertyValues(harness.UserProperty)); strings.Contains(got, "=full") {
				t.Errorf("a service that copies properties got from %s with QoS %d: %s", user, qos, got)
			}
		}
	}
}

func TestTraceOfManyDevicesIsCut(t *testing.T) {
	srv := startMQTT(t, "max_payload: 4096", "")
	for i := range 8 {
		connect(t, srv, clean5(fmt.Sprint(i, strings.Repeat("x", 60000)))).Subscribe("a", 0)
	}
	traces := harness.Subscribe(t, harness.Connect(t, srv), "traces")
	connect(t, srv, clean5(strings.Repeat("y", 60000))).Publish("a", "x", 1, userProperty("Nats-Trace-Dest", "traces"))
	if trace := harness.Next(t, traces).Data; len(trace) > 4096 || member(trace, "events.0.type") != "in" {
		t.Errorf("a trace of %d bytes: %.300s", len(trace), trace)
	}
}

func TestNamesOfDevicesKeepJSONValid(t *testing.T) {
	const name = `"}],\<script>é`
	srv := startMQTT(t, "", "")
	connect(t, srv, options{ID: name, User: name, Password: "pw"})
	checkJSON(t, getPage(t, srv, "/connz?auth=1"), "connections.0.mqtt_client="+name, "connections.0.authorized_user="+name)
}
