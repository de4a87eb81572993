package server_test

import (
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// frame returns a packet with the given first byte and a body of less than 128 bytes.
func frame(first byte, body string) string { return string([]byte{first, byte(len(body))}) + body }

//
func TestResponseToFirstPacket(t *testing.T) {
	srv := startMQTT(t, "", "")
	const mqtt, id, pingAndDisconnect = "\x00\x04MQTT", "\x00\x00\x00\x01a", "\xc0\x00\xe0\x00"
	for name, c := range map[string]struct{ input, want string }{
		"3.1":                {frame(0x10, "\x00\x06MQIsdp\x03\x02"+id) + pingAndDisconnect, "20020000d000"},
		"3.1.1":              {frame(0x10, mqtt+"\x04\x02"+id) + pingAndDisconnect, "20020000d000"},
		"level 6":            {frame(0x10, mqtt+"\x06\x02"+id), "20020001"},
		"level 3 named MQTT": {frame(0x10, mqtt+"\x03\x02"+id), "20020001"},
		"other name":         {frame(0x10, "\x00\x04MQTX\x04\x02"+id), ""},
		"reserved flag":      {frame(0x10, mqtt+"\x04\x03"+id), ""},
		"empty user name":    {frame(0x10, mqtt+"\x04\x82"+id+"\x00\x00"), "20020004"},
		"no CONNECT":         {"\xc0\x00", ""},
		"more than 256 KiB":  {"\x10\x81\x80\x10", ""},
	} {
		nc := dial(t, srv)
		must(io.WriteString(nc, c.input))
		check(t, name, hex.EncodeToString(must(io.ReadAll(nc))), c.want)
	}
	old := options{Version: 3, ID: "old", Resume: true}
	connect(t, srv, old).Subscribe("a", 1).Disconnect()
	connect(t, srv, clean5("pub")).Publish("a", "x", 1)
	d := connect(t, srv, old)
	check(t, "Session Present in MQTT 3.1", d.Connack.Present, false)
	d.ExpectMessages("a x q1")
}

//
func TestClientIDs(t *testing.T) {
	srv := startMQTT(t, "", "")
	expectConnack(t, srv, persistent3(""), 2, 0)
	expectConnack(t, srv, clean3("a\x00"), 2, 0x85)
	expectConnack(t, srv, clean3("a\xff"), 2, 0x85)
	anonymous := connect(t, srv, clean3(""))
	connect(t, srv, clean3(""))
	anonymous.Ping()
	assigned := connect(t, srv, persistent5("")).Connack.PropertyValue(harness.AssignedClientID)
	check(t, "Session Present for the assigned ID", connect(t, srv, persistent5(assigned)).Connack.Present, true)
	for i, id := range []string{"a b", "a.b", "*", ">", "a\r\nb", "\u00a0é\u2028", strings.Repeat("x", 65535)} {
		topic := fmt.Sprint("t", i)
		connect(t, srv, persistent3(id)).Subscribe(topic, 2).Disconnect()
		d := connect(t, srv, persistent3(id))
		d.Publish(topic, "x", 2)
		d.ExpectMessages(topic + " x q2")
	}
}

//
func TestConnectionLimits(t *testing.T) {
	srv := startMQTT(t, "max_connections: 1", "")
	connect(t, srv, clean3("first"))
	expectConnack(t, srv, clean3("second"), 3, 0x97)

	srv = harness.StartEmbedded(t, "accounts { A { limits { max_connections: 1 }, users: [{user: a}] } }"+listener("no_auth_user: a"))
	connect(t, srv, clean3("first"))
	expectConnack(t, srv, clean3("second"), 3, 0x97)
}

//
func TestProtocolViolations(t *testing.T) {
	srv := startMQTT(t, "max_control_line: 100", "")
	for name, c := range map[string]struct {
		input string
		code  byte
	}{
		"type 0":               {"\x00\x00", 0x81},
		"AUTH":                 {"\xf0\x00", 0x82},
		"second CONNECT":       {frame(0x10, "\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00"), 0x82},
		"five bytes of length": {"\x30\x80\x80\x80\x80\x01", 0x81},
		"flags of SUBSCRIBE":   {frame(0x80, "\x00\x01\x00\x00\x01a\x00"), 0x81},
		"QoS 3":                {frame(0x36, "\x00\x01a\x00\x01\x00"), 0x81},
		"identifier 0":         {frame(0x32, "\x00\x01a\x00\x00\x00"), 0x82},
		"empty filter":         {frame(0x82, "\x00\x01\x00\x00\x00\x00"), 0x82},
		"empty topic":          {frame(0x30, "\x00\x00\x00"), 0x82},
		"wildcard":             {frame(0x30, "\x00\x01+\x00"), 0x90},
		"NUL":                  {frame(0x30, "\x00\x01\x00\x00"), 0x81},
		"invalid UTF-8":        {frame(0x30, "\x00\x01\xff\x00"), 0x81},
		"long subject":         {frame(0x30, "\x00\x40"+strings.Repeat(".", 64)+"\x00"), 0x90},
		"alias 0":              {frame(0x30, "\x00\x00\x03\x23\x00\x00"), 0x94},
		"alias 33":             {frame(0x30, "\x00\x00\x03\x23\x00\x21"), 0x94},
		"shared with No Local": {frame(0x82, "\x00\x01\x00\x00\x0a$share/g/a\x04"), 0x82},
		"late session expiry":  {frame(0xe0, "\x00\x05\x11\x00\x00\x00\x01"), 0x82},
	} {
		for version, want := range map[byte]byte{4: 0, 5: c.code} {
			id := fmt.Sprint(name, version)
			d := connect(t, srv, options{ID: id, Version: version})
			must(io.WriteString(d, c.input))
			check(t, id, d.AwaitClose(), want)
			check(t, id, harness.AwaitCloseReason(t, srv, id, 0), "Protocol Violation")
		}
	}
}

//
func TestUnknownPacketIdentifiers(t *testing.T) {
	srv := startMQTT(t, "", "")
	for _, o := range []options{clean3("c"), persistent3("p")} {
		d := connect(t, srv, o)
		d.MustSend(packet{Type: harness.MQTTPuback, ID: 9})
		check(t, "PUBREL", d.Request(packet{Type: harness.MQTTPubrec}, harness.MQTTPubrel).ID, 1)
		check(t, "PUBCOMP", d.Request(packet{Type: harness.MQTTPubrel}, harness.MQTTPubcomp).ID, 2)
		d.ExpectNothing()
	}
}

// plainHeaderBytes is the size of the header block of a message without properties or RETAIN.
const plainHeaderBytes = len("NATS/1.0\r\nNmqtt-Pub:0\r\n\r\n")

//
func TestMQTTMaxPayload(t *testing.T) {
	srv := startMQTT(t, "max_payload: 1000", "")
	d, largest := connect(t, srv, persistent5("d")).Subscribe("a", 2), strings.Repeat("x", 1000-plainHeaderBytes)
	check(t, "Maximum Packet Size", d.Connack.PropertyValue(harness.MaximumPacketSize), 1000+128<<10)
	for qos := range byte(3) {
		d.Publish("a", largest, qos)
		d.ExpectMessages(fmt.Sprint("a ", largest, " q", qos))
	}
	d.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", Payload: largest + "x"})
	check(t, "DISCONNECT", d.AwaitClose(), 0x95)
	check(t, "reason", harness.AwaitCloseReason(t, srv, "d", 0), "Maximum Message Payload Exceeded")
	d = connect(t, srv, clean5("length"))
	must(io.WriteString(d, "\x30\xff\xff\x7f"))
	check(t, "DISCONNECT after the length alone", d.AwaitClose(), 0x95)
}

//
func TestWhenWillsArePublished(t *testing.T) {
	srv := startMQTT(t, `mappings { will: mapped }`, "")
	watcher := connect(t, srv, clean3("watcher")).Subscribe("mapped", 2)
	device := func(o options) *harness.Device {
		return connect(t, srv, withWill(o, packet{Topic: "will", Payload: o.ID, QoS: 1, Retain: true}))
	}
	device(clean3("orderly")).Disconnect()
	device(clean3("replaced3"))
	connect(t, srv, persistent3("replaced3"))
	check(t, "reason", harness.AwaitCloseReason(t, srv, "replaced3", 0), "Duplicate Client ID")
	old := device(clean5("replaced5"))
	connect(t, srv, clean5("replaced5"))
	check(t, "DISCONNECT", old.AwaitClose(), 0x8E)
	watcher.ExpectMessages("mapped replaced5 q1")
	device(clean3("lost")).CloseAbruptly()
	watcher.ExpectMessages("mapped lost q1")
	device(clean5("asked")).MustSend(packet{Type: harness.MQTTDisconnect, Code: 4})
	watcher.ExpectMessages("mapped asked q1")
	device(clean3("faulty")).MustSend(packet{Type: harness.MQTTPublish, Topic: "#"})
	watcher.ExpectMessages("mapped faulty q1")
	watcher.Subscribe("mapped", 2).ExpectMessages("mapped faulty q1 retained")
}

//
func TestShutdownPublishesWills(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(harness.Server, testing.TB){"shutdown": harness.Server.Stop, "lame duck": harness.Server.LameDuck} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := `lame_duck_grace_period: "1ms", lame_duck_duration: "30s"` + jetStreamBlock(t) + listener("")
			srv := harness.StartEmbedded(t, config)
			connect(t, srv, persistent3("watcher")).Subscribe("w/+", 1).Disconnect()
			connect(t, srv,
				withWill(persistent5("gone"), packet{Topic: "w/delayed", Payload: "x", QoS: 1, Properties: harness.WillDelay.EncodeInt(600)})).CloseAbruptly()
			harness.AwaitCloseReason(t, srv, "gone", 0)
			d := connect(t, srv, withWill(clean5("d"), packet{Topic: "w/connected", Payload: "x", QoS: 1, Retain: true}))
			stop(srv, t)
			check(t, "DISCONNECT", d.AwaitClose(), 0x8B)
			harness.Receive(t, "the server stops", srv.Done())
			watcher := connect(t, harness.StartEmbedded(t, config), persistent3("watcher"))
			expectInAnyOrder(t, watcher, "w/connected x q1", "w/delayed x q1")
			watcher.Subscribe("w/+", 1).ExpectMessages("w/connected x q1 retained")
		})
	}
}

