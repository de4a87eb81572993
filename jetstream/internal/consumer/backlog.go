package consumer

import (
	"time"

	"github.com/midge-nats/midge/jetstream/internal/clock"
)

// A stream reads stored messages faster than a client reads its socket. A pull request limits only the number of
// messages, and a flow control window applies to one consumer, not to its connection. So large messages could fill the
// connection's queue, and get the client or a link closed as a slow consumer. To prevent that, a consumer leaves its
// messages in the stream while the connection is backlogged. [P-24]

const (
	// backlogCheckBytes is how many bytes a consumer delivers between two checks of the receiver's backlog.
	backlogCheckBytes = 64 << 10
	// backlogRetryDelay is how long a consumer waits before it checks a backlogged receiver again.
	backlogRetryDelay = 10 * time.Millisecond
)

// backlogState paces the deliveries of a consumer. The zero value checks the backlog before the first delivery.
type backlogState struct {
	bytesUntilCheck int
	retryTimer      clock.Timer
}

// deferIfBacklogged reports whether the receiver of the next message is backlogged. If so, that receiver gets nothing
// until retryBacklogged is called. Other pull requests are still served.
func (c *Consumer) deferIfBacklogged() bool {
	var pull *waitingPull
	to := c.push.subject
	if !c.cfg.Push() {
		pull = c.pulls.list[c.pulls.nextToServe(c)]
		to = pull.reply
	}
	// A no_wait request cannot be deferred: it would end with the status that there are no messages.
	if (pull != nil && pull.NoWait) || !c.env.Account.IsSoleSubscriberBacklogged(to) {
		c.backlog.bytesUntilCheck = backlogCheckBytes
		return false
	}
	if pull != nil {
		pull.isBacklogged = true
	} else {
		c.push.isBacklogged = true
	}
	c.env.Clock.Real.SetTimerIfEarlier(&c.backlog.retryTimer, c.env.Clock.Real.Now()+int64(backlogRetryDelay))
	return true
}

// retryBacklogged lets the consumer check its backlogged receivers again.
func (c *Consumer) retryBacklogged() {
	c.backlog.bytesUntilCheck, c.push.isBacklogged = 0, false
	for _, p := range c.pulls.list {
		p.isBacklogged = false
	}
	c.stream.WakeConsumer(c)
}
