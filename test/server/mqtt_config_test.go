package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

func writeConfig(t *testing.T, config string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

//
func TestInvalidConfigurationIsRefused(t *testing.T) {
	t.Parallel()
	const users = "authorization { users: [{user: a, password: pw}] }"
	for want, config := range map[string]string{
		"mqtt requires server name to be explicitly set":                           harness.Cluster{}.String() + listener(""),
		"ack wait must be a positive value":                                        listener(`ack_wait: "-1s"`),
		"JS API timeout must be a positive value":                                  listener(`js_api_timeout: "-1s"`),
		"mqtt authentication username not compatible with presence of users/nkeys": users + listener("authorization { user: b, password: pw }"),
		"mqtt authentication token not compatible with presence of users/nkeys":    users + listener("authorization { token: b }"),
		`no_auth_user: "b" not present`:                                            users + listener("no_auth_user: b"),
	} {
		opts, err := server.ProcessConfigFile(writeConfig(t, config))
		if err == nil {
			_, err = server.NewServer(opts)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

//
func TestNoListenerWithoutPort(t *testing.T) {
	t.Parallel()
	s := harness.StartWithOptions(t, must(server.ProcessConfigFile(writeConfig(t, "listen: \"127.0.0.1:-1\"\nmqtt { ack_wait: \"1s\" }"))))
	check(t, "MQTT ports", s.PortsInfo(timeout).MQTT, "[]")
}

//
func TestReloadRefusesOtherSettings(t *testing.T) {
	t.Parallel()
	load := func(settings string) *server.Options {
		return must(server.ProcessConfigFile(writeConfig(t, `listen: "127.0.0.1:-1"`+listener(settings))))
	}
	s := harness.StartWithOptions(t, load(""))
	for _, change := range []string{"js_domain: hub", "persistence: false", "authorization { token: secret }"} {
		if err := fmt.Sprint(s.ReloadOptions(load(change))); !strings.Contains(err, "config reload not supported for MQTT: ") ||
			strings.Contains(err, "secret") {
			t.Errorf("%s: got %s", change, err)
		}
	}
}

// [Q-3] [Q-4]
func TestReloadAppliesToNewSessions(t *testing.T) {
	t.Parallel()
	js := jetStreamBlock(t)
	srv := harness.StartEmbedded(t, js+listener(""))
	old := connect(t, srv, clean5("old"))
	srv.Reload(t, js+listener(`ack_wait: "2s", max_ack_pending: 7, consumer_memory_storage: true, consumer_inactive_threshold: "1h"
		reject_qos2_publish: true, downgrade_qos2_subscribe: true, max_session_expiry: "1m", js_api_timeout: "16s", stream_replicas: 1`))
	harness.AwaitLog(t, srv, "Reloaded: MQTT ack_wait = 2s")
	d := connect(t, srv, persistent5("new"))
	check(t, "Maximum QoS", d.Connack.PropertyValue(harness.MaximumQoS), 1)
	check(t, "Session Expiry Interval", d.Connack.PropertyValue(harness.SessionExpiry), 60)
	check(t, "granted QoS", d.TrySubscribe("a", 2), 1)
	checkJSON(t, callAPI(t, harness.Connect(t, srv), "CONSUMER.LIST.$MQTT_msgs", ""), "consumers.0.config.ack_wait=2000000000",
		"consumers.0.config.max_ack_pending=7", "consumers.0.config.mem_storage=true", "consumers.0.config.inactive_threshold=3600000000000")
	old.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", QoS: 2, ID: 1})
	check(t, "DISCONNECT", old.AwaitClose(), 0x9B)
	expectConnack(t, srv, withWill(clean3("w"), packet{Topic: "a", QoS: 2}), 5, 0x9B)
}

// expectRetainRefused checks that a publish with RETAIN closes the connection, and gets no acknowledgement.
func expectRetainRefused(t *testing.T, d *harness.Device, qos byte) {
	t.Helper()
	d.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: "refused", QoS: qos, ID: 1, Retain: true})
	if p, err := d.Receive(); err == nil {
		t.Errorf("got %+v", p)
	}
	d.AwaitClose()
}

//
func TestWithoutPersistence(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]string{
		"no JetStream":        listener(""),
		"switched off":        jetStreamBlock(t) + listener("persistence: false"),
		"not for the account": "accounts { A { users: [{user: a}] }, B { jetstream: true } }, no_auth_user: a" + jetStreamBlock(t) + listener(""),
	} {
		t.Run(name, func(t *testing.T) {
			srv := harness.StartEmbedded(t, config)
			sub, pub := connect(t, srv, persistent5("sub")).Subscribe("a", 2), connect(t, srv, clean3("pub"))
			check(t, "Session Expiry Interval", sub.Connack.PropertyValue(harness.SessionExpiry), 0)
			check(t, "Retain Available", sub.Connack.PropertyValue(harness.RetainAvailable), 0)
			expectConnack(t, srv, persistent3("other"), 3, 0)
			// A refused CONNECT does not take over the connection that has its ID.
			check(t, "CONNACK", harness.NewDevice(t, dial(t, srv), persistent3("pub")).Connack.Code, 3)
			expectConnack(t, srv, withWill(clean3("w"), packet{Topic: "w", Retain: true}), 0, 0x9A)
			for qos := range byte(3) {
				pub.Publish("a", "x", qos)
				sub.ExpectMessages(fmt.Sprint("a x q", qos))
			}
			pub.PublishRetained("a", "x", 0)
			sub.ExpectMessages("a x q0")
			response := must(harness.Connect(t, srv).RequestMsg(natsMsg("$MQTT.pub.b", "x", "Nmqtt-Retain", "1"), timeout))
			if name == "switched off" {
				for qos := byte(1); qos <= 2; qos++ {
					pub.PublishRetained("a", "x", qos)
					sub.ExpectMessages(fmt.Sprint("a x q", qos))
				}
				check(t, "response", string(response.Data), "{}")
				check(t, "warnings about RETAIN", strings.Count(srv.Log(), "not kept"), 0)
			} else {
				expectRetainRefused(t, connect(t, srv, clean3("r")), 1)
				expectRetainRefused(t, connect(t, srv, clean3("r")), 2)
				check(t, "response", member(response.Data, "error.description"), "retained messages need JetStream")
				check(t, "warnings about RETAIN", strings.Count(srv.Log(), "not kept"), 1)
			}
			sub.Subscribe("a", 2).ExpectNothing()
			check(t, "warning at the start", strings.Contains(srv.Log(), "mqtt requires JetStream"), name == "no JetStream")
			sub.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Retain: true})
			check(t, "DISCONNECT", sub.AwaitClose(), 0x9A)
		})
	}
}

//
func TestReloadSwitchesAccountPersistence(t *testing.T) {
	t.Parallel()
	rest := jetStreamBlock(t) + listener("no_auth_user: a")
	config := func(enabled bool) string {
		return fmt.Sprintf("accounts { A { jetstream: %v, users: [{user: a}] }, B { jetstream: true } }", enabled) + rest
	}
	srv := harness.StartEmbedded(t, config(false))
	pub := connect(t, srv, clean3("pub"))
	pub.Publish("a", "0", 1)
	srv.Reload(t, config(true))
	connect(t, srv, persistent3("d")).Subscribe("a", 1).Disconnect()
	pub.Publish("a", "1", 1)
	connect(t, srv, persistent3("d")).ExpectMessages("a 1 q1")
	retainer := connect(t, srv, clean3("retainer"))
	retainer.PublishRetained("b", "x", 1)
	srv.Reload(t, config(false))
	expectRetainRefused(t, retainer, 1)
	pub.Subscribe("a", 1).Publish("a", "2", 1)
	pub.ExpectMessages("a 2 q1")
	expectConnack(t, srv, persistent3("e"), 3, 0)
}
