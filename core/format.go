package core

// This file is on the hot path of message handling.

import "github.com/midge-nats/midge/protocol"

// Format encodes a message for delivery to one of a client's subscriptions. It returns three values: dst with the
// control line appended, the part of m.Wire that is sent after the control line, and the number of header and payload
// bytes in that part.
//
// The control line may be at most [maxFormatBytes] longer than subject, sid, reply and the message's size fields
// together.
type Format func(dst, subject []byte, sid string, reply []byte, m *Msg, headers bool) (line, rest []byte, size int)

// maxFormatBytes is the maximum number of bytes that a Format may add to the subject, sid, reply and size fields of a
// control line.
const maxFormatBytes = 16

// SetFormat replaces the MSG and HMSG encoding of delivered messages, for clients that speak another protocol. Call
// it before the connection's first subscription.
func (c *Conn) SetFormat(f Format) { c.format, c.customFormat = f, true }

// formatMsg is the Format of the NATS protocol: MSG and HMSG. A client that does not support headers gets only the
// payload. [P-11]
func formatMsg(dst, subject []byte, sid string, reply []byte, m *Msg, headers bool) (line, rest []byte, size int) {
	switch {
	case m.HdrLen == 0:
		return protocol.AppendMsg(dst, subject, sid, reply, m.SizeText), m.Wire, m.Size()
	case headers:
		return protocol.AppendHMsg(dst, subject, sid, reply, m.HdrText, m.SizeText), m.Wire, m.Size()
	}
	var text [20]byte
	size = m.Size() - m.HdrLen
	return protocol.AppendMsg(dst, subject, sid, reply, appendInt(text[:0], size)), m.Wire[m.HdrLen:], size
}
