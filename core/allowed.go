package core

// Hot path.

import (
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// MayPublish reports whether the connection may publish to a subject. It uses up
// permissions to respond, so call it once for each message. [P-19]
func (p *Publisher) MayPublish(subj []byte) bool {
	rules := p.conn.grant.Load().Permissions
	return rules == nil || p.allowed.MayPublish(rules, subj) || rules.MayRespond() && p.conn.useReply(subj)
}

// MayPublishTraces reports whether the publisher may publish to a trace destination.
// Permissions to respond do not allow that. [T-14]
func (p *Publisher) MayPublishTraces(dest []byte) bool {
	rules := p.conn.grant.Load().Permissions
	return rules == nil || p.allowed.MayPublish(rules, dest)
}

// mayReceive reports whether the connection's rules let a message of this subject
// be delivered to it, as a member of a queue group if one is named.
func (c *Conn) mayReceive(subj []byte, queue string) bool {
	g := c.grant.Load()
	return g == nil || g.Permissions == nil || g.Permissions.MayReceive(subj, queue)
}

// replyRule returns the allow_responses rule for a reply subject that the client is
// about to be sent; nil if it may publish there anyway, or may not respond at all.
func (c *Conn) replyRule(reply []byte) *access.Responses {
	g := c.grant.Load()
	if g == nil || !g.Permissions.MayRespond() || g.Permissions.MayPublish(reply) {
		return nil
	}
	return g.Permissions.Responses()
}

// useReply uses up one permission to respond to a subject, if there is one.
func (c *Conn) useReply(subj []byte) bool {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	return c.replies.Use(subj)
}

// describeSubscription describes a refused subscription in the words of the log.
func describeSubscription(subj, queue, sid []byte) string {
	if len(queue) > 0 {
		return fmt.Sprintf("Subject %q, Queue: %q, SID %s", subj, queue, sid)
	}
	return fmt.Sprintf("Subject %q, SID %s", subj, sid)
}
