package consumer

import (
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/store"
)

// A message to a gateway reply subject is sent whether or not anyone subscribes, so sending does not show that the
// requester has left. The consumer looks at the interest in the inbox itself, which may arrive after the pull request.
// It still sends to the prefixed subject, because a change of path could reorder the deliveries. [J-40] [G-26]

// gatewayInterestInterval is how often a consumer looks for interest that has not arrived yet. Without looking, it
// could not tell such interest from interest that has come and gone.
const gatewayInterestInterval = 10 * time.Millisecond

// watchGatewayInterest starts to track the inbox of a pull request that is being queued, if it has a gateway reply
// subject.
func (q *pullQueue) watchGatewayInterest(c *Consumer, p *waitingPull, now int64) {
	p.hasGatewayReply = core.IsGatewayReply(p.reply)
	if p.hasGatewayReply && !c.env.Account.HasInterest(core.TrimGatewayPrefix(p.reply)) {
		p.interestDeadline = store.Later(now, core.GatewayReplyLifetime)
		c.env.Clock.Real.SetTimerIfEarlier(&q.expiryTimer, store.Later(now, gatewayInterestInterval))
	}
}

// checkInterest reports whether the inbox has interest, or its interest may still be on the way.
func (p *waitingPull) checkInterest(c *Consumer) bool {
	if c.env.Account.HasInterest(core.TrimGatewayPrefix(p.reply)) {
		p.interestDeadline = 0
		return true
	}
	return c.env.Clock.Real.Now() < p.interestDeadline
}
