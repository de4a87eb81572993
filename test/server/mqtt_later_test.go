package server_test

// This file tests what the server does later in a user's name: wills, and held messages of QoS 2.

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// startReloadable starts a server like start, and returns a function that reloads it with other users.
func startReloadable(t *testing.T, config string) (srv harness.Server, reload func(config string)) {
	t.Helper()
	t.Parallel()
	rest := "\nhttp: \"127.0.0.1:-1\"" + jetStreamBlock(t) + listener("")
	srv = harness.StartEmbedded(t, config+rest)
	return srv, func(config string) { srv.Reload(t, config+rest) }
}

// withDelayedWill adds a will that waits for an hour, or until a CONNECT with Clean Start ends the session.
func withDelayedWill(o options, topic, payload string) options {
	return withWill(o, packet{Topic: topic, Payload: payload, Properties: harness.WillDelay.EncodeInt(3600)})
}

// leaveWill ends a connection with the reason code that keeps its will.
func leaveWill(d *harness.Device) {
	d.MustSend(packet{Type: harness.MQTTDisconnect, Code: 0x04})
	d.AwaitClose()
}

//
func TestDelayedWillIsCheckedWhenPublished(t *testing.T) {
	const kept = "{user: app, password: pw}, {user: kept, password: pw}"
	srv, reload := startReloadable(t, `accounts {
		A { jetstream: true, users: [`+kept+`, {user: removed, password: pw}, {user: limited, password: pw}, {user: rotated, password: pw},
			{user: moved, password: pw}, {user: retyped, password: pw}, {user: promoted, password: pw, permissions: {publish: "x"}}] } }`)
	app := connectNATS(t, srv, "app")
	wills := harness.Subscribe(t, app, "will.>")
	refused := []string{"removed", "limited", "rotated", "moved", "retyped"}
	for _, user := range append(refused, "kept", "promoted") {
		leaveWill(connect(t, srv, as(user, withDelayedWill(persistent5(user), "will/"+user, "gone"))))
	}
	next := `accounts {
		A { jetstream: true, users: [` + kept + `, {user: limited, password: pw, permissions: {publish: "x"}}, {user: rotated, password: new},
			{user: retyped, password: pw, allowed_connection_types: [STANDARD]}, {user: promoted, password: pw}] }
		B { users: [{user: moved, password: pw}] } }`
	reload(next)
	reload(next) // the second reload changes nothing, and must not make the first one forgotten
	for _, id := range refused {
		connect(t, srv, as("app", clean5(id)))
	}
	harness.WaitUntil(t, "the wills are refused", func() bool {
		return strings.Count(srv.Log(), "the will is not published") == 4 && strings.Contains(srv.Log(), `Publish Violation - Subject "will.limited"`)
	})
	for _, id := range []string{"kept", "promoted"} {
		connect(t, srv, as("app", clean5(id)))
		harness.Expect(t, wills, "will."+id, "gone")
	}
}

//
func TestWillOfRemovedUserIsDropped(t *testing.T) {
	srv, reload := startReloadable(t, "authorization { users: [{user: app, password: pw}, {user: removed, password: pw}] }")
	app := connectNATS(t, srv, "app")
	wills := harness.Subscribe(t, app, "will")
	d := connect(t, srv, as("removed", withWill(persistent5("d"), packet{Topic: "will", Payload: "removed"})))
	reload("authorization { users: [{user: app, password: pw}] }")
	check(t, "DISCONNECT", d.AwaitClose(), 0x87)
	// This CONNECT waits until the previous connection has dealt with its will.
	connect(t, srv, as("app", withWill(persistent5("d"), packet{Topic: "will", Payload: "app"}))).CloseAbruptly()
	harness.Expect(t, wills, "will", "app")
}

//
func TestDelayedWillsAreLimited(t *testing.T) {
	srv := startMQTT(t, "accounts { A { jetstream: true, users: [{user: a, password: pw}] }, B { jetstream: true, users: [{user: b, password: pw}] } }", "")
	a, b := connectNATS(t, srv, "a"), connectNATS(t, srv, "b")
	willsOfA, willsOfB := harness.Subscribe(t, a, "will"), harness.Subscribe(t, b, "will")
	payload := strings.Repeat("x", 60000)
	leave := func(user string, i int) {
		o := as(user, withDelayedWill(persistent5(fmt.Sprint(i)), "will", payload))
		o.Will.Properties = append(o.Will.Properties, userProperty(payload, payload)...)
		leaveWill(connect(t, srv, o))
	}
	const fitting = 16 << 20 / (3*60000 + 100)
	for i := range fitting + 1 {
		leave("a", i)
	}
	harness.Expect(t, willsOfA, "will", payload)
	harness.WaitUntil(t, "the limit is logged", func() bool { return strings.Contains(srv.Log(), "too many wills wait") })
	leave("b", 0)
	awaitStreamState(t, b, "$MQTT_sess", "last_seq", 2) // the session is stored after the will is scheduled
	check(t, "further wills published early", countReceived(a, willsOfA)+countReceived(b, willsOfB), 0)
}

