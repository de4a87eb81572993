package core

// This file is on the hot path of message handling.

import (
	"errors"

	"github.com/midge-nats/midge/protocol"
)

// OpHandler handles the operations that a NATS peer sends.
type OpHandler interface {
	// HandleOp processes one operation on the connection's read loop. The data that the parser's fields point to is
	// valid only until HandleOp returns. A returned *protocol.Error is sent to the peer, and closes the connection if
	// its Close field is set. Any other error closes the connection.
	HandleOp(op protocol.Op, p *protocol.Parser) error
	// HandleParseError is called when the parser rejects input with a fatal error, before the error is sent to the
	// peer.
	HandleParseError(err error, p *protocol.Parser)
}

// OpDispatcher parses and dispatches the operations of the NATS protocol. It is the part of a [Peer] that clients,
// routes, gateways and leafnodes share. Only the read loop may use it.
type OpDispatcher struct {
	Parser  protocol.Parser
	conn    *Conn
	handler OpHandler
}

// NewOpDispatcher returns an OpDispatcher that parses the input of c in dialect d and passes each operation to h.
func NewOpDispatcher(c *Conn, d protocol.Dialect, h OpHandler) OpDispatcher {
	return OpDispatcher{Parser: protocol.Parser{Dialect: d}, conn: c, handler: h}
}

// Process handles every complete operation in buf. It returns the number of bytes consumed and, if buf ends in an
// incomplete operation, how many more bytes that operation needs. It stops after a fatal error; see Conn.Fail.
func (o *OpDispatcher) Process(buf []byte) (used, need int, err error) {
	c, p := o.conn, &o.Parser
	p.MaxPayload, p.MaxControlLine = c.maxPayload.Load(), int(c.maxControlLine.Load())
	defer c.endInterestBatch()
	for used < len(buf) && !c.hasFailed.Load() {
		if n := c.publisher.extendBurst(p, buf[used:]); n > 0 {
			used += n
			continue
		}
		op, n, err := p.Next(buf[used:])
		if err != nil {
			c.publisher.endBurst()
			o.handler.HandleParseError(err, p)
			return used, 0, err
		}
		if op == protocol.OpNone {
			return used, n, nil
		}
		if t := c.broker.protocolLog.Load(); t != nil && p.Dialect != protocol.Client {
			c.logLinkOperation(t, op, p, buf[used:used+n])
		}
		used += n
		c.publisher.endBurst()
		if changesInterest(op) {
			c.beginInterestBatch()
		} else {
			c.endInterestBatch()
		}
		if err := o.handler.HandleOp(op, p); err != nil {
			e, ok := errors.AsType[*protocol.Error](err)
			if !ok || e.Close {
				return used, 0, err
			}
			c.ReplyErr(e)
		}
		c.publisher.flushIfManyTraces()
	}
	if cap(buf) > largeOpBytes {
		p.ForgetInput() // so that the read loop can give the buffer up
	}
	return used, 0, nil
}
