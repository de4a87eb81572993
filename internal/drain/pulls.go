package drain

// This file keeps a client's pulls open when its consumer, its hub or its server changes. Package core counts what the
// client still expects. A pull is always taken back from its consumer before its rest is sent, so a needless or
// repeated report of its loss does no harm. [JC-143] [JC-161]

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// takeBackTimeout is how long a consumer has to give a pull back before it is renewed.
	takeBackTimeout = time.Second
	// maxTakeBackTime limits the wait of a request that is queued behind many others.
	maxTakeBackTime = 4 * time.Second
	// maxEndRequestsPerWrite lets a consumer respond to the first requests while further ones are being sent.
	maxEndRequestsPerWrite = 64
	// handOverDelayPerPull keeps the search for the inboxes of many pulls from taking a whole core.
	handOverDelayPerPull = 3 * time.Microsecond
	// leaveTime is how long before the end of a client's time its pulls are left with their consumers at the latest.
	// The links are closed soon after that end.
	leaveTime = 250 * time.Millisecond
	// Some libraries pull again after a reconnect, which replaces the inherited pull. They get ownPullDelay and two
	// round trips to do so.
	ownPullDelay = 50 * time.Millisecond
	// A pull without an expiry looks for a missing consumer at each consumerInterval, until consumerTimeout.
	consumerInterval = 250 * time.Millisecond
	consumerTimeout  = time.Minute
	// maxRenewedRequests limits the requests into which the rest of a pull is divided. The last has all that remains.
	maxRenewedRequests = 64
)

// RenewPull implements core.PullKeeper.
func (d *Drainer) RenewPull(pull *core.Pull) {
	d.opt.Broker.Go("renew pull", func() { d.renew(pull) })
}

func (d *Drainer) renew(pull *core.Pull) {
	conn, began := pull.Inbox().Conn(), time.Now()
	if pull.State().IsInherited {
		d.pause(ownPullDelay + 2*min(conn.RTT(), maxRTT))
	}
	for d.ctx.Err() == nil {
		d.pause(pollInterval) // the read loop may be publishing a pull
		hasConsumer := d.takeBack(d.ctx, takeBackTimeout, pull)
		// A pull without an expiry waits for its consumer to return. After "no responders", its library would never
		// pull again.
		state := pull.State()
		isEndless := state.IsOpen && !state.Expires
		if isEndless && !hasConsumer && time.Since(began) < consumerTimeout {
			d.pause(consumerInterval)
			continue
		}
		rest, isLostAgain := pull.Release()
		if rest != nil {
			sendRest(conn, rest)
		}
		if !isLostAgain {
			return
		}
	}
}

func (d *Drainer) pause(duration time.Duration) {
	select {
	case <-time.After(duration):
	case <-d.ctx.Done():
	}
}

// takeBack asks a consumer to end held pulls, which have the same account and subject. It returns false if nobody has
// received the request.
func (d *Drainer) takeBack(ctx context.Context, timeout time.Duration, pulls ...*core.Pull) (hasConsumer bool) {
	requests := make([]pullmsg.EndRequest, len(pulls))
	for i, pull := range pulls {
		requests[i] = pullmsg.EndRequest{Inboxes: []string{string(pull.Reply())}, IsStaying: true}
	}
	first := pulls[0]
	return d.endPulls(ctx, first.Inbox().Account(), first.Subject(), deriveReply(first), timeout, requests...)
}

// endPulls sends the requests to a consumer, and waits for the responses, which follow the last deliveries. It returns
// false if nobody has received them.
//
// The timeout restarts with each response of any consumer, because thousands of requests may be queued. The
// consumer's status for a request that was given up too early would end the pull, or have it renewed again and again.
func (d *Drainer) endPulls(
	ctx context.Context, acc *core.Account, subj, reply []byte, timeout time.Duration, requests ...pullmsg.EndRequest,
) (hasConsumer bool) {
	done := make(chan bool, 1)
	var numResponses atomic.Int64
	receiver, err := acc.AddHandler(string(reply), "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		isOfConsumer := !subject.HasPrefix(m.Header(), pullmsg.StatusPrefix+"503")
		if isOfConsumer {
			d.lastResponse.Store(mono.Now())
		}
		if numResponses.Add(1) == int64(len(requests)) {
			done <- isOfConsumer
		}
		return true
	}, core.WithBatchedInterest)
	if err != nil {
		return true
	}
	defer acc.RemoveHandler(receiver)
	p := d.opt.Broker.NewPublisher(core.KindAccount)
	isReceived := false
	for batch := range slices.Chunk(requests, maxEndRequestsPerWrite) {
		for _, request := range batch {
			isReceived = publish(p, acc, subj, reply, request.Encode()) || isReceived
		}
		p.EndBatch()
	}
	if !isReceived {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, maxTakeBackTime)
	defer cancel()
	for left := timeout; left > 0; left = timeout - mono.Since(d.lastResponse.Load()) {
		select {
		case hasConsumer = <-done:
			return hasConsumer
		case <-time.After(left):
		case <-ctx.Done():
			return true
		}
	}
	return true
}

