package consumer

// This file tells a stream what its consumers do with the messages that it follows. [D-40]

import (
	"cmp"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// MessageFollower is the part of a stream that follows traced messages.
type MessageFollower interface {
	// IsFollowing reports whether the message at seq is followed.
	IsFollowing(seq uint64) bool
	// ReportEvent reports what c has done with the message at l.Seq, which need not be followed. The event is
	// about the last delivery unless l.Deliveries is set.
	ReportEvent(c *Consumer, l trace.Life)
	// ReportCopies reports that the mirror or source of c has stored what c has delivered up to lastSeq.
	ReportCopies(c *Consumer, lastSeq uint64)
}

// reportEvent passes an event of a message to the stream, if that follows any message.
func (c *Consumer) reportEvent(l trace.Life) {
	if f := c.env.Follower; f != nil {
		f.ReportEvent(c, l)
	}
}

// findAnsweredDelivery returns which delivery of the message at seq the answer t is about. A late answer is about an
// earlier one than the last, which another client may have.
func (c *Consumer) findAnsweredDelivery(t AckTokens, seq uint64) uint64 {
	last := c.countDeliveries(seq)
	if seq != t.StreamSeq || t.Deliveries == 0 {
		return last
	}
	return min(t.Deliveries, last)
}

// Describe returns the consumer as the first event of a followed message lists it.
func (c *Consumer) Describe() trace.LifeConsumer {
	d := trace.LifeConsumer{Name: c.name, IsPush: c.cfg.Push(), IsHeldBack: c.Paused() || c.isAtMaxAckPending()}
	if c.cfg.FlowControl && (IsForMirrorOrSource(c.cfg) || c.push.flowResponsesAreAcks()) {
		d.IsCopy = true
		d.To = cmp.Or(c.cfg.Metadata["_nats.mirror.stream"], c.cfg.Metadata["_nats.src.stream"])
	}
	return d
}

// DescribeClient returns who got the last delivery of the message at seq, as far as that is known.
func (c *Consumer) DescribeClient(seq uint64) trace.LifeClientInfo {
	return describeClient(c.ClientOf(seq))
}

// DescribeClientOfDelivery is like DescribeClient for any delivery, also one that has ended.
func (c *Consumer) DescribeClientOfDelivery(seq, delivery uint64) trace.LifeClientInfo {
	var client *core.ClientIdentity
	list, first := c.attempts.bySeq[seq], c.attempts.findFirstTry(seq)
	switch a := list.find(delivery); {
	case a != nil:
		client = a.client
	case list != nil || delivery > 1:
		return trace.LifeClientInfo{}
	case first != nil:
		client = first.client
	default:
		client = c.holders.find(seq).holder
	}
	return describeClient(c.showClient(client, true))
}

func describeClient(id *api.ClientIdentity) trace.LifeClientInfo {
	if id == nil {
		return trace.LifeClientInfo{}
	}
	return trace.LifeClientInfo{Name: id.Name, User: id.User, Server: id.Server}
}

// ExpectsAcks reports whether a delivery waits for an acknowledgement.
func (c *Consumer) ExpectsAcks() bool { return c.cfg.AckPolicy != api.AckNone }

// IsAwaiting reports whether the consumer has yet to deliver the message, or waits for its acknowledgement.
func (c *Consumer) IsAwaiting(seq uint64, subj []byte) bool {
	_, isPending := c.state.State().GetPending(seq)
	return isPending || (seq >= c.nextSeq && c.MatchesSubject(subj))
}

// confirmCopyIfFollowed finds out when a mirror or source has stored the message that was just delivered. It asks with
// a flow control request, to which any server responds only once the earlier messages are stored. So the copy needs no
// mark.
func (p *pushState) confirmCopyIfFollowed(seq uint64) {
	f := p.c.env.Follower
	if f == nil || !IsForMirrorOrSource(p.c.cfg) || p.flowResponsesAreAcks() || !f.IsFollowing(seq) {
		return
	}
	p.lastFollowedSeq = seq
	if p.flowReplySubject == "" {
		p.sendFlowRequest()
	}
}

// reportConfirmedCopies is called after a flow control response.
func (p *pushState) reportConfirmedCopies() {
	f := p.c.env.Follower
	if f == nil || p.lastFollowedSeq == 0 {
		return
	}
	f.ReportCopies(p.c, p.flowRequestStreamSeq)
	if p.lastFollowedSeq <= p.flowRequestStreamSeq {
		p.lastFollowedSeq = 0
	} else if p.flowReplySubject == "" {
		p.sendFlowRequest()
	}
}
