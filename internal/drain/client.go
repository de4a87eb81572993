package drain

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/core"
)

// The waits for a client. Those from step 3 on hold up its work, and add up to about half a second.
const (
	// maxRequestAge is how long after a request its response is waited for. A later one finds the client on another server.
	maxRequestAge = 3 * time.Second
	// lastStepsTime is the time before the deadline at which steps 1 and 2 end.
	lastStepsTime = 1500 * time.Millisecond
	// stepTimeout is the longest wait for a quiet moment, a PONG or the responses to the last requests.
	stepTimeout = 200 * time.Millisecond
	// flushTimeout is how long the input is still processed while the client has not read all its output.
	flushTimeout = time.Second
	// lateTimeout is how long it is processed from then on, in addition to a round trip.
	lateTimeout = 250 * time.Millisecond

	// A client is quiet if no message has passed for minQuietTime plus its round-trip time, which counts up to maxRTT.
	minQuietTime = 10 * time.Millisecond
	maxRTT       = 100 * time.Millisecond
	// A client that works periodically is least likely to write just after it has become quiet. So a moment counts as quiet only
	// within quietWindow of that, or once the client has been quiet for idleTime.
	quietWindow = 15 * time.Millisecond
	idleTime    = 120 * time.Millisecond
)

// A reconnect takes only a few round trips. If more than this is still on its way to the server when the client sees the close, the
// client's next messages could overtake it on the other server. The rest is therefore discarded.
const (
	maxLateMsgs  = 1024
	maxLateBytes = 256 << 10
	// floodWindow is the time in which a client must not send as much, or none of its late messages is published.
	floodWindow = 25 * time.Millisecond
)

// inputMode says what happens to a client's messages, other than pulls. A connection passes the modes in this order.
type inputMode = int32

const (
	publishing inputMode = iota
	relaying             // requests get another reply subject
	late                 // likewise, and the output has ended
	discarding
)

// client is a connection that is being released. It implements core.Interceptor.
type client struct {
	// Immutable after construction.
	drainer   *Drainer
	conn      *core.Conn
	relay     *relay
	quietTime time.Duration

	mode atomic.Int32 // an inputMode

	// Owned by the read loop.
	lateTraffic core.Traffic

	// Owned by release.
	pullsEndedAt time.Time
}

func newClient(d *Drainer, conn *core.Conn) *client {
	return &client{drainer: d, conn: conn, relay: newRelay(d, conn), quietTime: minQuietTime + min(conn.RTT(), maxRTT)}
}

// release takes the steps of the package comment within the timeout. The caller closes the connection afterwards.
func (c *client) release(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(c.drainer.ctx, timeout)
	defer cancel()
	if !c.conn.Kind().IsClient() || c.conn.MQTT() != nil {
		// An MQTT client repeats what is unacknowledged, and its session keeps the rest. A leafnode that could move has done so.
		c.await(ctx, stepTimeout, c.isQuietMoment)
		return
	}
	patience, endPatience := context.WithTimeout(ctx, max(timeout-lastStepsTime, timeout/2))
	defer endPatience()
	defer c.relay.close()

	groups := c.leaveQueueGroups(patience)
	c.awaitOpenRequests(patience)
	isSettled := c.await(patience, stepTimeout, c.isSettled)
	c.conn.Intercept(c)
	if c.stopDeliveries(ctx) {
		c.awaitPong(ctx)
		isSettled = c.await(ctx, stepTimeout, c.isSettled)
	}
	c.startRelaying(ctx, isSettled)
	c.endOutput(ctx)
	c.drainer.recordDeparture(groups)
	c.finish(ctx)
}

// await is like the function await, but also ends if the client closes the connection.
func (c *client) await(ctx context.Context, timeout time.Duration, isDone func() bool) bool {
	return await(ctx, timeout, func() bool { return c.isClosed() || isDone() })
}

func (c *client) isClosed() bool {
	_, isClosed := c.conn.Closed()
	return isClosed
}

