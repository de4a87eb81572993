package server_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

//
func TestAuthentication(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		config, settings  string
		accepted, refused options
	}{
		{"authorization { token: pw }", "", as("any", clean3("d")), options{User: "pw"}},
		{"authorization { user: a, password: pw }", "", as("a", clean3("d")), as("b", clean3("d"))},
		{"authorization { user: a, password: pw }", "authorization { user: b, password: pw, timeout: 15 }", as("b", clean3("d")), as("a", clean3("d"))},
		{"authorization { token: other }", "authorization { token: pw, timeout: 15 }", as("any", clean3("d")), options{User: "any", Password: "other"}},
		{"authorization { users: [{user: a, password: other}] }", "no_auth_user: a", clean3("d"), as("a", clean3("d"))},
	} {
		srv := harness.StartEmbedded(t, c.config+listener(c.settings))
		d := connect(t, srv, c.accepted)
		expectConnack(t, srv, c.refused, 5, 0x87)
		srv.Reload(t, c.config+"\nmax_payload: 5000"+listener(c.settings))
		d.Ping()
	}
}

//
func TestAllowedConnectionTypes(t *testing.T) {
	srv := startMQTT(t, webSocketListener+`authorization { users: [
		{user: tcp, password: pw, allowed_connection_types: [MQTT]}
		{user: web, password: pw, allowed_connection_types: [MQTT_WS]}
		{user: nats, password: pw, allowed_connection_types: [STANDARD, WEBSOCKET]} ] }`, "")
	for _, user := range []string{"tcp", "web", "nats"} {
		web, _ := dialWebSocket(t, srv.WebSocketURL()+"/mqtt", "mqtt")
		for transport, nc := range map[string]net.Conn{"tcp": dial(t, srv), "web": web} {
			check(t, user+" is accepted over "+transport, harness.NewDevice(t, nc, as(user, clean3(""))).Connack.Code == 0, user == transport)
		}
	}
}

//
func TestCertificateNamesTheUser(t *testing.T) {
	t.Parallel()
	ca := harness.NewAuthority(t)
	config := func(serverName string) string {
		cert, key := ca.Issue(t, serverName, "")
		return `authorization { users: [{user: "a@example.com"}, {user: "b@example.com", password: pw}] }` +
			listener(fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify_and_map: true, timeout: 15 }", cert, key, ca.File))
	}
	srv := harness.StartEmbedded(t, config("first"))
	harness.AwaitLog(t, srv, "Listening for MQTT clients on tls://127.0.0.1:")
	device := func(email string, o options) *harness.Device {
		c := ca.ClientTLSConfig()
		c.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(ca.Issue(t, "device", email)))}
		return harness.NewDevice(t, tls.Client(dial(t, srv), c), o)
	}
	d := device("a@example.com", options{ID: "d", User: "b@example.com"})
	checkJSON(t, getPage(t, srv, "/connz?mqtt_client=d&auth=1"), "connections.0.authorized_user=a@example.com", "connections.0.tls_version=1.3")
	checkJSON(t, getPage(t, srv, "/varz"), "mqtt.tls_map=true", "mqtt.tls_timeout=15")
	check(t, "unknown certificate", device("c@example.com", as("b@example.com", clean3(""))).Connack.Code, 5)
	check(t, "wrong password", device("b@example.com", options{User: "x", Password: "wrong"}).Connack.Code, 5)
	check(t, "right password", device("b@example.com", as("x", clean3(""))).Connack.Code, 0)
	srv.Reload(t, config("second"))
	d.Ping()
	check(t, "certificate after the reload", device("a@example.com", clean3("")).Conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject, "CN=second")
}

const limitedUser = `authorization { users: [{user: all, password: pw}, {user: limited, password: pw, permissions: {
	publish: ["ok.>"], subscribe: {allow: ["ok.>"], deny: ["ok.secret"]} }}] }
`

//
func TestDeniedPublish(t *testing.T) {
	srv := startMQTT(t, limitedUser+`mappings { in: ok.in, ok.out: out }`, "")
	watcher := connect(t, srv, as("all", persistent3("watcher"))).Subscribe("#", 1)
	for _, o := range []options{clean3("d"), persistent3("d"), clean5("d"), persistent5("d")} {
		d := connect(t, srv, withWill(as("limited", o), packet{Topic: "will", Payload: "x", QoS: 1}))
		for qos := range byte(3) {
			ack := d.TryPublish(packet{Topic: "ok/out", Payload: "x", QoS: qos, Retain: true})
			if o.Version == 5 && qos > 0 {
				check(t, "code", ack.Code, 0x87)
				check(t, "Reason String", ack.PropertyValue(harness.ReasonString), `Permissions Violation for Publish to "out"`)
			}
		}
		d.CloseAbruptly()
	}
	harness.AwaitLog(t, srv, `Publish Violation - Subject "out"`, `Publish Violation - Subject "will"`)
	d := connect(t, srv, with(as("limited", clean5("d")), harness.RequestProblemInfo.EncodeInt(0)))
	check(t, "declined Reason String", d.TryPublish(packet{Topic: "no", QoS: 1}).Properties, "[]")
	d.PublishRetained("in", "x", 1)
	watcher.ExpectMessages("ok/in x q1")
	watcher.Subscribe("#", 1).ExpectMessages("ok/in x q1 retained")
}