//
func TestHeldMessageIsCheckedAfterRestart(t *testing.T) {
	t.Parallel()
	rest := jetStreamBlock(t) + listener("")
	config := func(mayPublish string) string {
		return `authorization { users: [{user: app, password: pw}, {user: device, password: pw, permissions: {publish: "` + mayPublish + `"}}] }` + rest
	}
	srv := harness.StartEmbedded(t, config("door.*"))
	d := connect(t, srv, as("device", persistent5("d")))
	var held []uint16
	for _, topic := range []string{"door/open", "door/status"} {
		ack := d.Request(packet{Type: harness.MQTTPublish, Topic: topic, Payload: "x", QoS: 2, Retain: true}, harness.MQTTPubrec)
		check(t, "PUBREC for "+topic, ack.Code, 0)
		held = append(held, ack.ID)
	}
	srv.Stop(t)

	srv = harness.StartEmbedded(t, config("door.status"))
	door := harness.Subscribe(t, connectNATS(t, srv, "app"), "door.>")
	d = connect(t, srv, as("device", persistent5("d")))
	for _, id := range held {
		d.MustSend(packet{Type: harness.MQTTPubrel, ID: id})
		d.Await(harness.MQTTPubcomp)
	}
	harness.Expect(t, door, "door.status", "x")
	late := connect(t, srv, as("app", clean5("late"))).Subscribe("door/+", 0)
	late.ExpectMessages("door/status x q0 retained")
	late.ExpectNothing()
}

//
func TestHeldMessageIsCheckedAtPubrel(t *testing.T) {
	users := func(mayPublish string) string {
		return `authorization { users: [{user: app, password: pw}, {user: other, password: pw, permissions: {allow_responses: true}},
			{user: device, password: pw, permissions: {publish: "` + mayPublish + `", allow_responses: true}}] }`
	}
	srv, reload := startReloadable(t, users("door.open"))
	app := connectNATS(t, srv, "app")
	door := harness.Subscribe(t, app, "door.>")
	d := connect(t, srv, as("device", persistent5("d"))).Subscribe("ask", 0)
	hold := func(topic string) uint16 {
		ack := d.Request(packet{Type: harness.MQTTPublish, Topic: topic, Payload: "x", QoS: 2}, harness.MQTTPubrec)
		check(t, "PUBREC for "+topic, ack.Code, 0)
		return ack.ID
	}
	holdResponse := func(name string) uint16 {
		must(0, app.PublishRequest("ask", "door."+name, nil))
		return hold(d.Next().PropertyValue(harness.ResponseTopic))
	}
	release := func(id uint16) {
		d.MustSend(packet{Type: harness.MQTTPubrel, ID: id})
		d.Await(harness.MQTTPubcomp)
	}
	withdrawn := hold("door/open")
	own := holdResponse("own")
	foreign := holdResponse("foreign")
	reload(users("status"))
	release(withdrawn)
	release(own)
	harness.Expect(t, door, "door.own", "x")
	d = connect(t, srv, as("other", persistent5("d")))
	release(foreign)
	d.Ping()
	check(t, "further messages", countReceived(app, door), 0)
}

// The rights are checked after the wait for the other servers, and before each repetition of a write.
func TestWillIsCheckedAfterEachWait(t *testing.T) {
	for _, moment := range []string{"before the delivery", "before the write"} {
		t.Run(moment, func(t *testing.T) {
			t.Parallel()
			hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
			connect(t, hub, clean5("")).PublishRetained("creates the stream", "x", 1)
			cable := harness.NewFaultProxy(t, hub.LeafAddr())
			config := func(users string) string {
				return fmt.Sprintf(`leafnodes { reconnect: 1, remotes: [{url: "nats://%s", compression: off, ignore_discovered_servers: true}] }
					authorization { users: [{user: kept, password: pw}, %s] }`, cable.Addr(), users) + listener("js_domain: hub")
			}
			leaf := harness.StartEmbedded(t, config("{user: removed, password: pw}, {user: limited, password: pw}"))
			var conns []*harness.Device
			for _, user := range []string{"removed", "limited", "kept"} {
				a := announcer{as(user, clean5(user)), packet{Topic: "status/" + user, Payload: "offline", QoS: 1, Retain: true}}
				conns = append(conns, a.connect(t, leaf))
			}
			local := connectNATS(t, leaf, "kept")
			wills := harness.Subscribe(t, local, "status.*")
			cable.DropTraffic()
			for _, d := range conns {
				leaveWill(d)
			}
			if moment == "before the write" { // the wills are held until the link has closed
				cable.StallOnText("")
				cable.CloseConns()
				for range conns {
					harness.Next(t, wills)
				}
			}
			leaf.Reload(t, config(`{user: limited, password: pw, permissions: {publish: x}}`))
			cable.CloseConns()
			cable.EndStall()
			harness.WaitUntil(t, "two wills are refused", func() bool {
				return strings.Count(leaf.Log(), "no longer authorized")+strings.Count(leaf.Log(), "Publish Violation") >= 2
			})
			nc := harness.Connect(t, hub)
			retained := func(user string) string {
				return string(loadStored(nc, "$MQTT_rmsgs", "$MQTT.rmsgs.status."+user).Data)
			}
			harness.WaitUntil(t, "the third is retained", func() bool { return retained("kept") == "offline" })
			if moment == "before the delivery" {
				harness.Expect(t, wills, "status.kept", "offline")
			}
			harness.ExpectNothing(t, local, wills)
			leaf.Stop(t)
			check(t, "retained", []string{retained("removed"), retained("limited")}, "[online online]")
		})
	}
}