// deriveReply returns a new reply subject that the pull's inbox does not match. It stays close to the client's, so
// that the permissions of links let it pass. For the inbox "_INBOX.a.*", "_INBOX.a.1" becomes "_INBOX.a-RANDOM.1".
func deriveReply(pull *core.Pull) []byte {
	reply := pull.Reply()
	at := countLiteralBytes(pull.Inbox().Subject())
	if at == 0 {
		at = len(reply)
	}
	return slices.Concat(reply[:at], []byte("-"+rand.Text()[:8]), reply[at:])
}

// countLiteralBytes returns the length of the tokens of pattern that precede its first wildcard.
func countLiteralBytes(pattern string) (n int) {
	for token := range subject.Tokens(pattern) {
		if token == "*" || token == ">" {
			break
		}
		n += len(token) + len(".")
	}
	return max(n-len("."), 0)
}

// takeBackAll takes the pulls of one client back.
func (d *Drainer) takeBackAll(ctx context.Context, pulls []*core.Pull) {
	bySubject := make(map[string][]*core.Pull)
	for _, pull := range pulls {
		bySubject[string(pull.Subject())] = append(bySubject[string(pull.Subject())], pull)
	}
	var all sync.WaitGroup
	for _, ofConsumer := range bySubject {
		all.Go(func() { d.takeBack(ctx, linkTimeout, ofConsumer...) })
	}
	all.Wait()
}

// sendRest publishes the rest of a pull in the client's name, or ends the pull if it has expired or is now denied. It
// divides the rest into requests of the client's own size, because the consumer's max_batch may refuse larger ones.
func sendRest(conn *core.Conn, rest *pullmsg.Rest) {
	r := rest.Request
	hasExpired := r.Expires > 0 && r.Expires < time.Millisecond
	if hasExpired || !conn.Grant().Permissions.MayPublish([]byte(rest.Subject)) {
		sendStatus(conn, rest.Reply, pullmsg.EncodeEnd(pullmsg.ExpiredStatus, r.Batch, r.MaxBytes))
		return
	}
	p := conn.NewPublisher()
	defer p.EndBatch()
	for n, left := 1, r.Batch; left > 0; n, left = n+1, left-r.Batch {
		r.Batch = left
		if n < maxRenewedRequests {
			r.Batch = min(left, rest.Window.Msgs)
		}
		if publish(p, conn.Account(), []byte(rest.Subject), rest.Reply, r.Encode()) {
			continue
		}
		if o := conn.ConnectOptions(); o != nil && o.NoResponders {
			sendStatus(conn, rest.Reply, protocol.AppendNoResponders(nil, []byte(rest.Subject)))
		}
		return
	}
}

func sendStatus(conn *core.Conn, reply, header []byte) {
	p := conn.Broker().NewPublisher(core.KindAccount)
	defer p.EndBatch()
	p.PublishInternal(conn.Account(), reply, nil, header, nil)
}

func publish(p *core.Publisher, acc *core.Account, subj, reply, body []byte) (isReceived bool) {
	m := p.PushFrame()
	defer p.PopFrame()
	m.Account = acc
	m.Subject = subj
	m.Reply = reply
	m.SetContent(nil, body)
	return p.Publish(m)
}

// stopDeliveries makes the consumers stop delivering to the client (step 3). It reports whether there were any. An
// inbox with a wildcard is left for step 5, because it may also be waiting for responses.
func (c *client) stopDeliveries(ctx context.Context) bool {
	c.conn.HoldPullsForGood()
	inboxes := c.listConsumerInboxes()
	c.uncounted = c.conn.TakeUncountedPulls()
	if len(inboxes)+len(c.uncounted) == 0 {
		return false
	}
	time.Sleep(pollInterval) // the read loop may be publishing a pull
	c.drainer.takeBackAll(ctx, c.conn.ListPullsHeldForGood())
	c.endUncountedPulls(ctx)
	inboxes = slices.DeleteFunc(inboxes, func(s *core.Subscription) bool { return subject.HasWildcard(s.Subject()) })
	if len(inboxes) == 0 {
		return true
	}
	c.conn.Withdraw(inboxes)
	c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	// A consumer that found the subscription just before it was withdrawn may queue its delivery after the PONG.
	time.Sleep(pollInterval)
	c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	c.removePushInboxes(inboxes)
	return true
}

