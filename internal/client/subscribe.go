package client

import (
	"errors"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// subscribe processes SUB.
func (c *Conn) subscribe(p *protocol.Parser) error {
	if most := c.server.Settings().MaxSubTokens; most > 0 && subject.TokenCount(p.Subject) > most {
		return protocol.TooManyTokens(p.Subject)
	}
	if err := c.conn.Subscribe(p.Subject, p.Queue, p.SID); err != nil {
		if errors.Is(err, protocol.ErrMaxSubscriptions) {
			return c.logError(err)
		}
		return err
	}
	c.replyOK()
	return nil
}

// unsubscribe processes UNSUB. If the max_msgs argument is missing or malformed, the subscription is removed at once.
// [P-14]
func (c *Conn) unsubscribe(p *protocol.Parser) error {
	limit := uint64(0)
	if p.HasMax && p.Max > 0 {
		limit = uint64(p.Max)
	}
	c.conn.UnsubscribeSID(p.SID, limit)
	c.replyOK()
	return nil
}
