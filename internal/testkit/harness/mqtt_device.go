package harness

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
)

// Device is an MQTTClient whose methods complete whole exchanges, and fail the test on error. Only the test's goroutine
// may use it.
type Device struct {
	*MQTTClient

	t        testing.TB
	name     string
	held     []MQTTPacket // arrived while Await was waiting for another type
	lastID   uint16
	received []uint16 // identifiers for which this connection has sent PUBREC
}

// NewDevice sends CONNECT on nc, and returns when CONNACK has arrived, whatever its code.
func NewDevice(t testing.TB, nc net.Conn, o MQTTOptions) *Device {
	t.Helper()
	c, err := HandshakeMQTT(nc, o)
	if err != nil {
		t.Fatalf("connect %.40q: %v", o.ID, err)
	}
	d := &Device{MQTTClient: c, t: t, name: fmt.Sprintf("device %.40q", o.ID)}
	t.Cleanup(d.CloseAbruptly)
	return d
}

// ConnectDevice returns a Device that a server has accepted.
func ConnectDevice(t testing.TB, srv Server, o MQTTOptions) *Device {
	t.Helper()
	return &Device{MQTTClient: ConnectMQTT(t, srv, o), t: t, name: fmt.Sprintf("device %.40q", o.ID)}
}

// Summary describes a PUBLISH in the form "topic payload q1 retained dup". The flags appear only if they are set.
func (p MQTTPacket) Summary() string {
	s := fmt.Sprintf("%s %s q%d", p.Topic, p.Payload, p.QoS)
	if p.Retain {
		s += " retained"
	}
	if p.Dup {
		s += " dup"
	}
	return s
}

// MustSend sends a packet.
func (d *Device) MustSend(p MQTTPacket) {
	d.t.Helper()
	if p.Type == MQTTPubrec {
		d.received = append(d.received, p.ID)
	}
	if err := d.Send(p); err != nil {
		d.t.Fatalf("%s: %v", d.name, err)
	}
}

// Await returns the next packet of a type, and keeps packets of other types for later calls.
func (d *Device) Await(typ byte) MQTTPacket {
	d.t.Helper()
	for i := 0; ; i++ {
		if i == len(d.held) {
			p, err := d.receiveAfterOldPubrels()
			if err != nil {
				d.t.Fatalf("%s: waiting for packet type %d: %v; it has received %.300s", d.name, typ, err, fmt.Sprintf("%+v", d.held))
			}
			d.held = append(d.held, p)
		}
		if p := d.held[i]; p.Type == typ {
			d.held = slices.Delete(d.held, i, i+1)
			return p
		}
	}
}

// receiveAfterOldPubrels returns the next packet, after completing the PUBRELs that belong to earlier connections of a
// resumed session. A server may repeat those even after PUBCOMP. Use Expect to see them.
func (d *Device) receiveAfterOldPubrels() (MQTTPacket, error) {
	d.t.Helper()
	for {
		p, err := d.Receive()
		if err != nil || p.Type != MQTTPubrel || !d.Connack.Present || slices.Contains(d.received, p.ID) {
			return p, err
		}
		d.MustSend(MQTTPacket{Type: MQTTPubcomp, ID: p.ID})
	}
}

// Request sends p with a new packet identifier, and returns the response of the given type.
func (d *Device) Request(p MQTTPacket, response byte) MQTTPacket {
	d.t.Helper()
	d.lastID++
	p.ID = d.lastID
	d.MustSend(p)
	return d.Await(response)
}

// Ping returns when the server has processed all packets that the device has sent.
func (d *Device) Ping() {
	d.t.Helper()
	d.Request(MQTTPacket{Type: MQTTPingreq}, MQTTPingresp)
}

// TryPublish publishes p and completes the acknowledgement flow for its QoS. It returns the PUBACK or PUBREC, if any.
func (d *Device) TryPublish(p MQTTPacket) (ack MQTTPacket) {
	d.t.Helper()
	p.Type = MQTTPublish
	if p.QoS == 0 {
		d.MustSend(p)
		d.Ping()
	} else {
		ack = d.Request(p, MQTTPublish+p.QoS)
		if p.QoS == 2 && ack.Code < 0x80 {
			d.MustSend(MQTTPacket{Type: MQTTPubrel, ID: ack.ID})
			d.Await(MQTTPubcomp)
		}
	}
	return ack
}

