package core

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// allowLinkResponseLocked lets a leafnode with allow_responses respond to the request that is queued next. The leafnode
// is not told of subscriptions to subjects on which it may not publish, and would not forward the response. So the
// reply subject is announced for as long as the permission is tracked. The caller holds c.outbound.mu. [leafnode.md 8]
func (c *Conn) allowLinkResponseLocked(request, reply []byte, r *access.Responses) {
	if c.replies.OnRemove == nil {
		c.replies.OnRemove = c.withdrawReplyLocked
	}
	c.replies.AllowRequest(request, TrimGatewayPrefix(reply), r)
	c.queueReplyInterestLocked("LS+ ", reply)
}

// ForgetDeniedRequests ends a leafnode's permissions to respond to the requests that it may no longer receive. The
// caller flushes the connection.
func (c *Conn) ForgetDeniedRequests() {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	c.replies.DeleteFunc(func(request, reply string) bool {
		if c.Grant().Permissions.MayPublish([]byte(reply)) {
			return true // its interest stays, because it may be a subscription's too
		}
		if c.MaySend([]byte(request)) {
			return false
		}
		c.withdrawReplyLocked([]byte(reply))
		return true
	})
}

func (c *Conn) withdrawReplyLocked(reply []byte) { c.queueReplyInterestLocked("LS- ", reply) }

// queueReplyInterestLocked queues an interest update for a reply subject. The requester chooses that subject, so it may
// be a wildcard, or one that would make the leafnode report a loop. Gateway replies have their own interest.
func (c *Conn) queueReplyInterestLocked(op string, reply []byte) {
	o := &c.outbound
	isForServers := protocol.ForGateways(reply) || subject.HasPrefix(reply, protocol.LoopPrefix)
	if isForServers || !subject.ValidLiteral(reply) || o.flags&outClosed != 0 {
		return
	}
	b := o.reserveLocked(len(op) + len(reply) + len(crlf))
	before := len(b)
	b = append(append(append(b, op...), reply...), crlf...)
	o.finishMsgLocked(b, before, nil)
}