//
func TestDeniedSubjectsAreLeftOut(t *testing.T) {
	srv := startMQTT(t, limitedUser, "")
	check(t, "SUBACK", connect(t, srv, as("limited", clean3(""))).TrySubscribe("no", 1), 0x80)
	live := connect(t, srv, as("limited", clean5("live"))).Subscribe("ok/#", 1)
	check(t, "SUBACK", live.TrySubscribe("$share/g/no", 1), 0x87)
	connect(t, srv, as("limited", persistent3("away"))).Subscribe("ok/#", 1).Disconnect()
	pub := connect(t, srv, as("all", clean3("pub")))
	for _, topic := range []string{"ok", "ok/secret", "ok/public"} {
		pub.PublishRetained(topic, "x", 1)
	}
	live.ExpectMessages("ok/public x q1")
	connect(t, srv, as("limited", persistent3("away"))).ExpectMessages("ok/public x q1")
	live.Subscribe("ok/#", 1).ExpectMessages("ok/public x q1 retained")
	live.ExpectNothing()
}

//
func TestOtherUserResumesSession(t *testing.T) {
	srv := startMQTT(t, limitedUser, "")
	connect(t, srv, as("all", persistent3("d"))).Subscribe("private", 1).Subscribe("ok/a", 1).Disconnect()
	d, pub := connect(t, srv, as("limited", persistent3("d"))), connect(t, srv, as("all", clean3("pub")))
	pub.Publish("private", "x", 1)
	pub.Publish("ok/a", "x", 1)
	d.ExpectMessages("ok/a x q1")
	d.Subscribe("ok/b", 1).ExpectNothing()
	connect(t, srv, as("all", persistent3("d"))).ExpectMessages("private x q1")
}

//
func TestReloadChangesUser(t *testing.T) {
	t.Parallel()
	rest := jetStreamBlock(t) + listener("")
	config := func(user string) string {
		return "authorization { users: [{user: all, password: pw}, {user: u, " + user + "}] }" + rest
	}
	srv := harness.StartEmbedded(t, config("password: pw"))
	pub := connect(t, srv, as("all", clean3("pub")))
	var devices []*harness.Device
	for _, o := range []options{clean5("c"), persistent5("p")} {
		devices = append(devices, connect(t, srv, as("u", o)).Subscribe("a", 2).Subscribe("b/+", 2))
	}
	srv.Reload(t, config(`password: pw, permissions: {subscribe: {deny: [a, b.secret]}}`))
	for qos := range byte(3) {
		for _, topic := range []string{"a", "b/secret", "b/public"} {
			pub.Publish(topic, "x", qos)
		}
		for _, d := range devices {
			d.ExpectMessages(fmt.Sprint("b/public x q", qos))
		}
	}
	srv.Reload(t, config("password: other"))
	for _, d := range devices {
		check(t, "DISCONNECT", d.AwaitClose(), 0x87)
	}
}

//
func TestServerTopicsAreReserved(t *testing.T) {
	srv := startMQTT(t, "", "")
	d := connect(t, srv, withWill(clean5("d"), packet{Topic: "$MQTT/rmsgs/will", Payload: "x"}))
	check(t, "filter", d.TrySubscribe("$MQTT/#", 0), 0x87)
	check(t, "shared filter", d.TrySubscribe("$share/g/$MQTT/pub/#", 0), 0x87)
	check(t, "topic", d.TryPublish(packet{Topic: "$MQTT/pub/a", QoS: 1}).Code, 0x87)
	for _, property := range [][]byte{harness.ResponseTopic.EncodeStrings("$MQTT/rmsgs/a"), userProperty("Nats-Trace-Dest", "$MQTT.rmsgs.a")} {
		check(t, string(property), d.TryPublish(packet{Topic: "a", QoS: 1, Properties: property}).Code, 0x87)
	}
	d.CloseAbruptly()
	harness.AwaitLog(t, srv, `Publish Violation - Subject "$MQTT.rmsgs.will"`)
}
