package core

// This file tells the requester from others who get a response, such as a subscriber to ">". [I-41]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/watch"
)

// The values of a watch's responseMark.receiver that are no result of Subscription.hashSubject.
const (
	anyReceiver        = 0
	receiverBehindLink = 2 // whoever gets the response over the leafnode connection from which the request came
)

// identifyReceiver returns a watch's responseMark.receiver for the request m, which has entered on c.
func (c *Conn) identifyReceiver(m *Msg) uint64 {
	if c.Kind().IsClient() {
		if sub := c.findSubscription(m.Account, m.Reply); sub != nil {
			return sub.hashSubject()
		}
		return anyReceiver
	}
	// The link's own subscription proves nothing, because its permissions may hide that of the requester.
	reply := TrimGatewayPrefix(m.Reply)
	subs := m.Account.subs.Match(reply).Plain
	isLiteral := func(sub *Subscription) bool { return sub.subject == string(reply) }
	if i := slices.IndexFunc(subs, isLiteral); i >= 0 && c.findSubscription(m.Account, reply) == nil {
		return subs[i].hashSubject() // the response is meant for a third party
	}
	return receiverBehindLink
}

// judgeRequester returns watch.Response.Requester for a response that has found no interest on reply, which may be empty.
func (q *openRequest) judgeRequester(reply string) string {
	c := q.account.broker.Conn(q.request.requester)
	// The reply subject of an import is not the requester's own, and an MQTT session may receive through a consumer.
	if c == nil || !c.Kind().IsClient() || c.mqtt != nil || c.Account() != q.account || reply == "" || strings.HasPrefix(reply, replyPrefix) ||
		c.findSubscription(q.account, []byte(reply)) != nil {
		return ""
	}
	if g := c.grant.Load(); g != nil && !g.Permissions.MaySubscribe(reply, "") {
		return watch.RequesterDenied
	}
	return watch.RequesterNotSubscribed
}

// isRequester reports whether the response is meant for sub. A watch goes by the subscription's subject, which stays the
// same when the requester reconnects.
func (t *responseTrace) isRequester(sub *Subscription) bool {
	if t.follower == followerRequester {
		return sub.conn != nil && t.mark.receiver == sub.conn.hashIdentity()
	}
	return t.mark.receiver == anyReceiver || t.mark.receiver == sub.hashSubject()
}

// mayLeadToRequester reports whether the requester could get the response m over the link c.
func (t *responseTrace) mayLeadToRequester(c *Conn, m *Msg) bool {
	switch {
	case t.follower == followerRequester, t.mark.receiver == anyReceiver, c.id == t.requester:
		return true
	case t.mark.receiver == receiverBehindLink: // the leafnode may have reconnected
		return t.requester == 0 || c.broker.Conn(t.requester) == nil
	case c.Kind().IsGateway() || IsGatewayReply(m.Subject): // such a response needs no subscription
		return t.requester == 0
	}
	isForImport := subject.HasPrefix(m.Subject, replyPrefix)
	leads := func(sub *Subscription) bool {
		return sub.conn == c && (t.isRequester(sub) || (isForImport && strings.HasPrefix(sub.subject, replyPrefix)))
	}
	r := m.Account.subs.Match(m.Subject)
	for _, g := range r.Queues {
		if slices.ContainsFunc(g.Members, leads) {
			return true
		}
	}
	return slices.ContainsFunc(r.Plain, leads)
}
