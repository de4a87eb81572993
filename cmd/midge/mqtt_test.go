package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/internal/trace/show/watchclient"
	"github.com/midge-nats/midge/trace/render"
)

const deviceAccounts = `
accounts {
	HOME { jetstream: true, mappings { old: home.lamp }, users: [
		{user: dev, password: p}
		{user: web, password: p, allowed_connection_types: [MQTT_WS]}
		{user: app, password: p, allowed_connection_types: [STANDARD]}
	] }
	STRICT { jetstream { max_bytes_required: true }, users: [{user: strict, password: p}] }
	PLAIN { users: [{user: plain, password: p}] }
	SYS { users: [{user: sys, password: p}] }
}
system_account: SYS
no_auth_user: dev
`

// startDeviceServer makes the test parallel, and starts a server with JetStream and MQTT.
func startDeviceServer(t *testing.T, extraConfig string) harness.Server {
	t.Helper()
	t.Parallel()
	return harness.StartEmbedded(t, deviceAccounts+fmt.Sprintf(
		"server_name: S, mqtt { listen: 127.0.0.1:-1, js_api_timeout: 30s }, jetstream { store_dir: %q, sync_interval: 1h }\n%s", t.TempDir(), extraConfig))
}

// subscribeDevice connects a device and subscribes it to the filters.
func subscribeDevice(t *testing.T, srv harness.Server, o harness.MQTTOptions, qos byte, filters ...string) *harness.MQTTClient {
	t.Helper()
	c := harness.ConnectMQTT(t, srv, o)
	for _, filter := range filters {
		if err := c.Exchange(harness.MQTTPacket{Type: harness.MQTTSubscribe, ID: 1, Topic: filter, QoS: qos}, harness.MQTTSuback); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// leaveSession creates a persistent session, and waits until midge explain lists it as offline for the topic.
func leaveSession(t *testing.T, srv harness.Server, id, topic string, qos byte, filters ...string) {
	t.Helper()
	subscribeDevice(t, srv, harness.MQTTOptions{ID: id, Resume: true}, qos, filters...).Close()
	harness.WaitUntil(t, "the session is offline", func() bool {
		out := explainOnServer(srv, "--as dev --topic "+topic)
		return strings.Contains(out, fmt.Sprintf("offline MQTT session %q", id)) && !strings.Contains(out, fmt.Sprintf("MQTT client %q", id))
	})
}

// commandOutput runs midge with the words of line, followed by more, and returns all output and the exit status.
func commandOutput(line string, more ...string) string {
	p := newTestProgram(nil)
	status := p.run(append(strings.Fields(line), more...))
	return fmt.Sprintf("%s%sstatus %d", p.out.String(), p.errs.String(), status)
}

// explainOnServer runs midge explain. It repeats the command if a loaded machine has made the server run out of time.
func explainOnServer(srv harness.Server, args string) (out string) {
	for range 10 {
		out = commandOutput("explain --user sys --password p --timeout 30s "+args, "--server", srv.URL())
		if !strings.Contains(out, "is incomplete") {
			break
		}
	}
	return out
}

func expectTexts(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

//
func TestExplainTopicFromConfig(t *testing.T) {
	t.Parallel()
	const usual = deviceAccounts + "jetstream: true, mqtt { port: 1883 }"
	const ownAuth = "authorization { user: app, password: p }, mqtt { port: 1883, authorization { user: dev, password: p } }"
	for _, c := range []struct{ config, args, want string }{
		{usual, "--as dev --topic a/b.c", "subscribed\n  - the topic \"a/b.c\" is the subject \"a.b//c\"\n  - user dev may connect by MQTT\n"},
		{usual, "--as dev --topic a", "account HOME has MQTT persistence:"},
		{usual, "--as web --topic a", "but only over WebSocket"},
		{usual, "--as app --topic a", "x user app may not connect by MQTT: allowed_connection_types"},
		{usual, "--as plain --topic a", "account PLAIN has no MQTT persistence: JetStream is not enabled"},
		{usual, "--as dev --topic $MQTT/sess/x", "reserved for the server\n  remedy: Publish to another topic.\n"},
		{usual, "--as dev --topic a/#", "not a topic to publish to"},
		{usual, "--as dev --topic=", "not a topic to publish to"},
		{usual, "--as dev --topic a b", "exclude each other"},
		{ownAuth, "--as dev --topic a", "user dev may connect by MQTT"},
		{ownAuth, "--as app --topic a", "the mqtt block has its own authorization"},
		{deviceAccounts, "--as dev --topic a", "has no MQTT listener"},
		{"jetstream: true, mqtt { port: 1883 }", "--account $G --topic a", "has MQTT persistence:"},
		{"jetstream: true, mqtt { port: 1883, persistence: false }", "--account $G --topic a", "turns it off"},
		{"leafnodes { port: 7422 }, mqtt { port: 1883 }", "--account $G --topic a", "only if another server"},
	} {
		file := filepath.Join(t.TempDir(), "midge.conf")
		if err := os.WriteFile(file, []byte(c.config), 0o600); err != nil {
			t.Fatal(err)
		}
		expectTexts(t, commandOutput("explain "+c.args, "-c", file), c.want)
	}
}

//
func TestExplainTopicOnServer(t *testing.T) {
	srv := startDeviceServer(t, "")
	expectTexts(t, explainOnServer(srv, "--as dev --topic home/lamp"), "has MQTT persistence:", "(no interest)")
	var info struct{ Streams int }
	harness.RequestJSON(t, harness.Connect(t, srv), "$JS.API.INFO", "", &info)
	if info.Streams != 0 {
		t.Errorf("explain has created %d streams", info.Streams)
	}
	leaveSession(t, srv, "sleeper", "home", 1, "home/#", "$share/g/jobs")
	leaveSession(t, srv, "casual", "news", 0, "news")
	subscribeDevice(t, srv, harness.MQTTOptions{ID: "panel", Resume: true}, 2, "+/door")
	for args, want := range map[string][]string{
		"--as dev --topic home/door": {`  receivers:
    MQTT client "panel" of user dev of account HOME, filter "+/door" with QoS 2
    offline MQTT session "sleeper" of account HOME, filter "home/#" with QoS 1
status 0`},
		"--as dev --topic old --json":  {`"client_id": "sleeper"`, `"offline": true`, "status 0"},
		"--as dev --topic news":        {"(no interest)", "subscription of QoS 0"},
		"--as dev --topic jobs":        {`offline MQTT session "sleeper"`, `"$share/g/jobs"`, "status 0"},
		"--as dev --topic $x/door":     {"(no interest)", "begins with a wildcard"},
		"--as dev c++.door":            {"(no interest)", "valid topic"},
		"--as dev home.lamp":           {"(no interest)", "$MQTT.pub"},
		"--as dev home/door":           {`if "home/door" is an MQTT topic, its subject is "home.door"`},
		"--as plain --topic home/door": {"(no interest)", "has no MQTT persistence"},
	} {
		expectTexts(t, explainOnServer(srv, args), want...)
	}
}

//
func TestTraceTopic(t *testing.T) {
	srv := startDeviceServer(t, "")
	subscribeDevice(t, srv, harness.MQTTOptions{ID: "panel"}, 1, "home/+")
	subscribeDevice(t, srv, harness.MQTTOptions{ID: "tiny", Version: 5, Properties: []byte{0x27, 0, 0, 0, 64}}, 0, "home/+") // Maximum Packet Size
	trace := func(args ...string) string {
		file := filepath.Join(t.TempDir(), "trace.html")
		out := commandOutput("trace --timeout 30s", append(args, "--server", srv.URL(), "--html", file)...)
		page, _ := os.ReadFile(file) // a failed command writes no page
		return out + string(page)
	}
	expectTexts(t, trace("--topic", "home/<i> v1.0", strings.Repeat("x", 100)), `Message on "home.<i>/20v1//0", 100 bytes`,
		`mqtt:"3.1.1" topic:"home/<i> v1.0" qos:0`, "the client's maximum packet size", "over MQTT 3.1.1", "home/&lt;i&gt; v1.0", "Maximum Packet Size")
	expectTexts(t, trace("home.c++"), "the subject is no MQTT topic", "cannot be converted to a valid MQTT topic")
	expectTexts(t, trace("--topic", "home/a", "--mermaid"), "(MQTT topic home/a, QoS 0)")
	expectTexts(t, trace("home/a"), `its subject is "home.a"`)
	expectTexts(t, trace("--topic", "garden"), "sessions without a connection")
	expectTexts(t, trace("--topic", "home/a", "--explain", strings.Replace(srv.URL(), "://", "://sys:p@", 1)), `the topic "home/a" is the subject`)
	expectTexts(t, trace("--topic", "a", "b", "c"), "exclude each other")
	expectTexts(t, trace("$MQTT.pub.garden", "x", "--deliver", "-H", "Nmqtt-Retain:1"), "Egress count: MQTT retained store")
}

// A message that waits for a device is not done. A retained one has nobody to wait for. [Q-61] [D-44]
func TestMessageForSessionIsNotDone(t *testing.T) {
	srv := startDeviceServer(t, "")
	leaveSession(t, srv, "sleeper", "m/a", 1, "m/a")
	file := filepath.Join(t.TempDir(), "trace.html")
	wantTrace(t, srv.URL(), "$MQTT.pub.m.a on --deliver --follow 1ms --timeout 30s --html "+file, 3, "stored for MQTT sessions", "!no stream that stored")
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	expectTexts(t, string(page), `class="verdict unknown"`)
	wantTrace(t, srv.URL(), "$MQTT.pub.m.b on --deliver --follow 1ms --timeout 30s -H Nmqtt-Retain:1", 0)
}

// A message that is only stored for a session or retained is not lost.
func TestWatchOfDevices(t *testing.T) {
	srv := startDeviceServer(t, `trace { sample: [{account: HOME, subject: "w.*", rate: 100}, {account: HOME, subject: "$MQTT.pub.>", rate: 100}] }`)
	leaveSession(t, srv, "sleeper", "w/wanted", 1, "w/wanted")
	results := harness.Subscribe(t, harness.Connect(t, srv, nats.UserInfo("sys", "p")), watch.SampleSubject)
	// describeNext returns the next result as midge trace watch, midge trace and the trace page show it.
	describeNext := func() string {
		var r watch.Result
		if err := json.Unmarshal(harness.Next(t, results).Data, &r); err != nil {
			t.Fatal(err)
		}
		root, _ := r.Tree()
		var out strings.Builder
		if err := errors.Join(render.Text(&out, root, render.Options{}), tracepage.HTML(&out, &tracepage.Report{Root: root, Delivered: true})); err != nil {
			t.Fatal(err)
		}
		return watchclient.DescribePath(&r, root) + "\n" + out.String()
	}
	device, nc := harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: "sensor"}), harness.Connect(t, srv)
	publish := func(topic string, retain bool) {
		if err := device.Send(harness.MQTTPacket{Type: harness.MQTTPublish, ID: 1, QoS: 1, Topic: topic, Payload: "x", Retain: retain}); err != nil {
			t.Fatal(err)
		}
	}
	publish("w/wanted", false)
	expectTexts(t, describeNext(), "S → MQTT session store\n", "--J MQTT session store\n\n", "Delivered to the MQTT session store.")
	publish("w/state", true)
	expectTexts(t, describeNext(), "S → MQTT retained store\n", `topic:"w/state" qos:1 retain:true`, "with QoS 1 and RETAIN")
	publish("w/other", false)
	expectTexts(t, describeNext(), "S  NOT DELIVERED: no_interest\n", "No active interest")
	harness.Publish(t, nc, "$MQTT.pub.w.wanted", "x")
	expectTexts(t, describeNext(), "S → MQTT session store\n")
	harness.Publish(t, nc, "$MQTT.pub.w.other", "x")
	expectTexts(t, describeNext(), "S  NOT DELIVERED: no_interest\n")

	harness.Request(t, nc, "$JS.API.STREAM.UPDATE.$MQTT_msgs",
		`{"name":"$MQTT_msgs","subjects":["$MQTT.msgs.>"],"retention":"interest","max_msgs":1,"discard":"new"}`)
	publish("w/wanted", false)
	expectTexts(t, describeNext(), "S  NOT DELIVERED: stream_limits\n")
}

//
func TestExplainNamesMissingStream(t *testing.T) {
	srv := startDeviceServer(t, "")
	c := harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: "d", User: "strict", Password: "p"})
	if err := c.Exchange(harness.MQTTPacket{Type: harness.MQTTPublish, ID: 1, Topic: "a", QoS: 1}, harness.MQTTPuback); err != nil {
		t.Fatal(err)
	}
	expectTexts(t, explainOnServer(srv, "--as strict --topic a"), "lacks a stream", "max bytes")
}

// Both remedies for a device work: another user, and another topic. [I-1]
func TestRemediesForDevicesWork(t *testing.T) {
	srv := startDeviceServer(t, "")
	lamp := harness.Subscribe(t, harness.Connect(t, srv), "home.lamp")
	expectTexts(t, explainOnServer(srv, "--as app --topic home/lamp"), "remedy: Let that user connect by MQTT, or give the device another one.")
	expectTexts(t, explainOnServer(srv, "--as dev --topic $MQTT/lamp"), "remedy: Publish to another topic.")
	device := harness.ConnectMQTT(t, srv, harness.MQTTOptions{ID: "lamp"})
	if err := device.Exchange(harness.MQTTPacket{Type: harness.MQTTPublish, ID: 1, QoS: 1, Topic: "home/lamp"}, harness.MQTTPuback); err != nil {
		t.Fatal(err)
	}
	harness.Next(t, lamp)
}