//
func TestReceiveMaximumOfServer(t *testing.T) {
	srv := startMQTT(t, "", "")
	check(t, "CONNACK", harness.NewDevice(t, dial(t, srv), with(clean5("d"), harness.AuthMethod.EncodeStrings("PLAIN"))).Connack.Code, 0x8C)
	for _, qos := range []byte{1, 2} {
		d := connect(t, srv, clean5("d"))
		check(t, "Receive Maximum", d.Connack.PropertyValue(harness.ReceiveMaximum), 1024)
		for range 1024 {
			d.Request(packet{Type: harness.MQTTPublish, Topic: "a", QoS: 2}, harness.MQTTPubrec)
		}
		d.MustSend(packet{Type: harness.MQTTPublish, Topic: "a", QoS: qos, ID: 2000})
		check(t, "DISCONNECT", d.AwaitClose(), 0x93)
	}
}

const webSocketListener = "\nwebsocket { listen: \"127.0.0.1:-1\", no_tls: true, handshake_timeout: \"15s\" }\n"

// webSocketConn sends each write in frames of three bytes, and reads only binary frames.
type webSocketConn struct {
	net.Conn
	unread []byte
}

func (c *webSocketConn) Write(b []byte) (int, error) {
	for part := range slices.Chunk(b, 3) {
		if err := wsutil.WriteClientBinary(c.Conn, part); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (c *webSocketConn) Read(b []byte) (n int, err error) {
	if len(c.unread) == 0 {
		c.unread, err = wsutil.ReadServerBinary(c.Conn)
	}
	n = copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, err
}

// dialWebSocket returns a connection and the subprotocol that the server has chosen.
func dialWebSocket(t *testing.T, url string, protocols ...string) (net.Conn, string) {
	t.Helper()
	nc, _, handshake, err := ws.Dialer{Protocols: protocols}.Dial(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	return &webSocketConn{Conn: nc}, handshake.Protocol
}

//
func TestWebSocket(t *testing.T) {
	srv := startMQTT(t, webSocketListener, "authorization { user: m, password: pw, timeout: 15 }")
	nc, protocol := dialWebSocket(t, srv.WebSocketURL()+"/mqtt", "mqttv3.1")
	check(t, "subprotocol", protocol, "mqttv3.1")
	check(t, "CONNACK without a password", harness.NewDevice(t, nc, clean3("anonymous")).Connack.Code, 5)
	nc, protocol = dialWebSocket(t, srv.WebSocketURL()+"/proxy/mqtt?x=1", "mqttv3.1", "mqtt")
	check(t, "subprotocol", protocol, "mqtt")
	d := harness.NewDevice(t, nc, as("m", persistent5("web"))).Subscribe("a", 2)
	d.Publish("a", "x", 2)
	harness.Publish(t, harness.ConnectTo(t, srv.WebSocketURL(), nats.ProxyPath("/mqtt/not")), "a", "y")
	expectInAnyOrder(t, d, "a x q2", "a y q0")
	checkJSON(t, getPage(t, srv, "/connz?mqtt_client=web"), "connections.0.type=mqtt")
	connect(t, srv, as("m", clean5("web")))
	check(t, "DISCONNECT", d.AwaitClose(), 0x8E)

	_, _, _, err := ws.Dial(t.Context(), harness.StartEmbedded(t, webSocketListener).WebSocketURL()+"/mqtt")
	check(t, "without an MQTT listener", err, ws.StatusError(404))
}
