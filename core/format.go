package core

// Hot path.

import "github.com/midge-nats/midge/protocol"

// Format writes a message as a client gets it for one of its subscriptions: it appends
// to dst what comes before the message, and returns the part of the message that
// follows. size counts header block and payload in that part.
//
// What it appends is at most [maxFormatBytes] longer than subject, sid, reply and the
// sizes of the message together.
type Format func(dst, subject []byte, sid string, reply []byte, m *Msg, headers bool) (line, rest []byte, size int)

// maxFormatBytes bounds what a format writes besides the texts that it is given.
const maxFormatBytes = 16

// SetFormat replaces the format of MSG and HMSG, for clients of another protocol. Call it before anything is
// subscribed.
func (c *Conn) SetFormat(f Format) { c.format, c.ownFormat = f, true }

// formatMsg writes MSG and HMSG. A client without headers gets the payload only. [P-11]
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
