package client

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// logOperation writes an operation received from the client to the protocol log. [C-14]
func (c *Conn) logOperation(t *core.ProtocolLog, op protocol.Op, p *protocol.Parser) {
	log := c.server.broker.Log()
	switch op {
	case protocol.OpPub, protocol.OpHPub:
		log.Tracef("%s - <<- [%s]", c.conn, joinWords(op.String(), p.Subject, p.Reply, p.HdrText, p.SizeText))
		t.LogPayload(log, c.conn, "<<-", p.Wire[:len(p.Wire)-len("\r\n")], p.HdrLen)
	case protocol.OpSub:
		log.Tracef("%s - <<- [%s]", c.conn, joinWords("SUB", p.Subject, p.Queue, p.SID))
	case protocol.OpUnsub:
		max := []byte(nil)
		if p.HasMax {
			max = strconv.AppendInt(nil, int64(p.Max), 10)
		}
		log.Tracef("%s - <<- [%s]", c.conn, joinWords("UNSUB", p.SID, max))
	case protocol.OpConnect:
		log.Tracef("%s - <<- [CONNECT %s]", c.conn, redactConnect(c.server.broker, p.Arg))
	default:
		log.Tracef("%s - <<- [%s]", c.conn, op)
	}
}

// joinWords joins verb and the non-empty words with spaces.
func joinWords(verb string, words ...[]byte) string {
	all := [][]byte{[]byte(verb)}
	for _, w := range words {
		if len(w) > 0 {
			all = append(all, w)
		}
	}
	return string(bytes.Join(all, []byte(" ")))
}

func quote(s string) string { return fmt.Sprintf("%q", s) }
