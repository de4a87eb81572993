package harness

// This file has an MQTT client that works packet by packet. It shares no code with the server.

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"testing"
	"time"
)

// The types of MQTT packets.
const (
	MQTTConnect byte = iota + 1
	MQTTConnack
	MQTTPublish
	MQTTPuback
	MQTTPubrec
	MQTTPubrel
	MQTTPubcomp
	MQTTSubscribe
	MQTTSuback
	MQTTUnsubscribe
	MQTTUnsuback
	MQTTPingreq
	MQTTPingresp
	MQTTDisconnect
)

// MQTTAddr returns the host:port of a server's MQTT listener. It reads the log, so it works for nats-server too.
func MQTTAddr(t testing.TB, srv Server) (addr string) {
	t.Helper()
	line := regexp.MustCompile(`Listening for MQTT clients on \w+://(\S+)\n`)
	WaitUntil(t, "the MQTT listener is open", func() bool {
		if m := line.FindStringSubmatch(srv.Log()); m != nil {
			addr = m[1]
		}
		return addr != ""
	})
	return addr
}

// MQTTOptions is the content of a CONNECT.
type MQTTOptions struct {
	Version        byte // the protocol level; 0 means 4
	ID             string
	Resume         bool // Clean Session is not set
	KeepAlive      uint16
	User, Password string
	Properties     []byte // encoded, without their length
	Will           *MQTTPacket
}

// MQTTPacket is any MQTT packet but CONNECT. A SUBSCRIBE or UNSUBSCRIBE has one filter, in Topic.
type MQTTPacket struct {
	Type           byte
	ID             uint16
	Topic, Payload string
	QoS            byte // for SUBSCRIBE, the whole byte of options
	Retain, Dup    bool
	Code           byte   // the (first) return or reason code
	Present        bool   // Session Present
	Properties     []byte // encoded, without their length
}

// MQTTClient is one connection. One goroutine may read while another writes.
type MQTTClient struct {
	net.Conn
	Connack MQTTPacket
	Timeout time.Duration // of each read

	version byte
	in      *bufio.Reader
}

// EncodeMQTTString returns text preceded by its length.
func EncodeMQTTString(text string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)
}

