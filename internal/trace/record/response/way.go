package response

// This file records what happens to a traced response on this server.

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/domain"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/mark"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// NoteDenied implements core.ResponseTrace.
func (s *traces) NoteDenied(c *core.Conn, m *core.Msg) {
	g := c.Grant()
	if g.Permissions.MayRespond() {
		s.recordDetail(m, watch.DetailAllowResponses)
	}
	for _, t := range s.byFollower {
		if t == nil {
			continue
		}
		asker := disclosure.Operator()
		if t.follower == mark.ForRequester {
			asker = disclosure.Requester(t.sender, core.TrimGatewayPrefix(m.Subject))
		}
		if !asker.SeesClients() {
			continue
		}
		t.outcome.User, t.outcome.Rule = asker.ShowUser(c.Identify().User), c.Broker().LocateRule(g, string(m.Subject), true)
		if !g.Permissions.MayRespond() || !t.gotRequest {
			continue
		}
		if limits := g.Permissions.Responses(); limits.Expires > 0 && t.outcome.ServiceTime > limits.Expires {
			t.outcome.ExpiredAfter = limits.Expires
		} else {
			t.outcome.UsedUpAfter = max(limits.Max, 0)
		}
	}
}

// NoteExpired implements core.ResponseTrace.
func (s *traces) NoteExpired(m *core.Msg) { s.recordDetail(m, watch.DetailImportExpired) }

// recordDetail narrows down why m is about to be dropped.
func (s *traces) recordDetail(m *core.Msg, detail string) {
	for _, t := range s.byFollower {
		if t.sees(m) {
			t.outcome.Detail = detail
		}
	}
}

// NoteDrop implements core.ResponseTrace. What a client refuses is left to NoteDelivery.
func (s *traces) NoteDrop(m *core.Msg, why drops.Reason, to *core.Conn) {
	for _, t := range s.byFollower {
		if !t.sees(m) || (to != nil && !to.Kind().IsLink()) {
			continue
		}
		// Only the entry server can rule out a link: elsewhere, the rule that stops the response may also hide the
		// requester.
		if to != nil && t.requester != 0 && !t.mayLeadToRequester(to, m) {
			continue
		}
		t.outcome.Drops = distinct.Append(t.outcome.Drops, why.String())
		if to != nil {
			t.recorder.SetLinkRule(to.ID(), to.DescribeSendRule(m.Account, core.TrimGatewayPrefix(m.Subject)), false)
		} else if why == drops.NoInterest {
			t.recorder.SetLinkRule(0, m.Account.DescribeHidingRule(string(m.Subject)), false)
		}
	}
}

// NoteDelivery implements core.ResponseTrace. Only the requester decides the outcome, and the requester learns of no
// other subscriber.
func (s *traces) NoteDelivery(sub *core.Subscription, m *core.Msg, e trace.Egress) {
	for _, t := range s.byFollower {
		if !t.sees(m) {
			continue
		}
		isRequester := t.isRequester(sub)
		if isRequester || t.follower == mark.ForWatch {
			t.recorder.Egress(e)
		}
		if isRequester && e.Error == "" {
			t.outcome.Received = true
		} else if isRequester {
			t.outcome.Drops = distinct.Append(t.outcome.Drops, drops.ReasonFromTrace(e.Error).String())
		}
	}
}

// NoteHandled implements core.ResponseTrace.
func (s *traces) NoteHandled(sub *core.Subscription, m *core.Msg) {
	if t := s.byFollower[mark.ForWatch]; t != nil && !subject.HasPrefix(m.Subject, protocol.ServiceReplyPrefix) && t.isRequester(sub) {
		t.outcome.Received = true
	}
}

// Forward implements core.MsgObserver.
func (s *traces) Forward(x core.Crossing) (failed string) {
	m := x.Msg
	var egresses [mark.FollowerCount]*trace.Egress
	for who, t := range s.byFollower {
		if !t.sees(m) {
			continue
		}
		if t.follower == mark.ForRequester && x.IsImported() {
			t.outcome.Ends = true
		} else {
			egresses[who] = t.markForLink(x)
		}
	}
	failed = x.Send()
	for who, e := range egresses {
		if e != nil {
			s.byFollower[who].recordForward(x.Link(), m, *e, failed)
		}
	}
	return failed
}

// staysHidden reports whether the link c leads to another server of a domain that hides its servers from the follower.
func (t *responseTrace) staysHidden(c *core.Conn) bool {
	return t.mark.View != trace.ViewFull && c.IsInTraceDomain()
}

// markForLink adds the trace to the envelope of the response, and returns the egress. That has a warning if the trace
// ends at the link.
func (t *responseTrace) markForLink(x core.Crossing) *trace.Egress {
	c, k := x.Link(), t.mark
	e := c.NewEgress("")
	k.Trace = mark.Trace{Parent: cmp.Or(mark.AnnounceSpan(t.recorder.Export()), k.Parent)}
	switch {
	case t.follower == mark.ForWatch:
		e.Hop, e.Error = t.recorder.NextHop(), t.reports.CheckLink(c)
		k.Inbox = t.Inbox
		k.Position = e.Hop
		k.Hop = e.Hop
		if c.ID() == t.requester {
			k.Receiver = anyReceiver
		}
	case t.staysHidden(c):
		t.innerHops++
		e.Hop = strings.TrimPrefix(t.Hop+"."+strconv.Itoa(t.innerHops), ".")
		k.View, k.Hop = t.mark.View, e.Hop
		if k.View == trace.ViewOpaque {
			inbox, ok := t.NextInbox(&t.reports.Domains, t.recorder)
			k.Inbox, k.ID = inbox, t.ID
			if !ok {
				e.Error = trace.DeliveredWatchLimit
			}
		}
	default:
		e.Hop = t.recorder.NextHop()
		if t.mark.View != trace.ViewFull {
			k.Parent = "" // it would name a span inside the domain [D-9]
		}
		k.Position = e.Hop
	}
	var marks mark.Set
	marks.Response[t.follower] = &k
	if e.Error != "" {
		return &e
	}
	switch {
	case !c.PeerIsMidge():
		e.Error = trace.DeliveredNoResponseTrace
	case !x.AddMarks(marks.Encode()):
		e.Error = trace.DeliveredWatchLimit
	}
	return &e
}

// recordForward records the egress e from markForLink. failed is "", or the reason why the link c has refused the
// response.
func (t *responseTrace) recordForward(c *core.Conn, m *core.Msg, e trace.Egress, failed string) {
	switch {
	case failed != "":
		e.Error = failed
	case e.Error != "" && c.ID() == t.requester: // the requester is a leafnode outside the watch
		t.outcome.Received = true
	case e.Error != "":
		t.outcome.Ends = t.outcome.Ends || t.mayLeadToRequester(c, m)
	case t.follower == mark.ForWatch || t.staysHidden(c):
		t.Forwarded = append(t.Forwarded, e.Hop)
	}
	t.isForwarded = t.isForwarded || failed == ""
	t.recorder.Egress(e)
	if t.mark.View == trace.ViewOpaque && !c.IsInTraceDomain() {
		t.Exits = append(t.Exits, domain.NewExit(e))
	}
}
