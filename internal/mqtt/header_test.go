package mqtt

import (
	"bytes"
	"testing"

	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/internal/pubsub/header"
)

// Properties survive as headers, live and stored, and the stored form has no header that a stream acts on.
//
func FuzzProperties(f *testing.F) {
	for _, c := range [][2]string{
		{"k", "v"}, {"", ""}, {"a b", " x "}, {"Nmqtt-Pub", "2"}, {"Nats-Rollup", "all"}, {"k", "100%41\r\nNats-TTL: 1"}, {"é:", "\x7f"},
	} {
		f.Add([]byte(c[0]), []byte(c[1]))
	}
	f.Fuzz(func(t *testing.T, name, value []byte) {
		if !packet.ValidString(name) || !packet.ValidString(value) || bytes.EqualFold(name, []byte("traceparent")) ||
			bytes.EqualFold(value, []byte("traceparent")) {
			return
		}
		if header.NameOf(nil, name, value).Is(requestInfoHeader) || header.NameOf(nil, value, name).Is(requestInfoHeader) {
			return
		}
		props := packet.Properties(nil).AppendUserProperty(name, value).AppendBytes(packet.ContentType,
			value).AppendBytes(packet.CorrelationData, name).AppendUserProperty(value, name)
		live := headerBlock(append(appendPropertyHeaders(startHeaderBlock(nil, 1, false), props), crlf...))
		stored := headerBlock(finishHeaderForStorage([]byte(headerStart), live))
		for name := range stored.all {
			if isServerHeader(name) {
				t.Errorf("the stored form has %q", name)
			}
		}
		for _, h := range []headerBlock{live, decodeStoredHeader(nil, stored, 1)} {
			m := message{header: h}
			m.parseHeader()
			if m.qos != 1 || !bytes.Equal(appendHeaderProperties(nil, &m), props) {
				t.Errorf("%q becomes %q, and comes back as %q with QoS %d", props, h, appendHeaderProperties(nil, &m), m.qos)
			}
		}
	})
}

// Whatever a NATS client sends, an MQTT client gets a well-formed packet.
func FuzzForeignMessage(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\nNmqtt-Content-Type: %\r\nNmqtt-Content-Type: a\r\nNmqtt-Prop: _w.AA\r\nNmqtt-Expires: 9223372036854775807\r\nk: \xff\r\n\r\n"),
		[]byte("\x08\x01\x12\x01x"))
	f.Add([]byte("NATS/1.0\r\nNmqtt-Format: 1\r\nNmqtt-Format: 1\r\nNmqtt-Correlation: !"), []byte("\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Fuzz(func(t *testing.T, header, payload []byte) {
		m := message{header: header}
		m.parseHeader()
		pub := packet.Publish{Topic: []byte("a"), Properties: appendHeaderProperties(nil, &m), Payload: withTimestamp(payload)}
		frame, _, err := packet.NextFrame(append(pub.AppendWithoutPayload(nil, packet.V5), pub.Payload...))
		if err == nil {
			err = pub.Parse(packet.V5, &frame)
		}
		if err != nil {
			t.Errorf("%q: %v", header, err)
		}
	})
}
