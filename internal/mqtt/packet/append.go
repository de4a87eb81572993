package packet

// This file is on the hot path of message handling.

import (
	"encoding/binary"
	"math/bits"
)

// Pingresp is the complete PINGRESP packet.
var Pingresp = []byte{byte(PINGRESP) << 4, 0}

func appendLengthPrefixed(dst, b []byte) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(b))), b...)
}

func appendFixedHeader(dst []byte, t Type, flags byte, length int) []byte {
	return binary.AppendUvarint(append(dst, byte(t)<<4|flags), uint64(length))
}

// appendTo appends the list with its length, if the version has properties.
func (ps Properties) appendTo(dst []byte, v Version) []byte {
	if v != V5 {
		return dst
	}
	return append(binary.AppendUvarint(dst, uint64(len(ps))), ps...)
}

// size returns the number of bytes that appendTo appends.
func (ps Properties) size(v Version) int {
	if v != V5 {
		return 0
	}
	return (bits.Len(uint(len(ps)|1))+6)/7 + len(ps)
}

// PublishFlags returns the low four bits of the first byte of a PUBLISH that is not a duplicate.
func PublishFlags(qos byte, retain bool) byte {
	if retain {
		return qos<<1 | FlagRetain
	}
	return qos << 1
}

// AppendWithoutPayload appends the packet without its payload, which the caller sends next.
func (p *Publish) AppendWithoutPayload(dst []byte, v Version) []byte {
	flags, length := PublishFlags(p.QoS, p.Retain), 2+len(p.Topic)+p.Properties.size(v)+len(p.Payload)
	if p.Dup {
		flags |= FlagDup
	}
	if p.QoS > 0 {
		length += 2
	}
	dst = appendLengthPrefixed(appendFixedHeader(dst, PUBLISH, flags, length), p.Topic)
	if p.QoS > 0 {
		dst = binary.BigEndian.AppendUint16(dst, p.ID)
	}
	return p.Properties.appendTo(dst, v)
}

// connectReturnCodes maps reason codes to the return codes of a CONNACK before MQTT 5.
var connectReturnCodes = map[Code]Code{
	Success: 0, UnsupportedVersion: 1, InvalidClientID: 2, ServerUnavailable: 3, QuotaExceeded: 3, BadCredentials: 4, NotAuthorized: 5, QoSNotSupported: 5,
}

// AppendConnack appends a CONNACK. It appends nothing if the version has no return code for the reason.
func AppendConnack(dst []byte, v Version, sessionPresent bool, code Code, props Properties) []byte {
	if v != V5 {
		var ok bool
		code, ok = connectReturnCodes[code]
		if !ok {
			return dst
		}
	}
	var flags byte
	if sessionPresent && v != V31 {
		flags = 1
	}
	return props.appendTo(append(appendFixedHeader(dst, CONNACK, 0, 2+props.size(v)), flags, byte(code)), v)
}

// AppendAck appends a PUBACK, PUBREC, PUBREL or PUBCOMP. Only MQTT 5 has the code and properties.
func AppendAck(dst []byte, v Version, t Type, id uint16, code Code, props Properties) []byte {
	var flags byte
	if t == PUBREL {
		flags = 2
	}
	if v != V5 || code == Success {
		return binary.BigEndian.AppendUint16(appendFixedHeader(dst, t, flags, 2), id)
	}
	dst = binary.BigEndian.AppendUint16(appendFixedHeader(dst, t, flags, 3+props.size(v)), id)
	return props.appendTo(append(dst, byte(code)), v)
}

// AppendSuback appends a SUBACK or UNSUBACK with one code for each filter.
func AppendSuback(dst []byte, v Version, t Type, id uint16, codes []Code, props Properties) []byte {
	if t == UNSUBACK && v != V5 {
		codes = nil
	}
	dst = binary.BigEndian.AppendUint16(appendFixedHeader(dst, t, 0, 2+props.size(v)+len(codes)), id)
	dst = props.appendTo(dst, v)
	for _, code := range codes {
		if v != V5 {
			code = min(code, UnspecifiedError)
		}
		dst = append(dst, byte(code))
	}
	return dst
}

// AppendDisconnect appends an MQTT 5 DISCONNECT.
func AppendDisconnect(dst []byte, code Code, props Properties) []byte {
	return props.appendTo(append(appendFixedHeader(dst, DISCONNECT, 0, 1+props.size(V5)), byte(code)), V5)
}
