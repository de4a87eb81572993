package response

// This file tells the requester from others who get a response, such as a subscriber to ">". [I-41]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
)

// The values of a watch's mark.Response.Receiver that are no result of hashSubject.
const (
	anyReceiver        = 0
	receiverBehindLink = 2 // whoever gets the response over the leafnode connection from which the request came
)

// identifyReceiver returns a watch's mark.Response.Receiver for the request m, which has entered on c.
func identifyReceiver(c *core.Conn, m *core.Msg) uint64 {
	if c.Kind().IsClient() {
		if sub := findSubscription(c, m.Account, m.Reply); sub != nil {
			return hashSubject(sub)
		}
		return anyReceiver
	}
	// The link's own subscription proves nothing, because its permissions may hide that of the requester.
	reply := core.TrimGatewayPrefix(m.Reply)
	subs := m.Account.Sublist().Match(reply).Plain
	isLiteral := func(sub *core.Subscription) bool { return sub.Subject() == string(reply) }
	if i := slices.IndexFunc(subs, isLiteral); i >= 0 && findSubscription(c, m.Account, reply) == nil {
		return hashSubject(subs[i]) // the response is meant for a third party
	}
	return receiverBehindLink
}

// JudgeRequester returns watch.Response.Requester for a response that has found no interest on reply, which may be
// empty. acc is the account of the request.
func (f *Request) JudgeRequester(acc *core.Account, reply string) string {
	c := acc.Broker().Conn(f.requester)
	// The reply subject of an import is not the requester's own, and an MQTT session may receive through a consumer.
	isNATSClient := c != nil && c.Kind().IsClient() && c.MQTT() == nil
	isOwnReply := reply != "" && !strings.HasPrefix(reply, protocol.ServiceReplyPrefix)
	if !isNATSClient || c.Account() != acc || !isOwnReply {
		return ""
	}
	if findSubscription(c, acc, []byte(reply)) != nil {
		return ""
	}
	if g := c.Grant(); g != nil && !g.Permissions.MaySubscribe(reply, "") {
		return watch.RequesterDenied
	}
	return watch.RequesterNotSubscribed
}

// isRequester reports whether the response is meant for sub. A watch goes by the subscription's subject, which stays
// the same when the requester reconnects.
func (t *responseTrace) isRequester(sub *core.Subscription) bool {
	if t.follower == mark.ForRequester {
		return sub.Conn() != nil && t.mark.Receiver == hashIdentity(sub.Conn())
	}
	return t.mark.Receiver == anyReceiver || t.mark.Receiver == hashSubject(sub)
}

// mayLeadToRequester reports whether the requester could get the response m over the link c.
func (t *responseTrace) mayLeadToRequester(c *core.Conn, m *core.Msg) bool {
	switch {
	case t.follower == mark.ForRequester, t.mark.Receiver == anyReceiver, c.ID() == t.requester:
		return true
	case t.mark.Receiver == receiverBehindLink: // the leafnode may have reconnected
		return t.requester == 0 || c.Broker().Conn(t.requester) == nil
	case c.Kind().IsGateway() || core.IsGatewayReply(m.Subject): // such a response needs no subscription
		return t.requester == 0
	}
	isForImport := subject.HasPrefix(m.Subject, protocol.ServiceReplyPrefix)
	leads := func(sub *core.Subscription) bool {
		return sub.Conn() == c && (t.isRequester(sub) || (isForImport && strings.HasPrefix(sub.Subject(), protocol.ServiceReplyPrefix)))
	}
	r := m.Account.Sublist().Match(m.Subject)
	for _, g := range r.Queues {
		if slices.ContainsFunc(g.Members, leads) {
			return true
		}
	}
	return slices.ContainsFunc(r.Plain, leads)
}
