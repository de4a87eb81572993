// Package packet parses the packets that MQTT clients send, and encodes those that a server sends, in the versions 3.1,
// 3.1.1 and 5.0. Parsed packets point into the input, and encoders append to a buffer, so that a PUBLISH needs no
// allocation.
package packet

// This file is on the hot path of message handling.

// Version is the protocol level that a client names in CONNECT.
type Version uint8

// The protocol levels.
const (
	V31  Version = 3
	V311 Version = 4
	V5   Version = 5
)

// Type is the type of a packet.
type Type uint8

// The packet types.
const (
	CONNECT Type = iota + 1
	CONNACK
	PUBLISH
	PUBACK
	PUBREC
	PUBREL
	PUBCOMP
	SUBSCRIBE
	SUBACK
	UNSUBSCRIBE
	UNSUBACK
	PINGREQ
	PINGRESP
	DISCONNECT
)

// String returns the type's name in the standard.
func (t Type) String() string {
	return [16]string{
		"RESERVED", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP",
		"SUBSCRIBE", "SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH",
	}[t&15]
}

// Code is an MQTT 5 reason code. The encoders translate it for older versions.
type Code uint8

// The reason codes that midge uses. Those from UnspecifiedError upwards are failures.
const (
	Success                Code = 0x00
	NoSubscriptionExisted  Code = 0x11
	UnspecifiedError       Code = 0x80
	MalformedPacket        Code = 0x81
	ProtocolError          Code = 0x82
	UnsupportedVersion     Code = 0x84
	InvalidClientID        Code = 0x85
	BadCredentials         Code = 0x86
	NotAuthorized          Code = 0x87
	ServerUnavailable      Code = 0x88
	ServerShuttingDown     Code = 0x8B
	BadAuthMethod          Code = 0x8C
	KeepAliveTimeout       Code = 0x8D
	SessionTakenOver       Code = 0x8E
	InvalidFilter          Code = 0x8F
	InvalidTopic           Code = 0x90
	PacketIDNotFound       Code = 0x92
	ReceiveMaximumExceeded Code = 0x93
	InvalidTopicAlias      Code = 0x94
	TooLarge               Code = 0x95
	QuotaExceeded          Code = 0x97
	AdministrativeAction   Code = 0x98
	RetainNotSupported     Code = 0x9A
	QoSNotSupported        Code = 0x9B
)

// Error is a failure with the reason code and Reason String that an MQTT 5 client is sent.
type Error struct {
	Code Code
	Text string
}

// NewError returns an Error.
func NewError(code Code, text string) *Error { return &Error{Code: code, Text: text} }

// Error returns the Reason String.
func (e *Error) Error() string { return e.Text }

// MaxSize is the size in bytes of the largest packet that the protocol can encode.
const MaxSize = 1<<28 + 4

// Frame is a packet whose body has not been parsed yet.
type Frame struct {
	Type  Type
	Flags byte // the low four bits of the first byte
	Body  []byte
}

// The flags of a PUBLISH. Bits 1 and 2, which are not listed here, hold the QoS.
const (
	FlagRetain = 0x01
	FlagDup    = 0x08
)

// NextFrame returns the first packet in buf and its size in bytes. If the size exceeds len(buf), the packet is
// incomplete: Body holds the part that has arrived, and the size may be only a lower bound.
func NextFrame(buf []byte) (f Frame, size int, err *Error) {
	length := 0
	for i := 1; i <= 4; i++ {
		if i >= len(buf) {
			return f, i + 1, nil
		}
		length |= int(buf[i]&0x7f) << (7 * (i - 1))
		if buf[i] < 0x80 {
			size = i + 1 + length
			return Frame{Type(buf[0] >> 4), buf[0] & 15, buf[i+1 : min(size, len(buf))]}, size, nil
		}
	}
	return f, 0, NewError(MalformedPacket, "the remaining length has more than four bytes")
}

// CheckFlags returns an error if the flags are not allowed for the packet's type.
func (f *Frame) CheckFlags(v Version) *Error {
	ok := f.Flags == 0
	switch f.Type {
	case PUBLISH:
		ok = f.Flags&6 != 6 && (f.Flags&^FlagRetain != FlagDup || v == V31)
	case PUBREL, SUBSCRIBE, UNSUBSCRIBE:
		ok = f.Flags == 2 || (v == V31 && f.Flags == 2|FlagDup)
	}
	if ok {
		return nil
	}
	return NewError(MalformedPacket, "invalid flags for "+f.Type.String())
}