// endUncountedPulls has the consumers end the pulls that cannot be handed over. Only they know the true counts.
func (c *client) endUncountedPulls(ctx context.Context) {
	var all sync.WaitGroup
	for _, pull := range c.uncounted {
		reply := append([]byte("_INBOX."), rand.Text()...) // the import replaces it before any permission applies
		request := pullmsg.EndRequest{Inboxes: []string{pull.Reply}}
		all.Go(func() { c.drainer.endPulls(ctx, c.conn.Account(), []byte(pull.Subject), reply, linkTimeout, request) })
	}
	all.Wait()
}

// endHeldUncountedPulls ends the uncounted pulls that were never published, if their inboxes are on another server by
// now. It reports whether any are left.
func (c *client) endHeldUncountedPulls() (isWaiting bool) {
	c.uncounted = slices.DeleteFunc(append(c.uncounted, c.conn.TakeUncountedPulls()...), func(pull core.UncountedPull) bool {
		if pull.Held.Msgs == 0 {
			return true
		}
		if !hasRemoteInterest(c.conn.Account(), []byte(pull.Reply)) {
			return false
		}
		sendStatus(c.conn, []byte(pull.Reply), pullmsg.EncodeEnd(pullmsg.ExpiredStatus, pull.Held.Msgs, pull.Held.Bytes))
		return true
	})
	return len(c.uncounted) > 0
}

func isLink(s *core.Subscription) bool { return s.Conn() != nil && s.Conn().Kind().IsLink() }

func hasRemoteInterest(acc *core.Account, subj []byte) bool {
	matches := acc.Sublist().MatchUncounted(subj)
	for _, group := range matches.Queues {
		if slices.ContainsFunc(group.Members, isLink) {
			return true
		}
	}
	return slices.ContainsFunc(matches.Plain, isLink) || acc.HasGatewayInterest(subj)
}

// listConsumerInboxes returns the subscriptions to which a consumer has delivered, or has been asked to deliver.
func (c *client) listConsumerInboxes() []*core.Subscription {
	return slices.DeleteFunc(c.conn.Subscriptions(), func(s *core.Subscription) bool { return !s.HasConsumer() && !s.HasPulls() })
}

// removePushInboxes unsubscribes the inboxes of push consumers. Withdrawing them has stopped only the consumers on
// other servers.
func (c *client) removePushInboxes(inboxes []*core.Subscription) {
	for _, s := range inboxes {
		if !s.HasPulls() {
			c.conn.Unsubscribe(s)
		}
	}
}

// handOverPulls hands over each pull whose inbox has appeared on another server. It reports whether any are left.
func (c *client) handOverPulls() (isWaiting bool) {
	if time.Now().Before(c.nextHandOver) {
		return true
	}
	isWaiting = c.endHeldUncountedPulls()
	p := c.conn.Broker().NewPublisher(core.KindAccount)
	defer p.EndBatch()
	numLeft := 0
	for _, pull := range c.conn.ListPullsHeldForGood() {
		if c.drainer.isOnOtherServer(pull.Inbox()) {
			c.handOver(p, pull.TakeRest())
			c.handedOverAt = time.Now()
		} else {
			numLeft++
		}
	}
	c.nextHandOver = time.Now().Add(time.Duration(numLeft) * handOverDelayPerPull)
	return isWaiting || numLeft > 0
}

// leavePullsWithConsumers has the consumers wait for the inboxes that have not appeared yet, because this server cannot
// wait any longer. Some libraries would never notice that their pulls are gone. A client that is back may have given
// those inboxes up, or may be slow to subscribe.
func (c *client) leavePullsWithConsumers() {
	p := c.conn.Broker().NewPublisher(core.KindAccount)
	defer p.EndBatch()
	for _, pull := range c.conn.ListPullsHeldForGood() {
		if rest := pull.TakeRest(); rest != nil {
			reply, body := pullmsg.EncodeKeepRequest(rest)
			publish(p, c.conn.Account(), pull.Subject(), reply, body)
			c.drainer.numSentRests.Add(1)
		}
	}
}

func (c *client) handOver(p *core.Publisher, rest *pullmsg.Rest) {
	if rest == nil {
		return
	}
	header := pullmsg.EncodeEnd(pullmsg.ExpiredStatus, rest.Request.Batch, rest.Request.MaxBytes)
	p.PublishPullRest(core.IntentUserSubject, c.conn.Account(), header, rest)
	c.drainer.numSentRests.Add(1)
}