// awaitOpenRequests waits for the responses to the requests that are open now. A busy client always has newer ones.
func (c *client) awaitOpenRequests(ctx context.Context) {
	began := time.Now()
	c.await(ctx, maxRequestAge, func() bool {
		waited := time.Since(began).Truncate(time.Millisecond)
		return !hasOpenRequest(c.conn, func(r core.OpenRequest) bool { return r.Age >= waited }) || !c.drainer.HasPeer()
	})
}

func hasOpenRequest(c *core.Conn, counts func(core.OpenRequest) bool) bool {
	for r := range c.OpenRequests() {
		if r.Age < maxRequestAge && counts(r) {
			return true
		}
	}
	return false
}

// timeSinceActivity returns how long no message has passed in either direction.
func (c *client) timeSinceActivity() time.Duration {
	stats := c.conn.Stats()
	if stats.Pending > 0 {
		return 0
	}
	return min(time.Since(stats.LastActivity), time.Since(c.pullsEndedAt))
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

// startRelaying is step 4. A client that sends one request after the other becomes quiet by it, because it gets no more responses.
func (c *client) startRelaying(ctx context.Context, isSettled bool) {
	c.mode.Store(relaying)
	before, began := c.conn.Stats().In, time.Now()
	c.await(ctx, stepTimeout, func() bool { return !hasOpenRequest(c.conn, func(r core.OpenRequest) bool { return !r.IsHeld }) })
	if isSettled || c.await(ctx, 2*c.quietTime, c.isQuiet) {
		return
	}
	// The client does not wait for its responses. It may take those that are missing at the close for failures.
	c.relay.deliverDirectly()
	in, windows := c.conn.Stats().In, max(int64(time.Since(began)/floodWindow), 1)
	if (in.Msgs-before.Msgs)/windows > maxLateMsgs || (in.Bytes-before.Bytes)/windows > maxLateBytes {
		c.mode.Store(discarding)
	}
}

// endOutput is step 5.
func (c *client) endOutput(ctx context.Context) {
	c.conn.WithdrawSubscriptions()
	// Others cannot reach the client from now on, so distant servers are waited for only if they may have a consumer of it.
	if inboxes := c.listConsumerInboxes(); len(inboxes) > 0 {
		c.drainer.awaitRoundTrip(ctx, c.conn.Account())
		c.endPulls(inboxes)
	} else {
		c.drainer.awaitRoundTrip(ctx, nil)
	}
	c.await(ctx, c.quietTime, func() bool {
		return !hasOpenRequest(c.conn, func(r core.OpenRequest) bool { return r.IsHeld && r.Age < stepTimeout })
	})
	c.relay.prepareToPassOn()
	c.mode.CompareAndSwap(relaying, late)
	c.conn.EndOutput()
}

// finish is step 6.
func (c *client) finish(ctx context.Context) {
	began := time.Now()
	flushedAt := began
	await(ctx, ReleaseTimeout, func() bool {
		if time.Since(began) < flushTimeout && c.conn.Stats().Pending > 0 {
			flushedAt = time.Now()
		}
		if time.Since(flushedAt) > lateTimeout+c.quietTime {
			c.mode.Store(discarding)
		}
		isInputOver := c.isClosed() || time.Since(flushedAt) > lateTimeout+c.quietTime
		return c.relay.passOn(time.Since(began)) && isInputOver
	})
}

// InterceptMsg implements core.Interceptor.
func (c *client) InterceptMsg(p *core.Publisher, m *core.Msg, isPull bool) (handled bool) {
	if isPull {
		c.relay.holdPull(m.Reply)
		return true
	}
	if c.mode.Load() == late {
		if c.lateTraffic.Msgs >= maxLateMsgs || c.lateTraffic.Bytes >= maxLateBytes {
			c.mode.Store(discarding)
		}
		c.lateTraffic.Msgs++
		c.lateTraffic.Bytes += int64(m.Size())
	}
	switch c.mode.Load() {
	case publishing:
		return false
	case discarding:
		return true
	}
	return len(m.Reply) > 0 && c.relay.publishRequest(p, m)
}