func (d *Device) mustPublish(p MQTTPacket) {
	d.t.Helper()
	if ack := d.TryPublish(p); ack.Code >= 0x80 {
		d.t.Fatalf("%s: the publish on %.40q is refused with %#x %q", d.name, p.Topic, ack.Code, ack.Properties)
	}
}

// Publish publishes a message, which the server must accept.
func (d *Device) Publish(topic, payload string, qos byte, properties ...[]byte) {
	d.t.Helper()
	d.mustPublish(MQTTPacket{Topic: topic, Payload: payload, QoS: qos, Properties: slices.Concat(properties...)})
}

// PublishRetained is Publish with the RETAIN flag.
func (d *Device) PublishRetained(topic, payload string, qos byte, properties ...[]byte) {
	d.t.Helper()
	d.mustPublish(MQTTPacket{Topic: topic, Payload: payload, QoS: qos, Retain: true, Properties: slices.Concat(properties...)})
}

// TrySubscribe subscribes to filter and returns the code in the SUBACK. The low two bits of options are the QoS.
func (d *Device) TrySubscribe(filter string, options byte, properties ...[]byte) byte {
	d.t.Helper()
	return d.Request(MQTTPacket{Type: MQTTSubscribe, Topic: filter, QoS: options, Properties: slices.Concat(properties...)}, MQTTSuback).Code
}

// Subscribe is like TrySubscribe, but the server must grant the QoS. It returns d.
func (d *Device) Subscribe(filter string, options byte, properties ...[]byte) *Device {
	d.t.Helper()
	if code := d.TrySubscribe(filter, options, properties...); code != options&3 {
		d.t.Fatalf("%s: SUBACK %#x for %.40q", d.name, code, filter)
	}
	return d
}

// Unsubscribe unsubscribes from filter and returns the code in the UNSUBACK.
func (d *Device) Unsubscribe(filter string) byte {
	d.t.Helper()
	return d.Request(MQTTPacket{Type: MQTTUnsubscribe, Topic: filter}, MQTTUnsuback).Code
}

// Acknowledge completes the delivery of a PUBLISH.
func (d *Device) Acknowledge(p MQTTPacket) {
	d.t.Helper()
	if p.QoS > 0 {
		d.MustSend(MQTTPacket{Type: MQTTPublish + p.QoS, ID: p.ID})
	}
	if p.QoS == 2 {
		if id := d.Await(MQTTPubrel).ID; id != p.ID {
			d.t.Fatalf("%s got PUBREL %d, want %d", d.name, id, p.ID)
		}
		d.MustSend(MQTTPacket{Type: MQTTPubcomp, ID: p.ID})
	}
}

// Next returns the next message, after acknowledging it.
func (d *Device) Next() MQTTPacket {
	d.t.Helper()
	p := d.Await(MQTTPublish)
	d.Acknowledge(p)
	return p
}

// ExpectMessages checks the Summary of each of the next messages, acknowledges them, and returns the last.
func (d *Device) ExpectMessages(summaries ...string) (last MQTTPacket) {
	d.t.Helper()
	for _, want := range summaries {
		last = d.Next()
		if last.Summary() != want {
			d.t.Fatalf("%s got %.200q, want %.200q", d.name, last.Summary(), want)
		}
	}
	return last
}

// ExpectNothing checks that the server has queued no further packet for the device.
func (d *Device) ExpectNothing() {
	d.t.Helper()
	d.Ping()
	if len(d.held) > 0 {
		d.t.Fatalf("%s got %.300s, want nothing", d.name, fmt.Sprintf("%+v", d.held))
	}
}

