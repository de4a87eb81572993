package consumer

import (
	"bytes"
	"fmt"
	"math"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

type pullRequest = pullmsg.Request

// minPullHeartbeat is the minimum interval between the heartbeats of a pull request. Without it, a request for a
// heartbeat every nanosecond would keep the stream from doing anything else.
const minPullHeartbeat = 10 * time.Millisecond

// pullsPerMillisecond sets the least time between two scans of a long queue for expiries and heartbeats. Those could
// otherwise take all of the stream's time.
const pullsPerMillisecond = 1000

// waitingPull is a pull request that is waiting for messages.
type waitingPull struct {
	pullRequest
	reply          []byte
	inbox          *inbox // of reply; nil before the first delivery
	msgsLeft       int    // messages still to deliver
	bytesLeft      int    // bytes still allowed by MaxBytes
	delivered      int    // messages delivered
	lastSeq        uint64 // the stream sequence of the last one
	ticket         uint64 // ascends along the queue
	expires        int64  // Unix nanoseconds, 0 for never
	nextHeartbeat  int64  // time of the next heartbeat, or 0 if none is sent
	endedAt        int64  // when it was removed from its queue, or 0
	seenByLastScan bool   // a call of EachLongWaitingPull has seen this request
	isBacklogged   bool   // the requester must first read what is queued for it; see backlog.go
	followsStray   bool   // it came while its inbox had a stray pull, so the client sent it after a reconnect

	hasGatewayReply  bool  // reply has a gateway prefix; see pull_gateway.go
	interestDeadline int64 // until when the inbox's interest is awaited, or 0 if it is not
}

// pullQueue is the queue of a consumer's waiting pull requests, in the order in which they are served.
type pullQueue struct {
	list        []*waitingPull
	expiryTimer clock.Timer
	scanTimer   clock.Timer // see scheduleScan
	pin         pinState
	lastCut     cutPull
	env         *Env

	lastTicket    uint64
	byInbox       map[string][]*waitingPull // of list, without gateway prefixes; nil until findCovered needs it
	mayHaveNoWait bool                      // false if no pull in list has NoWait
}

func (q *pullQueue) init(c *Consumer) {
	q.expiryTimer.Fire = func(now int64) { q.expire(c, now) }
	q.scanTimer.Fire = func(int64) { q.scan(c) }
	q.pin.init(c)
	q.env = c.env
}

func (q *pullQueue) len() int { return len(q.list) }

// handlePull handles a pull request. [J-38]
func (c *Consumer) handlePull(m *Message) {
	if len(m.Reply) == 0 {
		return
	}
	if r, ok := pullmsg.ParseEndRequest(m.Payload); ok {
		if c.pulls.endOnRequest(c, r) {
			c.stream.Send(m.Reply, nil, nil, nil, nil)
		} else {
			c.sendStatus(m.Reply, "404 No Pulls")
		}
		return
	}
	if rest := pullmsg.ParseKeepRequest(core.TrimGatewayPrefix(m.Reply), m.Payload); rest != nil {
		c.env.Strays.keep(c, *rest)
		return
	}
	r, plain, err := pullmsg.Decode(m.Payload)
	c.recordPull()
	if why := c.pullErrorStatus(m, &r, plain, err); why != "" {
		c.recordRefusal(diagnosis.Refusal{Status: redact.Truncate(why)})
		c.sendStatus(m.Reply, why)
		return
	}
	c.resetIdleTimer()
	q, now := &c.pulls, c.env.Clock.Real.Now()
	if why := c.noWaitErrorStatus(&r); why != "" {
		c.recordAcceptedPull()
		c.sendStatus(m.Reply, why)
		return
	}
	if len(q.list) >= max(c.cfg.MaxWaiting, 1) {
		q.removeAbandoned(c)
	}
	if len(q.list) >= max(c.cfg.MaxWaiting, 1) || q.lacksMemory() {
		const status = "409 Exceeded MaxWaiting"
		c.recordRefusal(diagnosis.Refusal{Status: status})
		if r.Heartbeat == 0 {
			c.sendStatus(m.Reply, status)
		}
		return
	}
	c.recordAcceptedPull()
	if r.Heartbeat > 0 {
		r.Heartbeat = max(r.Heartbeat, minPullHeartbeat)
	}
	p := &waitingPull{pullRequest: r, reply: bytes.Clone(m.Reply), msgsLeft: r.Batch, bytesLeft: r.MaxBytes}
	if r.Expires != 0 {
		p.expires = store.Later(now, r.Expires)
		c.env.Clock.Real.SetTimerIfEarlier(&q.expiryTimer, p.expires)
	}
	if r.Heartbeat > 0 {
		p.nextHeartbeat = store.Later(now, r.Heartbeat)
		c.env.Clock.Real.SetTimerIfEarlier(&q.expiryTimer, p.nextHeartbeat)
	}
	q.watchGatewayInterest(c, p, now)
	q.add(p)
	c.env.Strays.noteWaiting(c, p)
	q.pin.refreshTimeout(c, p)
	if c.Paused() {
		q.endNoWaitPulls(c)
	}
	c.stream.WakeConsumer(c)
}

// noWaitErrorStatus returns the status with which to reject a no_wait pull request, or "" to accept it. There are two
// reasons to reject it. Either no messages are available and the request has no expiry (404), or some are available but
// too few for the requests already waiting (408).
func (c *Consumer) noWaitErrorStatus(r *pullRequest) string {
	if !r.NoWait {
		return ""
	}
	left := c.numPending() + c.countWaitingRetries() + c.redelivery.countQueued(c)
	taken := c.pulls.numRequestedMessages()
	switch {
	case left == 0 && r.Expires == 0:
		return "404 No Messages"
	case left > 0 && taken > left:
		return "408 Requests Pending"
	}
	return ""
}

// numRequestedMessages returns how many messages the waiting pulls still request.
func (q *pullQueue) numRequestedMessages() uint64 {
	n := uint64(0)
	for _, p := range q.list {
		n += uint64(p.msgsLeft)
	}
	return n
}

// pullErrorStatus returns the error status for an invalid pull request, or "" if the request is valid.
func (c *Consumer) pullErrorStatus(m *Message, r *pullRequest, plain bool, err error) string {
	cfg := c.cfg
	switch {
	case cfg.Push():
		return "409 Consumer is push based"
	case api.CheckLevel(protocol.HeaderValue(m.Header, api.RequiredLevelHeader)) != nil:
		return "412 Required Api Level"
	case err != nil:
		return "400 Bad Request - " + err.Error()
	case r.Heartbeat > 0 && r.Heartbeat > r.Expires/2:
		return "400 Bad Request - heartbeat value too large"
	case cfg.MaxRequestBatch > 0 && r.Batch > cfg.MaxRequestBatch:
		return fmt.Sprintf("409 Exceeded MaxRequestBatch of %d", cfg.MaxRequestBatch)
	case cfg.MaxRequestExpires > 0 && r.Expires > cfg.MaxRequestExpires:
		return fmt.Sprintf("409 Exceeded MaxRequestExpires of %v", cfg.MaxRequestExpires)
	case cfg.MaxRequestMaxBytes > 0 && r.MaxBytes > cfg.MaxRequestMaxBytes:
		return fmt.Sprintf("409 Exceeded MaxRequestMaxBytes of %d", cfg.MaxRequestMaxBytes)
	case plain:
		return ""
	}
	return c.priorityErrorStatus(r)
}

// sendStatus sends a status message, which has a header and no payload.
func (c *Consumer) sendStatus(to []byte, line string) {
	c.stream.Send(to, nil, nil, []byte(api.HeaderVersion+" "+line+"\r\n\r\n"), nil)
}

// endPullWithStatus ends a pull request with a status message. The message tells the client how many of the requested
// messages and bytes were not delivered. The result reports whether it had a receiver.
func (c *Consumer) endPullWithStatus(p *waitingPull, line string) bool {
	return c.stream.Send(p.reply, nil, nil, pullmsg.EncodeEnd(line, p.msgsLeft, max(p.bytesLeft, 0)), nil)
}

// canServePull reports whether any waiting pull request can be served. If none can, it ends the no_wait requests.
func (q *pullQueue) canServePull(c *Consumer) bool {
	if q.nextToServe(c) >= 0 {
		return true
	}
	q.endNoWaitPulls(c)
	return false
}

// nextToServe returns the index of the pull request that gets the next message, or -1 if no request is eligible.
// [J-39] [jetstream-consumers.md 10]
func (q *pullQueue) nextToServe(c *Consumer) int {
	best := -1
	for i, p := range q.list {
		if p.isBacklogged || !q.priorityPolicyAllows(c, p) {
			continue
		}
		if c.cfg.PriorityPolicy != api.PriorityPrioritized {
			return i
		}
		if best < 0 || p.priorityRank() < q.list[best].priorityRank() {
			best = i
		}
	}
	return best
}

// send delivers the message in c.record to the pull request that is next in line.
func (q *pullQueue) send(c *Consumer, d delivery) {
	i := q.nextToServe(c)
	p := q.list[i]
	if p.hasGatewayReply && !p.checkInterest(c) {
		q.removeUnreachable(c, i)
		return
	}
	if c.cfg.PriorityPolicy == api.PriorityPinned && q.pin.id == "" && p.PinID != "" {
		q.remove(i)
		// The request has a pin id but no client is pinned. The client must pull again without the id.
		c.endPullWithStatus(p, "423 Nats-Wrong-Pin-Id")
		return
	}
	seq := c.state.State().Delivered.Consumer + 1
	pending := c.countPendingAfter(d)
	header, payload := c.deliveryHeaderAndPayload()
	id, header := q.pin.addPinHeader(c, p, header)
	reply := c.ackSubject(c.ackAddressFor(p.reply), d, seq, pending)
	size := len(c.record.Subject) + len(reply) + len(header) + len(payload)
	if p.MaxBytes > 0 && size > p.bytesLeft {
		if p.delivered == 0 {
			c.recordRefusal(diagnosis.Refusal{MessageBytes: size, MaxBytes: p.MaxBytes, Message: diagnosis.Message{Seq: d.seq}})
		}
		q.remove(i)
		c.endPullWithStatus(p, "409 Message Size Exceeds MaxBytes")
		return
	}
	if !c.stream.Deliver(c.needsCommit(d), p.reply, reply, c.record.Subject, header, payload) {
		// The requester has unsubscribed, so the next pull request gets the message. [J-40]
		q.removeUnreachable(c, i)
		return
	}
	if p.inbox == nil {
		p.inbox = c.ensureInbox(p.reply)
	}
	c.reportSending(d, p.inbox)
	q.pin.pinClientIfNewID(c, p, id)
	c.redelivery.dequeueDelivered(d.seq)
	c.advancePastDelivery(d)
	c.recordDelivery(d, seq)
	p.lastSeq = d.seq
	p.msgsLeft--
	p.delivered++
	p.bytesLeft -= size
	c.backlog.bytesUntilCheck -= size
	q.moveToBack(i)
	if p.Heartbeat > 0 {
		p.nextHeartbeat = store.Later(c.env.Clock.Real.Now(), p.Heartbeat)
	}
	// The request is complete. The client counts messages and bytes itself, so it needs a status message only if part
	// of max_bytes is unused.
	if p.msgsLeft == 0 || (p.MaxBytes > 0 && p.bytesLeft == 0) {
		q.remove(len(q.list) - 1)
		if p.MaxBytes > 0 && p.bytesLeft > 0 {
			c.endPullWithStatus(p, "409 Batch Completed")
		}
	}
}

// endNoWaitPulls ends the no_wait pull requests with status 404. A request that has an expiry and has not received a
// message yet keeps waiting.
func (q *pullQueue) endNoWaitPulls(c *Consumer) {
	if !q.mayHaveNoWait {
		return
	}
	q.mayHaveNoWait = false
	for i := 0; i < len(q.list); {
		p := q.list[i]
		if p.NoWait && (p.expires == 0 || p.delivered > 0) {
			q.remove(i)
			c.sendStatus(p.reply, "404 No Messages")
			continue
		}
		q.mayHaveNoWait = q.mayHaveNoWait || p.NoWait
		i++
	}
}

// endOnRequest ends the pulls that r covers, and reports whether there were any. The client's server keeps the statuses
// from the client if it counts those pulls. [JC-161]
func (q *pullQueue) endOnRequest(c *Consumer, r pullmsg.EndRequest) bool {
	status := pullmsg.ExpiredStatus
	if r.IsStaying {
		status = pullmsg.LostStatus
	}
	q.env.Strays.forget(r)
	var ended []*waitingPull
	byReply := make(map[string]*waitingPull)
	for _, i := range q.findCovered(r) {
		p := q.list[i]
		q.remove(i)
		c.lastUsed = c.env.Clock.Real.Now()
		// Send one status for each inbox, because nats.go pulls a whole batch again for each 409.
		if other := byReply[string(p.reply)]; other != nil && r.IsStaying {
			other.msgsLeft += min(p.msgsLeft, math.MaxInt-other.msgsLeft)
			other.bytesLeft = max(other.bytesLeft, p.bytesLeft)
			continue
		}
		ended, byReply[string(p.reply)] = append(ended, p), p
	}
	for _, p := range ended {
		c.endPullWithStatus(p, status)
	}
	return len(ended) > 0
}

// removeAbandoned removes the pulls whose reply subject has no interest.
func (q *pullQueue) removeAbandoned(c *Consumer) {
	for i := 0; i < len(q.list); {
		if q.list[i].checkInterest(c) {
			i++
			continue
		}
		q.removeUnreachable(c, i)
	}
}

// expire ends expired pulls and sends the heartbeats that are due. [J-41]
func (q *pullQueue) expire(c *Consumer, now int64) {
	next := int64(0)
	sooner := func(at int64) {
		if at > 0 && (next == 0 || at < next) {
			next = at
		}
	}
	for i := 0; i < len(q.list); {
		p := q.list[i]
		if p.expires > 0 && p.expires <= now {
			q.remove(i)
			c.lastUsed = now
			if c.endPullWithStatus(p, pullmsg.ExpiredStatus) {
				c.recordPull()
			}
			continue
		}
		isHeartbeatDue := p.nextHeartbeat > 0 && p.nextHeartbeat <= now
		mustCheckInterest := p.hasGatewayReply && (isHeartbeatDue || p.interestDeadline > 0)
		if mustCheckInterest && !p.checkInterest(c) {
			q.removeUnreachable(c, i)
			continue
		}
		if p.interestDeadline > 0 {
			sooner(store.Later(now, gatewayInterestInterval))
		}
		if isHeartbeatDue {
			if !c.sendHeartbeat(p.reply, "") {
				q.removeUnreachable(c, i)
				continue
			}
			p.nextHeartbeat = store.Later(now, p.Heartbeat)
		}
		sooner(p.expires)
		sooner(p.nextHeartbeat)
		i++
	}
	if next > 0 {
		pause := time.Duration(len(q.list)/pullsPerMillisecond) * time.Millisecond
		c.env.Clock.Real.SetTimer(&q.expiryTimer, max(next, store.Later(now, pause)))
	}
}

// sendHeartbeat sends a heartbeat with the consumer's position, and reports whether the heartbeat had a receiver.
func (c *Consumer) sendHeartbeat(to []byte, stalled string) bool {
	st := c.state.State()
	b := fmt.Appendf(nil, "%s 100 Idle Heartbeat\r\nNats-Last-Consumer: %d\r\nNats-Last-Stream: %d\r\n",
		api.HeaderVersion, st.Delivered.Consumer, st.Delivered.Stream)
	if stalled != "" {
		b = fmt.Appendf(b, "Nats-Consumer-Stalled: %s\r\n", stalled)
	}
	return c.stream.Send(to, nil, nil, append(b, "\r\n"...), nil)
}

// endAll ends all waiting pull requests with the given status line. If the pending argument is true, each status also
// reports how many of the requested messages and bytes were not delivered.
func (q *pullQueue) endAll(c *Consumer, line string, pending bool) {
	c.env.Clock.StopTimer(&q.expiryTimer)
	q.stopScans(c)
	q.pin.stop(c)
	for _, p := range q.list {
		q.notifyPullsChanged(false)
		p.endedAt = q.env.Clock.Real.Now()
		if pending {
			c.endPullWithStatus(p, line)
		} else {
			c.sendStatus(p.reply, line)
		}
	}
	q.list, q.byInbox = nil, nil
}

// notifyPullsChanged is called after a pull request was added or removed.
func (q *pullQueue) notifyPullsChanged(isNew bool) {
	q.env.Strays.countWaiting(isNew)
	if changed := q.env.PullsChanged; changed != nil {
		changed(isNew)
	}
}

// EachLongWaitingPull calls f with the rest of each long-waiting pull request. A request is long-waiting if it
// was already queued at the previous call of this method, or if all is set. The result reports whether others are
// queued too. The deliver subject of a mirror or source counts too, as a rest that has only a reply subject; see
// direct.go. [JC-52]
func (c *Consumer) EachLongWaitingPull(all bool, f func(pullmsg.Rest)) (newer bool) {
	if isLostWithLeader(c.cfg) {
		f(pullmsg.Rest{Reply: c.push.subject})
	}
	for _, p := range c.pulls.list {
		if all || p.seenByLastScan {
			f(p.rest(c))
		} else {
			newer = true
		}
		p.seenByLastScan = true
	}
	return newer
}
