package core

// This file is on the hot path of message handling.

import (
	"fmt"

	"github.com/midge-nats/midge/internal/pubsub/access"
)

// AdmitPublish reports whether the connection may publish to subj. If the message is permitted only by allow_responses,
// AdmitPublish uses up one permitted response, so call it exactly once for each message. [P-19]
func (p *Publisher) AdmitPublish(subj []byte) bool {
	rules := p.conn.grant.Load().Permissions
	return rules == nil || rules.MayPublish(subj) || (rules.MayRespond() && p.conn.useResponsePermission(subj))
}

// MayPublishTraces reports whether the connection may publish to the trace destination dest. Unlike AdmitPublish, it
// ignores allow_responses. [T-14]
func (p *Publisher) MayPublishTraces(dest []byte) bool {
	return p.conn.grant.Load().Permissions.MayPublish(dest)
}

// mayReceive reports whether the connection's permissions allow it to receive a message on subj. If queue is not
// empty, the check is for a member of that queue group.
func (c *Conn) mayReceive(subj []byte, queue string) bool {
	g := c.grant.Load()
	return g == nil || g.Permissions == nil || g.Permissions.MayReceive(subj, queue)
}

// allowResponsesRule returns the allow_responses rule for a reply subject that is about to be sent to the connection.
// It returns nil if the connection has no such rule, or may publish to the reply subject anyway.
func (c *Conn) allowResponsesRule(reply []byte) *access.Responses {
	g := c.grant.Load()
	if g == nil || !g.Permissions.MayRespond() || g.Permissions.MayPublish(reply) {
		return nil
	}
	return g.Permissions.Responses()
}

// useResponsePermission reports whether allow_responses permits a response on subj, and if so uses up one permitted
// response. A trace-only message uses up none.
func (c *Conn) useResponsePermission(subj []byte) bool {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	if c.publisher.isCurrentMsgTraceOnly() {
		return c.replies.Permits(subj)
	}
	return c.replies.ConsumePermission(subj)
}

// forgetResponsePermissions ends the permissions that allow_responses has given for the requests received so far.
func (c *Conn) forgetResponsePermissions() {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	if withdraw := c.replies.OnRemove; withdraw != nil {
		c.replies.DeleteFunc(func(_, reply string) bool {
			withdraw([]byte(reply))
			return true
		})
	}
	c.replies = access.ReplyPermissions{}
}

// describeSubscription formats a refused subscription for the log.
func describeSubscription(subj, queue, sid []byte) string {
	if len(queue) > 0 {
		return fmt.Sprintf("Subject %q, Queue: %q, SID %s", subj, queue, sid)
	}
	return fmt.Sprintf("Subject %q, SID %s", subj, sid)
}
