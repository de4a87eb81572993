package tracing_test

// This file tests that "nobody subscribes" says who did, also after a restart, and that its remedies work. [I-56]

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

const absenceAccounts = `
	system_account: SYS
	accounts {
		SYS { users: [{user: sys, password: sys}] }
		A { jetstream: on, users: [{user: a, password: a}, {user: blind, password: blind, permissions: {subscribe: {deny: "orders.>"}}}] }
	}
`

// awaitCommand repeats a command until its output has the texts, and lacks those that begin with "!".
func awaitCommand(t *testing.T, srv harness.Server, user, command string, texts ...string) {
	t.Helper()
	var out string
	defer func() {
		if t.Failed() {
			t.Logf("the last output of %s:\n%s", command, out)
		}
	}()
	harness.WaitUntil(t, fmt.Sprintf("%s says %q", command, texts), func() bool {
		c := harness.StartCommand(t, append(strings.Fields(command), "--server", srv.URL(), "--user", user, "--password", user)...)
		c.Wait(t)
		out = c.Stdout()
		for _, text := range texts {
			if text, isAbsent := strings.CutPrefix(text, "!"); strings.Contains(out, text) == isAbsent {
				return false
			}
		}
		return true
	})
}

func connectNamed(t *testing.T, srv harness.Server, name string) *nats.Conn {
	return harness.Connect(t, srv, nats.UserInfo("a", "a"), nats.Name(name), nats.NoReconnect(), harness.CloseWithoutReset(t))
}

func awaitNoInterest(t *testing.T, srv harness.Server, subject string) {
	t.Helper()
	awaitCommand(t, srv, "a", "trace "+subject, "would reach nobody")
}

func TestAnswersOutlastRollingRestart(t *testing.T) {
	t.Parallel()
	cluster := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: absenceAccounts})
	servers := cluster.Servers
	shop := connectNamed(t, servers[0], "shop")
	billing := connectNamed(t, servers[1], "billing")
	mailer := connectNamed(t, servers[2], "mailer")
	harness.Subscribe(t, billing, "orders.*")
	harness.Subscribe(t, mailer, "mails")
	harness.AwaitDelivery(t, shop, billing, "probe.billing")
	harness.AwaitDelivery(t, shop, mailer, "probe.mailer")
	awaitCommand(t, servers[0], "a", "trace ordres.new", `Check the spelling of the subject: somebody subscribes to "orders.new"`)
	awaitCommand(t, servers[0], "blind", "trace ordres.new", "would reach nobody", "!orders.new")
	awaitCommand(t, servers[0], "a", "trace invoices", "would reach nobody", "!spelling")
	billing.Close()
	if err := mailer.Drain(); err != nil {
		t.Fatal(err)
	}
	awaitNoInterest(t, servers[0], "orders.new")
	awaitNoInterest(t, servers[0], "mails")

	const left = `client "billing" of user "a" subscribed to it, and closed its connection`
	w := harness.StartCommand(t, "trace", "watch", "orders.new", "--account", "A", "--server", servers[0].URL(), "--user", "sys", "--password", "sys")
	harness.WaitUntil(t, "the watch shows a message", func() bool {
		harness.PublishMsg(t, shop, newMsg("orders.new", "o-1"))
		return strings.Contains(w.Stdout(), "no_interest")
	})
	w.Interrupt(t)
	w.AwaitOutput(t, left)
	harness.Publish(t, shop, "mails", "")

	cluster.RestartInTurn()
	for _, command := range []string{"find --id o-1", "find --subject orders.new", "find --trace-id " + traceID, "trace orders.new"} {
		awaitCommand(t, servers[2], "a", command, `On server "N1", `+left, "Start that client again.", "!spelling")
	}
	awaitCommand(t, servers[2], "sys", "explain orders.new --account A", left, "!has lost server")
	awaitCommand(t, servers[0], "a", "find --subject mails", `client "mailer" of user "a" subscribed to it, and unsubscribed`,
		"Let that client subscribe again")
	harness.Subscribe(t, connectNamed(t, servers[2], "mailer"), "mails")
	awaitCommand(t, servers[0], "a", "trace mails", `"mailer"`, "!nobody")
	awaitCommand(t, servers[0], "blind", "trace orders.new", "would reach nobody", "!billing")

	harness.Subscribe(t, connectNamed(t, servers[1], "billing"), "orders.*")
	awaitCommand(t, servers[2], "a", "find --id o-1", left, "has a subscriber now", "!Remedy")
}

