package packet

import (
	"reflect"
	"testing"
)

// parse parses the first packet in b, if it is complete.
func parse(v Version, b []byte) (pub *Publish, err *Error) {
	f, size, err := NextFrame(b)
	if err != nil || size > len(b) {
		return nil, err
	}
	if err := f.CheckFlags(v); err != nil {
		return nil, err
	}
	switch f.Type {
	case CONNECT:
		_, err = ParseConnect(f.Body)
	case PUBLISH:
		pub = new(Publish)
		err = pub.Parse(v, &f)
	case SUBSCRIBE, UNSUBSCRIBE:
		_, err = ParseSubscribe(v, &f)
	case DISCONNECT:
		_, _, err = ParseDisconnect(v, f.Body)
	default:
		_, _, err = ParseAck(v, f.Body)
	}
	return pub, err
}

func frame(first byte, body string) []byte { return append([]byte{first, byte(len(body))}, body...) }

var cases = []struct {
	name    string
	version Version
	input   []byte
	want    Code
}{
	{"CONNECT 3.1", 0, frame(0x10, "\x00\x06MQIsdp\x03\x02\x00\x00\x00\x01c"), Success},
	{
		"CONNECT with everything", 0,
		frame(0x10, "\x00\x04MQTT\x05\xee\x00\x09\x03\x21\x00\x01\x00\x01c\x05\x18\x00\x00\x00\x01\x00\x01w\x00\x01x\x00\x01u\x00\x01p"), Success,
	},
	{"level 6", 0, frame(0x10, "\x00\x04MQTT\x06\x02\x00\x00\x00\x00"), UnsupportedVersion},
	{"bridge", 0, frame(0x10, "\x00\x04MQTT\x84\x02\x00\x00\x00\x00"), Success},
	{"bridge bit in MQTT 5", 0, frame(0x10, "\x00\x04MQTT\x85\x02\x00\x00\x00\x00\x00"), UnsupportedVersion},
	{"data without a method", 0, frame(0x10, "\x00\x04MQTT\x05\x02\x00\x00\x04\x16\x00\x01x\x00\x00"), ProtocolError},
	{"padded length of properties", V5, frame(0x30, "\x00\x01a\x80\x00"), MalformedPacket},
	{"padded Subscription Identifier", V5, frame(0x82, "\x00\x01\x03\x0b\x81\x00\x00\x01a\x00"), MalformedPacket},
	{"another protocol", 0, frame(0x10, "\x00\x04HTTP\x04\x02\x00\x00\x00\x00"), MalformedPacket},
	{"reserved connect flag", 0, frame(0x10, "\x00\x04MQTT\x04\x03\x00\x00\x00\x00"), MalformedPacket},
	{"NUL in the client ID", 0, frame(0x10, "\x00\x04MQTT\x04\x02\x00\x00\x00\x01\x00"), InvalidClientID},
	{"empty user", 0, frame(0x10, "\x00\x04MQTT\x04\x82\x00\x00\x00\x00\x00\x00"), BadCredentials},
	{"Receive Maximum 0", 0, frame(0x10, "\x00\x04MQTT\x05\x02\x00\x00\x03\x21\x00\x00\x00\x00"), ProtocolError},
	{"five bytes of length", V311, []byte("\x30\xff\xff\xff\xff\x01"), MalformedPacket},
	{"PUBLISH", V5, frame(0x3b, "\x00\x01a\x00\x07\x09\x01\x01\x26\x00\x01k\x00\x01vpayload"), Success},
	{"QoS 3", V311, frame(0x36, "\x00\x01a\x00\x01"), MalformedPacket},
	{"identifier 0", V311, frame(0x32, "\x00\x01a\x00\x00"), ProtocolError},
	{"invalid UTF-8", V311, frame(0x30, "\x00\x01\xff"), MalformedPacket},
	{"topic beyond the packet", V311, frame(0x30, "\x00\x09"), MalformedPacket},
	{"repeated property", V5, frame(0x30, "\x00\x01a\x04\x01\x01\x01\x01"), ProtocolError},
	{"unknown property", V5, frame(0x30, "\x00\x01a\x03\xf0\x00\x00"), MalformedPacket},
	{"SUBSCRIBE", V5, frame(0x82, "\x00\x01\x03\x0b\xac\x02\x00\x01a\x2e"), Success},
	{"SUBSCRIBE flags", V311, frame(0x80, "\x00\x01\x00\x01a\x00"), MalformedPacket},
	{"no filter", V311, frame(0xa2, "\x00\x01"), ProtocolError},
	{"options before MQTT 5", V311, frame(0x82, "\x00\x01\x00\x01a\x04"), MalformedPacket},
	{"PUBACK with a code", V5, frame(0x40, "\x00\x01\x10"), Success},
	{"a code before MQTT 5", V311, frame(0x40, "\x00\x01\x10"), MalformedPacket},
	{"DISCONNECT", V5, frame(0xe0, "\x04\x05\x11\x00\x00\x00\x01"), Success},
}

//
func TestParse(t *testing.T) {
	for _, c := range cases {
		if _, err := parse(c.version, c.input); (err == nil && c.want != Success) || (err != nil && err.Code != c.want) {
			t.Errorf("%s: got %+v, want %#x", c.name, err, c.want)
		}
	}
}

// The size of a packet is known as soon as its fixed header has arrived.
func TestSizeOfIncompletePacket(t *testing.T) {
	for input, want := range map[string]int{"\x30": 2, "\x30\x80": 3, "\x30\x05a": 7, "\x30\xff\xff\xff\x7f": MaxSize} {
		if _, size, err := NextFrame([]byte(input)); size != want || err != nil {
			t.Errorf("%q: size %d, %v; want %d", input, size, err, want)
		}
	}
}

// No input makes a parser panic, and a PUBLISH that is accepted survives encoding.
func FuzzParse(f *testing.F) {
	for _, c := range cases {
		f.Add(byte(c.version), c.input)
	}
	f.Fuzz(func(t *testing.T, level byte, input []byte) {
		v := Version(level)
		pub, err := parse(v, input)
		if pub == nil || err != nil {
			return
		}
		if again, err := parse(v, append(pub.AppendWithoutPayload(nil, v), pub.Payload...)); err != nil || !reflect.DeepEqual(pub, again) {
			t.Errorf("%+v comes back as %+v, %v", pub, again, err)
		}
	})
}
