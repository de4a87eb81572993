package drain

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// The waits for a client. Those from step 3 on hold up its work, and add up to about half a second.
const (
	// maxSentAge is how long the server waits for the response to a client's request. It is the usual timeout of
	// libraries.
	maxSentAge = 5 * time.Second
	// maxRequestAge is the same for a request that a client has received. It can still respond after its reconnect.
	maxRequestAge = 3 * time.Second
	// stepTimeout is the longest wait for a quiet moment, a PONG or the responses to the last requests.
	stepTimeout = 200 * time.Millisecond
	// eventTimeout is the longest wait for a system event to be sent.
	eventTimeout = 2 * time.Second
	// flushTimeout is how long the input is still processed while the client has not read all its output.
	flushTimeout = time.Second
	// lateTimeout is how long the input is processed after the output has been read, in addition to a round trip.
	lateTimeout = 250 * time.Millisecond

	// A client is quiet if no message has passed for minQuietTime plus its round-trip time, which counts up to maxRTT.
	minQuietTime = 10 * time.Millisecond
	maxRTT       = 100 * time.Millisecond
	// A client that works periodically is least likely to write just after it has become quiet. So a moment counts as
	// quiet only within quietWindow of that, or once the client has been quiet for idleTime.
	quietWindow = 15 * time.Millisecond
	idleTime    = 120 * time.Millisecond
)

// The waits for a client's reconnect, in step 6.
const (
	// reconnectTimeout is how long a client has to subscribe on another server. Most libraries wait 2 s before they try
	// the same address again, and up to 1 s more with TLS. Without TLS it covers a second attempt, since a load
	// balancer may choose this server.
	reconnectTimeout = 4500 * time.Millisecond
	// resubscribeTimeout is how long a client that is back has to renew its other subscriptions.
	resubscribeTimeout = 250 * time.Millisecond
	// maxSignatures limits client.signatures.
	maxSignatures = 8
)

// Steps 2 and 5 end when these percentages of a client's time have passed. The rest is for its reconnect.
const (
	requestsPercent = 65
	outputPercent   = 75
)

// Late messages are those that arrive after the server has ended its output. The server publishes only this many. A
// reconnect is quick, so the client's messages on its next server could overtake a longer backlog.
const (
	maxLateMsgs  = 1024
	maxLateBytes = 256 << 10
	// A client that exceeds these limits within floodWindow is flooding. All its late messages are discarded.
	floodWindow = 25 * time.Millisecond
)

// inputMode selects the handling of a client's messages, other than pulls. A connection passes the modes in this order.
type inputMode = int32

const (
	publishing inputMode = iota
	late                 // the output has ended
	discarding           // only once the output is sealed, so that nothing confirms what is dropped
)

// client is a connection that is being released. It implements core.Interceptor.
type client struct {
	// Immutable after construction.
	drainer   *Drainer
	conn      *core.Conn
	inboxes   *inboxes
	quietTime time.Duration

	mode atomic.Int32 // an inputMode

	// Owned by the read loop.
	lateTraffic core.Traffic

	// Owned by release.
	signatures   []*core.Subscription // see chooseSignatures
	backAt       time.Time            // when the client was seen on another server; zero before
	handedOverAt time.Time            // when a pull was last handed over
	nextHandOver time.Time            // no pull is handed over before this
	uncounted    []core.UncountedPull // not ended yet
}

func newClient(d *Drainer, conn *core.Conn) *client {
	return &client{drainer: d, conn: conn, inboxes: newInboxes(d, conn), quietTime: minQuietTime + min(conn.RTT(), maxRTT)}
}

// release takes the steps of the package comment within the timeout. The caller closes the connection afterwards.
func (c *client) release(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(c.drainer.ctx, timeout)
	defer cancel()
	if !c.conn.Kind().IsClient() || c.conn.MQTT() != nil {
		// An MQTT client repeats what is unacknowledged, and its session keeps the rest. A leafnode that could move has
		// done so.
		c.vacate(ctx)
		c.await(ctx, stepTimeout, c.isQuietMoment)
		return
	}
	output, endOutput := context.WithTimeout(ctx, timeout/100*outputPercent)
	defer endOutput()
	requests, endRequests := context.WithTimeout(ctx, timeout/100*requestsPercent)
	defer endRequests()
	defer c.inboxes.close()

	groups := c.leaveQueueGroups(requests)
	c.conn.Intercept(c)
	c.awaitOpenRequests(requests)
	c.vacate(output)
	isSettled := c.await(requests, stepTimeout, c.isSettled)
	c.chooseSignatures()
	if c.stopDeliveries(output) {
		c.awaitPong(output)
		isSettled = c.await(output, stepTimeout, c.isSettled)
	}
	isFlooding := c.divertResponses(output, isSettled)
	c.endOutput(output, isFlooding)
	c.drainer.recordDeparture(groups)
	c.finish(ctx)
	c.leavePullsWithConsumers()
}

