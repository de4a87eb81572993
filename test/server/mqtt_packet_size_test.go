package server_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

//
func TestConnackFitsMaximumPacketSize(t *testing.T) {
	srv := startMQTT(t, "", "")
	const refused = 0x95
	for _, c := range []struct {
		id         string
		properties []byte
		size       uint32
		code       byte
	}{
		{"d", nil, 13, refused}, {"d", nil, 14, 0}, {"", nil, 38, refused}, {"", nil, 39, 0},
		{"d", []byte("\x16\x00\x01x"), 20, 0x82}, // Authentication Data without a method
		{"\x00", nil, 20, 0x85},
	} {
		connack := harness.NewDevice(t, dial(t, srv), with(clean5(c.id), harness.MaximumPacketSize.EncodeInt(c.size), c.properties)).Connack
		check(t, fmt.Sprintf("code for %+v", c), connack.Code, c.code)
		check(t, fmt.Sprintf("CONNACK fits %+v", c), 5+len(connack.Properties) <= int(c.size), true)
		check(t, "has an assigned ID", connack.PropertyValue(harness.AssignedClientID) != "", c.id == "" && c.code == 0)
	}
	_, err := harness.HandshakeMQTT(dial(t, srv), with(clean5("d"), harness.MaximumPacketSize.EncodeInt(4)))
	check(t, "a limit below any CONNACK", err, io.EOF)
}

//
func TestSubackFitsMaximumPacketSize(t *testing.T) {
	srv := startMQTT(t, "", "")
	for _, c := range []struct {
		first, response byte
		filter          string
	}{{0x82, harness.MQTTSuback, "\x00\x01#\x01"}, {0xa2, harness.MQTTUnsuback, "\x00\x01#"}} {
		d := connect(t, srv, with(clean5("d"), harness.MaximumPacketSize.EncodeInt(20)))
		must(io.WriteString(d, frame(c.first, "\x00\x01\x00"+strings.Repeat(c.filter, 15))))
		must(d.Expect(c.response))
		must(io.WriteString(d, frame(c.first, "\x00\x02\x00"+strings.Repeat(c.filter, 16))))
		check(t, "DISCONNECT", must(d.Expect(harness.MQTTDisconnect)).Code, 0x95)
	}
}

//
func TestPayloadFormatZeroIsForwarded(t *testing.T) {
	d := connect(t, startMQTT(t, "", ""), persistent5("d")).Subscribe("a", 1)
	for qos := range byte(2) {
		d.Publish("a", "x", qos, harness.PayloadFormat.EncodeInt(0))
		check(t, "Payload Format Indicator", d.Next().PropertyValue(harness.PayloadFormat), 0)
	}
}
