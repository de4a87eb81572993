package notice

// This file tells the history about the subscribers that have gone. [I-56]

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// unsubscribeLimit is how many of an account's unsubscribes are remembered, so that a flood of them stays cheap.
var unsubscribeLimit = rate.Limit{Interval: time.Second / 20, Burst: 256}

// sessionHolder is the Peer of an MQTT client.
type sessionHolder interface {
	// SessionLifetime returns how long the client's session outlasts the connection. It is called once the read loop
	// has ended.
	SessionLifetime() time.Duration
}

// noteSubscriber remembers the subscriptions of a client or link that has closed.
func noteSubscriber(c *core.Conn) {
	if c.Kind().IsGateway() {
		return
	}
	s := drops.Subscriber{Party: *c.DescribeForDrop(), Time: time.Now().UTC(), Why: classifySubscriberClosing(c)}
	s.Account = ""
	patterns := make(map[*core.Account][]string) // a route carries many accounts
	for _, sub := range c.Subscriptions() {
		if !sub.IsClosed() && drops.IsMeant(sub.Subject(), s.Why) {
			patterns[sub.Account()] = append(patterns[sub.Account()], sub.Subject())
		}
	}
	if holder, ok := c.Peer().(sessionHolder); ok && len(patterns) > 0 && holder.SessionLifetime() > 0 {
		s.SessionEnd = s.Time.Add(holder.SessionLifetime())
	}
	for acc, list := range patterns {
		// The history of a removed account may end before its clients have closed.
		isRemoved := s.Why == drops.ClosedUnauthorized || s.Why == drops.ClosedAccountExpired
		if h := c.Broker().History(); !isRemoved || h.EndOf(acc.Name()).Before(c.StartTime()) {
			h.KeepSubscriber(acc.Name(), s, list)
		}
	}
}

func classifySubscriberClosing(c *core.Conn) drops.Closing {
	reason, _ := c.Closed()
	switch reason {
	case protocol.DuplicateRoute, protocol.DuplicateRemoteLeafnodeConnection, protocol.DuplicateClientID:
		return drops.ClosedReplaced
	}
	if c.Grant() == nil { // a route, or a client that has not logged in
		return cmp.Or(closings[reason], drops.ClosedOther)
	}
	return classifyClosing(c)
}

// NoteUnsubscribe implements core.Witness.
func (Witness) NoteUnsubscribe(sub *core.Subscription) {
	if !drops.IsMeant(sub.Subject(), drops.Unsubscribed) {
		return
	}
	acc, now := sub.Account(), mono.Now()
	budget := &stateOf(acc).unsubscribeBudget
	if !budget.HasRoom(now, unsubscribeLimit) {
		return
	}
	budget.Add(now, unsubscribeLimit.Interval)
	s := drops.Subscriber{Party: *sub.Conn().DescribeForDrop(), Time: time.Now().UTC(), Why: drops.Unsubscribed}
	acc.Broker().History().KeepSubscriber(acc.Name(), s, []string{sub.Subject()})
}