// vacate frees the client's place in an account with a connection limit, so that another server accepts the client.
// [C-28]
func (c *client) vacate(ctx context.Context) {
	acc := c.conn.Account()
	if !c.conn.Kind().IsClient() || acc.Limits().Connections < 0 {
		return
	}
	c.conn.ExcludeFromAccountCount()
	sent := c.drainer.opt.FlushEvents()
	c.await(ctx, eventTimeout, func() bool { return wake.IsClosed(sent) })
	// The other servers apply the new count as they read it.
	c.drainer.awaitRoundTrip(ctx, c.drainer.opt.Broker.Account(core.GlobalAccount))
}

// await is like the function await, but also ends if the client closes the connection.
func (c *client) await(ctx context.Context, timeout time.Duration, isDone func() bool) bool {
	return await(ctx, timeout, func() bool { return isClosed(c.conn) || isDone() })
}

func isClosed(c *core.Conn) bool {
	_, closed := c.Closed()
	return closed
}

// awaitOpenRequests waits for the responses to the requests that are open now. A busy client always has newer ones,
// whose responses are kept for it.
func (c *client) awaitOpenRequests(ctx context.Context) {
	began := time.Now()
	c.await(ctx, maxSentAge, func() bool {
		waited := time.Since(began).Truncate(time.Millisecond)
		return !hasOpenRequest(c.conn, func(r core.OpenRequest) bool { return r.Age >= waited }) || !c.drainer.HasPeer()
	})
}

func hasOpenRequest(c *core.Conn, counts func(core.OpenRequest) bool) bool {
	for r := range c.OpenRequests() {
		maxAge := maxSentAge
		if r.IsReceived {
			maxAge = maxRequestAge
		}
		if r.Age < maxAge && counts(r) {
			return true
		}
	}
	return false
}

func isSent(r core.OpenRequest) bool { return !r.IsReceived }

// timeSinceActivity returns how long no message has passed in either direction.
func (c *client) timeSinceActivity() time.Duration {
	stats := c.conn.Stats()
	if stats.Pending > 0 {
		return 0
	}
	return time.Since(stats.LastActivity)
}

func (c *client) isQuiet() bool { return c.timeSinceActivity() >= c.quietTime }

func (c *client) isQuietMoment() bool {
	d := c.timeSinceActivity() - c.quietTime
	return (d >= 0 && d < quietWindow) || d >= idleTime
}

// isSettled reports whether this is a good moment to close.
func (c *client) isSettled() bool {
	return c.isQuietMoment() && !hasOpenRequest(c.conn, func(core.OpenRequest) bool { return true })
}

// awaitPong waits until the client has read what it was sent.
func (c *client) awaitPong(ctx context.Context) {
	select {
	case <-c.conn.Probe():
	case <-time.After(stepTimeout):
	case <-ctx.Done():
	}
}

// divertResponses sends the client's responses to the other servers from now on (step 4). A client that waits for each
// response then becomes quiet. The result reports whether the client is flooding instead.
func (c *client) divertResponses(ctx context.Context, isSettled bool) (isFlooding bool) {
	c.inboxes.divert()
	before, began := c.conn.Stats().In, time.Now()
	if isSettled || c.await(ctx, 2*c.quietTime, c.isQuiet) {
		return false
	}
	in, windows := c.conn.Stats().In, max(int64(time.Since(began)/floodWindow), 1)
	return (in.Msgs-before.Msgs)/windows > maxLateMsgs || (in.Bytes-before.Bytes)/windows > maxLateBytes
}