func TestOnlyLinkWithSubscriberIsNamed(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, "server_name: hub\nleafnodes { listen: \"127.0.0.1:-1\" }"+absenceAccounts)
	link := harness.NewFaultProxy(t, hub.LeafAddr())
	leaf := harness.StartEmbedded(t, fmt.Sprintf("server_name: edge\nleafnodes { remotes: [{url: \"nats://a:a@%s\"}] }", link.Addr()))
	device, shop := harness.Connect(t, leaf), connectNamed(t, hub, "shop")
	harness.Subscribe(t, device, "valves.>")
	harness.AwaitDelivery(t, shop, device, "probe")
	awaitCommand(t, hub, "a", "trace --request prices", "no_responders", "!leafnode")
	link.DropTraffic() // or else the leafnode might withdraw the subscription as it stops
	leaf.Stop(t)
	link.CloseConns()
	awaitNoInterest(t, hub, "valves.open")
	harness.Publish(t, shop, "valves.open", "")

	const behind = `a subscriber was behind the leafnode connection to server "edge"`
	awaitCommand(t, hub, "a", "find --subject valves.open", behind)
	awaitCommand(t, hub, "sys", "explain valves.open --account A", behind)
	awaitCommand(t, hub, "sys", "explain prices --account A", "nobody subscribes", "!edge", "!spelling")
}

func TestOfflineSessionIsNamed(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t,
		fmt.Sprintf("server_name: hub\njetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\" }%s", t.TempDir(), absenceAccounts))
	harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "pump", Resume: true, User: "a", Password: "a"}).Subscribe("plant/cmd", 1).Disconnect()
	awaitCommand(t, srv, "sys", "explain --topic plant/cmd --as a", "offline MQTT session", "with QoS 0 it is lost")
	harness.Publish(t, connectNamed(t, srv, "control"), "plant.cmd", "")
	awaitCommand(t, srv, "a", "find --subject plant.cmd", `client "pump"`, "MQTT session was offline", "Remedy: Publish and subscribe with QoS 1")

	harness.Request(t, connectNamed(t, srv, "control"), "$MQTT.pub.plant.cmd", "start")
	if got := harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "pump", Resume: true, User: "a", Password: "a"}).Next(); got.Payload != "start" {
		t.Errorf("the session has kept %+v", got)
	}
}

// Both sides use QoS 1 already, so the message is stored, under another subject. [I-56]
func TestMessageOfOfflineSessionIsPointedTo(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t,
		fmt.Sprintf("server_name: hub\njetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\" }%s", t.TempDir(), absenceAccounts))
	harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "pump", Resume: true, User: "a", Password: "a"}).Subscribe("plant/cmd", 1).Disconnect()
	awaitCommand(t, srv, "sys", "explain --topic plant/cmd --as a", "offline MQTT session")
	harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "control", User: "a", Password: "a"}).Publish("plant/cmd", "start", 1)
	awaitCommand(t, srv, "a", "find --subject plant.cmd", "Nothing found", "midge find --subject '$MQTT.msgs.plant.cmd'", "!Remedy")
	awaitCommand(t, srv, "a", "find --subject $MQTT.msgs.plant.cmd", "$MQTT_msgs 1", "waiting")
}

func TestReplacedDeviceIsNamed(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t,
		fmt.Sprintf("server_name: hub\njetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\" }%s", t.TempDir(), absenceAccounts))
	connect := func(id string) *harness.Device {
		return harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: id, User: "a", Password: "a"})
	}
	connect("pump").Subscribe("plant/cmd", 0)
	connect("pump")
	awaitCommand(t, srv, "a", "trace plant.cmd", "another connection has taken its client ID", "Give each client an ID of its own")

	pump := connect("pump-1").Subscribe("plant/cmd", 0)
	connect("pump-2")
	harness.Publish(t, connectNamed(t, srv, "control"), "plant.cmd", "start")
	if got := pump.Next(); got.Payload != "start" {
		t.Errorf("the device has got %+v", got)
	}
}

// The default history needs no option, takes nothing from streams, and can be turned off. [I-32]
func TestDefaultHistory(t *testing.T) {
	t.Parallel()
	for option, want := range map[string]string{"": "no_interest", "trace { history { memory_only: true } }": "Nothing found"} {
		config := fmt.Sprintf("jetstream { store_dir: %q, max_file_store: 64KB }\n%s%s", t.TempDir(), option, absenceAccounts)
		srv := harness.StartEmbedded(t, config)
		nc := connectNamed(t, srv, "shop")
		harness.PublishMsg(t, nc, newMsg("orders.new", "o-1"))
		js, err := jetstream.New(nc)
		if err == nil {
			_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ALL", MaxBytes: 64 << 10})
		}
		if err != nil {
			t.Fatal(err)
		}
		srv.Stop(t)
		awaitCommand(t, harness.StartEmbedded(t, config), "a", "find --id o-1", want)
	}
}

func TestMirrorOfRecreatedOriginLacksMessages(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }%s", t.TempDir(), absenceAccounts))
	js, err := jetstream.New(connectNamed(t, srv, "shop"))
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(nil, err)
	fill := func(n int) {
		check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"}))
		for range n {
			check(js.Publish(t.Context(), "S", nil))
		}
	}
	fill(2)
	check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}))
	awaitCommand(t, srv, "a", "explain --stream M", "it has caught up", "!lacks")
	check(nil, js.DeleteStream(t.Context(), "S"))
	fill(3)
	awaitCommand(t, srv, "a", "explain --stream M", "lacks the new origin's messages 1 to 2", "A stream with a source would have begun again")

	check(nil, js.DeleteStream(t.Context(), "M"))
	check(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}}))
	awaitCommand(t, srv, "a", "explain --stream M", "it has caught up", "!lacks")
}
