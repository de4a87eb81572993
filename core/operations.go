package core

// Hot path.

import (
	"errors"

	"github.com/midge-nats/midge/protocol"
)

// OpHandler handles the operations that a NATS peer sends.
type OpHandler interface {
	// HandleOp processes one operation on the connection's read loop. What
	// the parser's fields point to is valid until it returns. An error that
	// is a *protocol.Error is sent and closes as it says; any other closes.
	HandleOp(op protocol.Op, p *protocol.Parser) error
	// Refused is called with input that the parser refused with an error that closes,
	// before the peer gets the error.
	Refused(err error, p *protocol.Parser)
}

// Operations reads the operations of the NATS protocol: what clients, routes,
// gateways and leafnodes have in common as a [Peer]. It belongs to the read loop.
type Operations struct {
	Parser  protocol.Parser
	conn    *Conn
	handler OpHandler
}

// NewOperations returns the reader of a connection's operations in one dialect of the protocol.
func NewOperations(c *Conn, d protocol.Dialect, h OpHandler) Operations {
	return Operations{Parser: protocol.Parser{Dialect: d}, conn: c, handler: h}
}

// Process handles every complete operation in buf. It returns the number of bytes
// used, and how many more the next operation needs.
func (o *Operations) Process(buf []byte) (used, need int, err error) {
	c, p := o.conn, &o.Parser
	p.MaxPayload, p.MaxControlLine = c.maxPayload.Load(), int(c.maxControlLine.Load())
	for used < len(buf) {
		if n := c.publisher.extendBurst(p, buf[used:]); n > 0 {
			used += n
			continue
		}
		op, n, err := p.Next(buf[used:])
		if err != nil {
			c.publisher.endBurst()
			o.handler.Refused(err, p)
			return used, 0, err
		}
		if op == protocol.OpNone {
			return used, n, nil
		}
		used += n
		c.publisher.endBurst()
		if err := o.handler.HandleOp(op, p); err != nil {
			e, ok := errors.AsType[*protocol.Error](err)
			if !ok || e.Close {
				return used, 0, err
			}
			c.ReplyErr(e)
		}
		c.publisher.flushTraces()
	}
	return used, 0, nil
}
