package demo

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"
)

// device is the demo's MQTT client. Its subject is a topic filter.
var device = Client{Server: "EDGE", User: "shop", Name: "label-printer", Subject: "orders/+/new"}

// connectDevice connects device and subscribes it with QoS 0. The device sends only two packets of MQTT 3.1.1, which
// does not justify linking a client library into midge. The device runs until its server closes the connection.
func (s *System) connectDevice() error {
	const (
		connect, connack, subscribe, suback = 0x10, 0x20, 0x82, 0x90 // the first byte of each packet
		level                               = 4
		connectFlags                        = 0xC2 // user name, password and Clean Session
	)
	field := func(text string) []byte {
		return append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)
	}
	packet := func(first byte, parts ...[]byte) []byte {
		body := slices.Concat(parts...)
		return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
	}
	noKeepAlive := []byte{0, 0}
	packetID := []byte{0, 1}
	qos0 := []byte{0}
	accepted := []byte{0, 0}
	request := slices.Concat(
		packet(connect, field("MQTT"), []byte{level, connectFlags}, noKeepAlive, field(device.Name), field(device.User), field("demo")),
		packet(subscribe, packetID, field(device.Subject), qos0))
	want := slices.Concat(packet(connack, accepted), packet(suback, packetID, qos0))

	nc, err := net.DialTimeout("tcp", strings.TrimPrefix(s.servers[device.Server].MQTTURL(), "mqtt://"), Timeout)
	if err != nil {
		return err
	}
	if err := exchangeBytes(nc, request, want); err != nil {
		_ = nc.Close() // report the earlier error instead
		return err
	}
	s.goroutines.Go("demo device", func() {
		defer nc.Close()
		_, _ = io.Copy(io.Discard, nc) // the trace shows what arrives, and any error means that the demo has ended
	})
	return nil
}

// exchangeBytes sends a request, and returns an error unless the response begins with want.
func exchangeBytes(nc net.Conn, request, want []byte) error {
	if err := nc.SetDeadline(time.Now().Add(Timeout)); err != nil {
		return err
	}
	if _, err := nc.Write(request); err != nil {
		return err
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(nc, got); err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("unexpected response % x", got)
	}
	return nc.SetDeadline(time.Time{})
}
