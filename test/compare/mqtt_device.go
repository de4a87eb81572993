package main

// A raw MQTT 3.1.1 client.

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
)

// The first bytes of MQTT packets.
const (
	mqttConnect   = 0x10
	mqttConnack   = 0x20
	mqttPublish   = 0x30
	mqttPuback    = 0x40
	mqttSubscribe = 0x82
	mqttSuback    = 0x90

	mqttRetain   = 0x01 // a flag of mqttPublish
	mqttTypeMask = 0xf0
)

// sessionKind is the value of the flags in a CONNECT.
type sessionKind byte

const (
	persistentSession sessionKind = 0
	cleanSession      sessionKind = 2
)

// device is an MQTT connection.
type device struct {
	*conn
	body []byte // of the last packet
}

// connectDevice connects to a server's MQTT listener, and waits for the CONNACK. Any goroutine may call it.
func (e *benchEnv) connectDevice(s *server, id string, kind sessionKind) (*device, error) {
	const readBytes = 4 << 10 // there may be thousands of devices
	socket, err := net.DialTimeout("tcp", s.mqttAddr, stallTimeout)
	if err != nil {
		return nil, err
	}
	e.devices.Store(socket, nil)
	d := &device{conn: &conn{Conn: socket}}
	d.reader = bufio.NewReaderSize(d.conn, readBytes)
	d.queued.Write(encodePacket(mqttConnect, encodeString("MQTT"), []byte{4, byte(kind), 0, 0}, encodeString(id)))
	return d, d.expect(mqttConnack, 0, 0)
}

// closeDevices closes the connections of connectDevice.
func (e *benchEnv) closeDevices() {
	for socket := range e.devices.Range {
		_ = socket.(net.Conn).Close() // nothing is left to send
	}
}

func encodeString(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}

func encodePacket(first byte, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

// encodePublish returns a PUBLISH with the default payload. With QoS 1, setPacketID completes it.
func encodePublish(topic string, qos, flags byte) []byte {
	return encodePacket(mqttPublish|qos<<1|flags, encodeString(topic), make([]byte, 2*qos), payload)
}

// setPacketID gives a PUBLISH of QoS 1 the identifier of a connection's message number i.
func setPacketID(publish []byte, i int) {
	binary.BigEndian.PutUint16(publish[len(publish)-len(payload)-2:], uint16(i%0xffff+1))
}

// nextPacket reads a packet into d.body, and returns its type. It sends the queued output before it blocks, and
// acknowledges a PUBLISH of QoS 1 that has the default payload.
func (d *device) nextPacket() (byte, error) {
	const maxBodyBytes = 1 << 10
	if d.queued.Len() > 0 && d.reader.Buffered() == 0 {
		if err := d.flush(); err != nil {
			return 0, err
		}
	}
	first, err := d.reader.ReadByte()
	if err != nil {
		return 0, err
	}
	size, err := binary.ReadUvarint(d.reader)
	if err != nil || size > maxBodyBytes {
		return 0, fmt.Errorf("packet %#x of %d bytes: %w", first, size, cmp.Or(err, io.ErrShortBuffer))
	}
	d.body = slices.Grow(d.body[:0], int(size))[:size]
	if _, err := io.ReadFull(d.reader, d.body); err != nil {
		return 0, err
	}
	if end := len(d.body) - len(payload); first&(mqttTypeMask|6) == mqttPublish|2 && end >= 2 {
		d.queued.Write([]byte{mqttPuback, 2, d.body[end-2], d.body[end-1]})
	}
	return first & mqttTypeMask, nil
}

func (d *device) flush() error { return d.write(d.queued.Next(d.queued.Len())) }

// expect reads a packet, which must have the given type and end with the given bytes.
func (d *device) expect(packetType byte, end ...byte) error {
	got, err := d.nextPacket()
	if err == nil && (got != packetType || !bytes.HasSuffix(d.body, end)) {
		return fmt.Errorf("got packet %#x with %q, want %#x", got, d.body, packetType)
	}
	return err
}

func (d *device) queueSubscribe(filter string, qos byte) {
	d.queued.Write(encodePacket(mqttSubscribe, []byte{0, 1}, encodeString(filter), []byte{qos}))
}

// subscribe subscribes to a filter that matches no retained message, and waits for the SUBACK.
func (d *device) subscribe(filter string, qos byte) error {
	d.queueSubscribe(filter, qos)
	return d.expect(mqttSuback, qos)
}