// endOutput withdraws the client's remaining subscriptions, and closes the writing half (step 5).
func (c *client) endOutput(ctx context.Context, isFlooding bool) {
	c.conn.WithdrawSubscriptions()
	// The client misses new messages until it reconnects, so this wait must be short. It includes gateways and
	// leafnodes only if a consumer's deliveries may be on them.
	if inboxes := c.listConsumerInboxes(); len(inboxes) > 0 {
		c.drainer.awaitRoundTrip(ctx, c.conn.Account())
		c.removePushInboxes(inboxes)
	} else {
		c.drainer.awaitRoundTrip(ctx, nil)
	}
	c.await(ctx, c.quietTime, func() bool {
		return !hasOpenRequest(c.conn, func(r core.OpenRequest) bool { return r.IsReceived && r.Age < stepTimeout })
	})
	// A library may discard the data that it reads together with the closing message. nats.go does so with TLS 1.2.
	if c.conn.HasClosingMessage() {
		c.awaitPong(ctx)
	}
	c.conn.SealOutput()
	c.mode.Store(late)
	if isFlooding {
		// The links have a backlog of its messages, which must arrive before it can send more through another server.
		c.mode.Store(discarding)
		c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	}
	c.conn.EndOutput()
}

// finish waits for the client's last messages, and hands its pulls and responses to its next server (step 6).
func (c *client) finish(ctx context.Context) {
	began := time.Now()
	flushedAt := began
	await(ctx, ReleaseTimeout, func() bool {
		if time.Since(began) < flushTimeout && c.conn.Stats().Pending > 0 {
			flushedAt = time.Now()
		}
		isTooLate := time.Since(flushedAt) > lateTimeout+c.quietTime
		if isTooLate {
			c.mode.Store(discarding)
		}
		isInputOver := isTooLate || isClosed(c.conn)
		isHandedOver := c.followClient(time.Since(began))
		if end, _ := ctx.Deadline(); time.Until(end) < leaveTime {
			c.leavePullsWithConsumers()
		}
		return isHandedOver && isInputOver
	})
	// Until the other servers have learned of the new subscriptions, they have sent their responses here alone.
	if c.inboxes.canKeep() {
		c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	}
}

// chooseSignatures selects subjects to which only this client subscribes. When one appears on another server, the
// client has reconnected.
//
// The inboxes of pulls and responses do not always show the reconnect. An ordered consumer takes a new one, and a
// client that has had its response gives its inbox up. The server would wait for those in vain.
func (c *client) chooseSignatures() {
	for _, s := range c.conn.Subscriptions() {
		// Libraries have one subscription of this form for the responses to all requests.
		isCandidate := len(c.signatures) < maxSignatures && s.Queue() == "" && strings.HasSuffix(s.Subject(), ".*")
		if isCandidate && !c.drainer.hasOtherSubscriber(s) {
			c.signatures = append(c.signatures, s)
		}
	}
}

// followClient acts on the inboxes that have appeared on another server, and reports whether nothing more is worth
// waiting for.
func (c *client) followClient(sinceClose time.Duration) (isDone bool) {
	d := c.drainer
	awaitsPullInbox := c.handOverPulls()
	hasInboxBack, awaitsInbox := c.inboxes.update()
	if c.backAt.IsZero() && (hasInboxBack || slices.ContainsFunc(c.signatures, d.isOnOtherServer) || !d.HasPeer()) {
		c.backAt = time.Now()
	}
	canKeep := c.inboxes.canKeep()
	// An open request counts even after the reconnect. If it went through an import or a gateway, its response still
	// comes here.
	if canKeep && hasOpenRequest(c.conn, isSent) {
		return false
	}
	isWaiting := awaitsPullInbox || (awaitsInbox && canKeep)
	isSubscribing := time.Since(c.handedOverAt) <= resubscribeTimeout // thousands of inboxes take a while
	hasResubscribed := !c.backAt.IsZero() && time.Since(c.backAt) > resubscribeTimeout && !isSubscribing
	return !isWaiting || hasResubscribed || sinceClose > reconnectTimeout
}

// InterceptMsg implements core.Interceptor.
func (c *client) InterceptMsg(p *core.Publisher, m *core.Msg) (handled bool) {
	if c.mode.Load() == late {
		if c.lateTraffic.Msgs >= maxLateMsgs || c.lateTraffic.Bytes >= maxLateBytes {
			c.mode.Store(discarding)
		}
		c.lateTraffic.Msgs++
		c.lateTraffic.Bytes += int64(m.Size())
	}
	if c.mode.Load() == discarding {
		p.RecordDrop(m, drops.ClientClosed, nil)
		return true
	}
	if len(m.Reply) > 0 {
		c.inboxes.noteRequest(m.Reply)
	}
	return false
}

// InterceptResponse implements core.Interceptor.
func (c *client) InterceptResponse(p *core.Publisher, sub *core.Subscription, m *core.Msg) {
	c.inboxes.keep(p, sub, m)
}
