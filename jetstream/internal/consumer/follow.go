package consumer

// This file shows a consumer to a stream that follows a message, and finds out what has become of its copies. [D-40]

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Describe returns the consumer as the first event of a followed message lists it.
func (c *Consumer) Describe() trace.LifeConsumer {
	d := trace.LifeConsumer{Name: c.name, IsPush: c.cfg.Push(), IsHeldBack: c.Paused() || c.isAtMaxAckPending()}
	if c.feedsCopy() {
		d.IsCopy = true
		d.To = cmp.Or(c.cfg.Metadata["_nats.mirror.stream"], c.cfg.Metadata["_nats.src.stream"])
	}
	return d
}

// ExpectsAcks reports whether a delivery waits for an acknowledgement.
func (c *Consumer) ExpectsAcks() bool { return c.cfg.AckPolicy != api.AckNone }

// IsOrdered reports whether c is configured as an ordered consumer, whose client asks again for what it misses.
func (c *Consumer) IsOrdered() bool {
	return !c.ExpectsAcks() && c.cfg.Durable == "" && (c.cfg.MemoryStorage || c.cfg.FlowControl)
}

// IsAwaiting reports whether the consumer has yet to deliver the message, or waits for its acknowledgement.
func (c *Consumer) IsAwaiting(seq uint64, subj []byte) bool {
	_, isPending := c.state.State().GetPending(seq)
	return isPending || (seq >= c.nextSeq && c.MatchesSubject(subj))
}

// feedsCopy reports whether the consumer's client is a mirror or source, which answers only flow control requests.
func (c *Consumer) feedsCopy() bool {
	return c.cfg.FlowControl && (IsForMirrorOrSource(c.cfg) || c.push.flowResponsesAreAcks())
}

// FeedsCopyElsewhere reports whether the consumer's client is a mirror or source that is not known to be in the
// stream's account and domain.
func (c *Consumer) FeedsCopyElsewhere() bool {
	get := func(key string) string {
		return cmp.Or(c.cfg.Metadata["_nats.mirror."+key], c.cfg.Metadata["_nats.src."+key])
	}
	return c.feedsCopy() && (get("acc") != c.env.Account.Name() || get("domain") != c.env.Domain)
}

// maxUnconfirmedCopies limits pushState.unconfirmedCopies.
const maxUnconfirmedCopies = 2048

// confirmCopyIfFollowed finds out what a mirror or source does with the message that was just delivered. It asks with a
// flow control request, to which any server responds only once it is done with the earlier messages. So the copy needs
// no mark.
func (p *pushState) confirmCopyIfFollowed(seq uint64) {
	if p.c.feedsCopy() && p.c.stream.IsFollowing(seq) {
		p.unconfirmedCopies = recent.Append(p.unconfirmedCopies, seq, maxUnconfirmedCopies)
		p.askForCopies()
	}
}

func (p *pushState) askForCopies() {
	if len(p.unconfirmedCopies) > 0 && p.flowReplySubject == "" && !p.flowResponsesAreAcks() { // those are asked for anyway
		p.sendFlowRequest()
	}
}

// reportCopies takes the header of a flow control response, which shows that the mirror or source is past lastSeq.
func (p *pushState) reportCopies(header []byte, lastSeq uint64) {
	if len(p.unconfirmedCopies) == 0 {
		return
	}
	report := event.ParseCopyReport(string(protocol.HeaderValue(header, event.CopyReportHeader)))
	p.unconfirmedCopies = slices.DeleteFunc(p.unconfirmedCopies, func(seq uint64) bool {
		if seq <= lastSeq {
			e := report.EventOf(seq)
			e.IsLast = protocol.HeaderValue(header, event.LastCopyHeader) != nil
			p.c.stream.Observe(p.c, e)
		}
		return seq <= lastSeq
	})
	p.askForCopies()
}