// AwaitClose reads until the server closes the connection. It returns the code of the DISCONNECT, or 0 if there is
// none.
func (d *Device) AwaitClose() (code byte) {
	d.t.Helper()
	for {
		switch p, err := d.Receive(); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			d.t.Fatalf("%s is still connected", d.name)
		case err != nil:
			return code
		case p.Type == MQTTDisconnect:
			code = p.Code
		}
	}
}

// Disconnect sends DISCONNECT, and waits until the server has closed the connection.
func (d *Device) Disconnect(properties ...[]byte) {
	d.t.Helper()
	d.MustSend(MQTTPacket{Type: MQTTDisconnect, Properties: slices.Concat(properties...)})
	d.AwaitClose()
}

// CloseAbruptly closes the connection without DISCONNECT.
func (d *Device) CloseAbruptly() {
	_ = d.Close() // it may be closed already
}

// MQTTProperty identifies a property of MQTT 5.
type MQTTProperty byte

// The properties that tests use.
const (
	PayloadFormat      MQTTProperty = 0x01
	MessageExpiry      MQTTProperty = 0x02
	ContentType        MQTTProperty = 0x03
	ResponseTopic      MQTTProperty = 0x08
	CorrelationData    MQTTProperty = 0x09
	SubscriptionID     MQTTProperty = 0x0B // only values below 128 are supported
	SessionExpiry      MQTTProperty = 0x11
	AssignedClientID   MQTTProperty = 0x12
	AuthMethod         MQTTProperty = 0x15
	RequestProblemInfo MQTTProperty = 0x17
	WillDelay          MQTTProperty = 0x18
	ReasonString       MQTTProperty = 0x1F
	ReceiveMaximum     MQTTProperty = 0x21
	TopicAliasMaximum  MQTTProperty = 0x22
	TopicAlias         MQTTProperty = 0x23
	MaximumQoS         MQTTProperty = 0x24
	RetainAvailable    MQTTProperty = 0x25
	UserProperty       MQTTProperty = 0x26
	MaximumPacketSize  MQTTProperty = 0x27
)

// mqttIntSizes has the size in bytes of each property that is an integer.
var mqttIntSizes = map[MQTTProperty]int{
	PayloadFormat: 1, SubscriptionID: 1, RequestProblemInfo: 1, MaximumQoS: 1, RetainAvailable: 1,
	ReceiveMaximum: 2, TopicAliasMaximum: 2, TopicAlias: 2, MessageExpiry: 4, SessionExpiry: 4, WillDelay: 4, MaximumPacketSize: 4,
}

// EncodeInt encodes the property with an integer value.
func (id MQTTProperty) EncodeInt(n uint32) []byte {
	return append([]byte{byte(id)}, binary.BigEndian.AppendUint32(nil, n)[4-mqttIntSizes[id]:]...)
}

// EncodeStrings encodes the property with a string or binary data. A User Property takes a name and a value.
func (id MQTTProperty) EncodeStrings(fields ...string) []byte {
	b := []byte{byte(id)}
	for _, f := range fields {
		b = append(b, EncodeMQTTString(f)...)
	}
	return b
}

// PropertyValues returns the values of a property of p, in order. An integer is in decimal, and a User Property is
// "name=value".
func (p MQTTPacket) PropertyValues(wanted MQTTProperty) (values []string) {
	rest := p.Properties
	readInt := func(size int) (n uint32) {
		for range size {
			n, rest = n<<8|uint32(rest[0]), rest[1:]
		}
		return n
	}
	readText := func() (text string) {
		n := readInt(2)
		text, rest = string(rest[:n]), rest[n:]
		return text
	}
	for len(rest) > 0 {
		var value string
		id := MQTTProperty(readInt(1))
		if size := mqttIntSizes[id]; size > 0 {
			value = fmt.Sprint(readInt(size))
		} else {
			value = readText()
			if id == UserProperty {
				value += "=" + readText()
			}
		}
		if id == wanted {
			values = append(values, value)
		}
	}
	return values
}

// PropertyValue returns the first value of the given property as text, or "" if p does not have the property.
func (p MQTTPacket) PropertyValue(id MQTTProperty) string { return first(p.PropertyValues(id)) }