func mqttFrame(first byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

func (c *MQTTClient) encodeProperties(props []byte) []byte {
	if c.version != 5 {
		return nil
	}
	return append(binary.AppendUvarint(nil, uint64(len(props))), props...)
}

// DialMQTT connects to addr, and returns when CONNACK has arrived, whatever its code.
func DialMQTT(addr string, o MQTTOptions) (*MQTTClient, error) {
	nc, err := dialAsClient(addr)
	if err != nil {
		return nil, err
	}
	return HandshakeMQTT(nc, o)
}

// HandshakeMQTT is DialMQTT on a connection that is open already. On error it closes the connection.
func HandshakeMQTT(nc net.Conn, o MQTTOptions) (c *MQTTClient, err error) {
	c = &MQTTClient{Conn: nc, Timeout: timeout, version: cmp.Or(o.Version, 4), in: bufio.NewReader(nc)}
	name := "MQTT"
	flags := flagIf(!o.Resume, 0x02)
	rest := EncodeMQTTString(o.ID)
	if c.version == 3 {
		name = "MQIsdp"
	}
	if w := o.Will; w != nil {
		flags, rest = flags|0x04|w.QoS<<3|flagIf(w.Retain, 0x20), slices.Concat(rest, c.encodeProperties(w.Properties),
			EncodeMQTTString(w.Topic), EncodeMQTTString(w.Payload))
	}
	if o.User != "" {
		flags, rest = flags|0x80, append(rest, EncodeMQTTString(o.User)...)
	}
	if o.Password != "" {
		flags, rest = flags|0x40, append(rest, EncodeMQTTString(o.Password)...)
	}
	fixed := binary.BigEndian.AppendUint16([]byte{c.version, flags}, o.KeepAlive)
	_, err = c.Write(mqttFrame(MQTTConnect<<4, EncodeMQTTString(name), fixed, c.encodeProperties(o.Properties), rest))
	if err == nil {
		c.Connack, err = c.Expect(MQTTConnack)
	}
	if err != nil {
		_ = nc.Close() // report the earlier error instead
		return nil, err
	}
	return c, nil
}

// ConnectMQTT returns an accepted connection to a server, which is closed when the test ends.
func ConnectMQTT(t testing.TB, srv Server, o MQTTOptions) *MQTTClient {
	t.Helper()
	c, err := DialMQTT(MQTTAddr(t, srv), o)
	if err != nil {
		t.Fatalf("connect %q: %v", o.ID, err)
	}
	t.Cleanup(func() { _ = c.Close() }) // it may be closed already
	if c.Connack.Code != 0 {
		t.Fatalf("connect %q: CONNACK %#x", o.ID, c.Connack.Code)
	}
	return c
}

// Send writes a packet.
func (c *MQTTClient) Send(p MQTTPacket) error {
	id := binary.BigEndian.AppendUint16(nil, p.ID)
	props := c.encodeProperties(p.Properties)
	first := p.Type << 4
	var b, reason []byte
	if p.Code != 0 || p.Properties != nil {
		reason = append([]byte{p.Code}, props...)
	}
	switch p.Type {
	case MQTTPublish:
		b = mqttFrame(first|flagIf(p.Dup, 8)|p.QoS<<1|flagIf(p.Retain, 1), EncodeMQTTString(p.Topic), id[:min(2*p.QoS, 2)], props, []byte(p.Payload))
	case MQTTSubscribe:
		b = mqttFrame(first|2, id, props, EncodeMQTTString(p.Topic), []byte{p.QoS})
	case MQTTUnsubscribe:
		b = mqttFrame(first|2, id, props, EncodeMQTTString(p.Topic))
	case MQTTPingreq, MQTTDisconnect:
		b = mqttFrame(first, reason)
	default:
		b = mqttFrame(first|flagIf(p.Type == MQTTPubrel, 2), id, reason)
	}
	_, err := c.Write(b)
	return err
}

// Receive reads the next packet. It panics if the packet is malformed.
func (c *MQTTClient) Receive() (p MQTTPacket, err error) {
	if err := c.SetReadDeadline(time.Now().Add(c.Timeout)); err != nil {
		return p, err
	}
	first, err := c.in.ReadByte()
	if err != nil {
		return p, err
	}
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return p, err
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return p, err
	}
	return c.decode(first, body), nil
}

func (c *MQTTClient) decode(first byte, body []byte) (p MQTTPacket) {
	take := func(n int) (b []byte) {
		b, body = body[:n], body[n:]
		return b
	}
	takeProperties := func() {
		size, n := binary.Uvarint(body)
		if c.version == 5 {
			p.Properties = take(n + int(size))[n:]
		}
	}
	p.Type = first >> 4
	switch p.Type {
	case MQTTPublish:
		p.Topic = string(take(int(binary.BigEndian.Uint16(take(2)))))
		p.QoS = first >> 1 & 3
		p.Retain = first&1 != 0
		p.Dup = first&8 != 0
		if p.QoS > 0 {
			p.ID = binary.BigEndian.Uint16(take(2))
		}
		takeProperties()
		p.Payload = string(body)
		return p
	case MQTTConnack:
		p.Present = take(1)[0] == 1
	case MQTTPingresp, MQTTDisconnect:
	default:
		p.ID = binary.BigEndian.Uint16(take(2))
	}
	hasCodeList := p.Type == MQTTSuback || p.Type == MQTTUnsuback
	if hasCodeList {
		takeProperties()
	}
	if len(body) > 0 {
		p.Code = take(1)[0]
	}
	if !hasCodeList {
		takeProperties()
	}
	return p
}

// Expect reads the next packet, and returns an error unless it has the given type.
func (c *MQTTClient) Expect(typ byte) (MQTTPacket, error) {
	p, err := c.Receive()
	if err == nil && p.Type != typ {
		err = fmt.Errorf("got %+v, want a packet of type %d", p, typ)
	}
	return p, err
}

// Exchange sends p and reads the response, which must have the given type. A reason code of 0x80 or more is an error.
func (c *MQTTClient) Exchange(p MQTTPacket, response byte) error {
	if err := c.Send(p); err != nil {
		return err
	}
	got, err := c.Expect(response)
	if err == nil && got.Code >= 0x80 {
		err = fmt.Errorf("refused with %#x %q", got.Code, got.Properties)
	}
	return err
}
