package client

import (
	"errors"

	"github.com/midge-nats/midge/protocol"
)

// logParseError logs why the parser refused a client's input. The log is needed because the error is not always sent to
// the client, and the close reason does not include it. [C-14]
func (c *Conn) logParseError(err error, p *protocol.Parser) {
	log := c.server.broker.Log()
	switch {
	case errors.Is(err, protocol.ErrMaxPayload):
		log.Errorf("%s - maximum payload exceeded: %d vs %d", c.conn, p.Size, p.MaxPayload)
	case errors.Is(err, protocol.ErrAuthorization):
		log.Errorf("%s - authentication error", c.conn)
	case errors.Is(err, protocol.ErrHeadersNotNegotiated):
		log.Errorf("%s - message headers not supported", c.conn)
	case errors.Is(err, protocol.ErrClientError):
		log.Errorf("%s - Client Error %.100q", c.conn, p.Arg)
	case errors.Is(err, protocol.ErrBadArguments):
		log.Errorf("%s - %s Parse Error: %.100q", c.conn, p.Verb, p.Arg)
	default:
		log.Errorf("%s - %v", c.conn, err)
	}
}

// logError logs err, prefixed with a description of the connection, and returns err.
func (c *Conn) logError(err error) error {
	c.server.broker.Log().Errorf("%s - %v", c.conn, err)
	return err
}
