package consumer

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/store"
)

// The initial and the maximum size of the flow control window, in bytes. [jetstream-consumers.md 8]
const (
	initialWindowBytes = 2 << 20
	maxWindowBytes     = 32 << 20
)

// pushState is the delivery state of a push consumer. [J-46]
type pushState struct {
	c              *Consumer
	subject        []byte
	inbox          *inbox      // of subject; nil before the first delivery to a subscriber
	hasInterest    bool        // the deliver subject has a subscriber
	isBacklogged   bool        // the subscriber must first read what is queued for it; see backlog.go
	unwatch        func()      // stops watching the deliver subject's subscriptions; may be nil
	heartbeatTimer clock.Timer // sends the next heartbeat
	rateTimer      clock.Timer // resumes delivery when the rate limit allows it
	// rateUsedUntil is the time, in Unix nanoseconds, up to which earlier deliveries have used up the rate limit. Each
	// delivery moves it forward by the time that its bytes take to send at that rate.
	rateUsedUntil int64
	rateHeldUntil int64 // until when the rate limit has last held a message back [I-10]

	// Flow control.
	flowRequestedAt  int64         // when the outstanding request was sent, in Unix nanoseconds
	idleRoundTrip    time.Duration // the time that the fastest flow control response took; 0 before the first
	windowBytes      int           // maximum bytes in flight without a flow control response
	unconfirmedBytes int           // bytes sent that no flow control response has confirmed yet
	flowReplySubject string        // reply subject of the outstanding flow control request, or "" if there is none
	flowRequestBytes int           // bytes that will count as confirmed when the flow control request gets its response
	flowRequestSeq   uint64        // consumer sequence at which the latest flow control request was sent

	// For the copies of followed messages; see follow.go.
	flowRequestStreamSeq uint64   // stream sequence at which the latest flow control request was sent
	unconfirmedCopies    []uint64 // the followed messages that no response has confirmed
}

// init initializes p for the consumer c.
func (p *pushState) init(c *Consumer) {
	p.c = c
	p.subject = []byte(c.cfg.DeliverSubject)
	p.windowBytes = initialWindowBytes
	if p.isPaced() {
		p.windowBytes = minPacedWindowBytes
	}
	p.heartbeatTimer.Fire = func(int64) { p.sendIdleHeartbeat() }
	p.rateTimer.Fire = func(int64) { c.stream.WakeConsumer(c) }
}

// watchInterest starts to track whether the deliver subject has a subscriber.
func (p *pushState) watchInterest() {
	if !p.c.cfg.Push() {
		return
	}
	p.unwatch = p.c.env.Interest.watch(p.c)
	p.armHeartbeat()
	p.checkInterest()
}

func (p *pushState) stop() {
	p.c.env.Clock.StopTimer(&p.heartbeatTimer)
	p.c.env.Clock.StopTimer(&p.rateTimer)
	if p.unwatch != nil {
		p.unwatch()
	}
}

// checkInterest records whether the deliver subject has a subscriber. Wildcard subscriptions do not count, because a
// subscriber to `>` would otherwise consume the messages while the intended client is offline. If the consumer has a
// deliver group, only subscriptions in that group count. [jetstream-consumers.md 8]
func (p *pushState) checkInterest() {
	c := p.c
	if c.closed || !c.cfg.Push() {
		return
	}
	bound := c.env.Account.HasSubscription(p.subject, c.cfg.DeliverGroup)
	if bound {
		defer p.hastenHeartbeat()
	}
	if bound == p.hasInterest {
		return
	}
	p.hasInterest = bound
	c.recordSignOfLife()
	if bound {
		p.unconfirmedBytes = 0
		p.flowReplySubject = ""
		p.inbox = nil
		c.recordProgress(false) // the new subscriber gets its time
		p.armHeartbeat()
		c.stream.WakeConsumer(c)
	}
	c.resetIdleTimer()
}

// earlyHeartbeatDelay is the time until the first heartbeat after deliveries may have been lost.
const earlyHeartbeatDelay = 100 * time.Millisecond

// hastenHeartbeat is called when the consumer has a new leader, or its subscriber has moved. Deliveries may then have
// been lost with a server. If no further message follows, only a heartbeat shows the gap to an ordered consumer.
// [JC-146]
func (p *pushState) hastenHeartbeat() {
	c := p.c
	if c.env.Clustered && c.cfg.Heartbeat > 0 && c.state.State().Delivered.Consumer > 0 {
		c.env.Clock.Real.SetTimerIfEarlier(&p.heartbeatTimer, store.Later(c.env.Clock.Real.Now(), earlyHeartbeatDelay))
	}
}

// armHeartbeat schedules the next heartbeat.
func (p *pushState) armHeartbeat() {
	if hb := p.c.cfg.Heartbeat; hb > 0 {
		p.c.env.Clock.Real.SetTimer(&p.heartbeatTimer, store.Later(p.c.env.Clock.Real.Now(), hb))
	}
}

// sendIdleHeartbeat sends an idle heartbeat. It is called when nothing was delivered for the heartbeat interval.
func (p *pushState) sendIdleHeartbeat() {
	p.armHeartbeat()
	if !p.hasInterest {
		return
	}
	stalled := ""
	if p.isWindowFull() || p.flowResponsesAreAcks() {
		stalled = p.flowReplySubject
	}
	p.c.sendHeartbeat(p.subject, stalled)
	// Allow the flow control request to be repeated, because the previous one may have been lost when a connection
	// between servers closed.
	p.flowRequestSeq = 0
	p.requestAcksViaFlowControl()
}

// isWindowFull reports whether delivery must wait for a flow control response, because too many bytes are in flight.
func (p *pushState) isWindowFull() bool {
	return p.c.cfg.FlowControl && p.unconfirmedBytes >= p.windowBytes
}

// flowResponsesAreAcks reports whether the consumer's ack policy treats flow control responses as acknowledgements.
// [J-106]
func (p *pushState) flowResponsesAreAcks() bool { return p.c.cfg.AckPolicy == api.AckFlowControl }

// requestAcksViaFlowControl sends a flow control request to get the pending messages acknowledged. It applies only to
// the ack policy that treats flow control responses as acknowledgements. Normally a delivery triggers the request. But
// the next delivery may not come for a long time, or may itself be waiting for those acknowledgements.
func (p *pushState) requestAcksViaFlowControl() {
	st := p.c.state.State()
	mayRequest := p.flowResponsesAreAcks() && p.flowReplySubject == ""
	if mayRequest && st.NumPending() > 0 && p.flowRequestSeq != st.Delivered.Consumer {
		p.sendFlowRequest()
	}
}

// canSend reports whether a message may be sent now.
func (p *pushState) canSend() bool { return p.hasInterest && !p.isBacklogged && !p.isWindowFull() }

// deferForRateLimit reports whether the rate limit forbids sending a message of size bytes at this time. If so, it sets
// a timer that wakes the consumer when the message may be sent. If not, it charges the message to the rate limit.
func (p *pushState) deferForRateLimit(size int) bool {
	now := p.c.env.Clock.Real.Now()
	if p.c.cfg.RateLimit == 0 {
		return false
	}
	done := max(p.rateUsedUntil, now) + p.nanosToSendAtRateLimit(int64(size))
	if at := done - p.nanosToSendAtRateLimit(p.burstBytes()); p.rateUsedUntil > now && at > now {
		p.c.env.Clock.Real.SetTimerIfEarlier(&p.rateTimer, at)
		p.rateHeldUntil = at
		return true
	}
	p.rateUsedUntil = done
	return false
}

// nanosToSendAtRateLimit returns how many nanoseconds it takes to send the given number of bytes at the rate limit.
func (p *pushState) nanosToSendAtRateLimit(bytes int64) int64 {
	return int64(float64(bytes*8) / float64(p.c.cfg.RateLimit) * float64(time.Second))
}

// burstBytes returns the burst size of the rate limit, in bytes. It equals the maximum message size.
// [jetstream-consumers.md 8]
func (p *pushState) burstBytes() int64 {
	if size := p.c.stream.Config().MaxMsgSize; size > 0 {
		return int64(size)
	}
	return p.c.env.MaxPayload
}

// send delivers the message in c.record and reports whether it was sent.
func (p *pushState) send(d delivery) bool {
	c := p.c
	seq := c.state.State().Delivered.Consumer + 1
	pending := c.countPendingAfter(d)
	header, payload := c.deliveryHeaderAndPayload()
	reply := c.ackSubject(c.ackAddressFor(p.subject), d, seq, pending)
	size := len(c.record.Subject) + len(reply) + len(header) + len(payload)
	if p.deferForRateLimit(size) {
		return false
	}
	if !c.stream.Push(c.needsCommit(d), p.subject, reply, c.record.Subject, header, payload) {
		p.hasInterest = false
		c.stream.Enqueue(p.checkInterest)
		return false
	}
	if p.inbox == nil { // the subscriber is new
		p.inbox = c.ensureInbox(p.subject)
		p.inbox.client = new(core.ClientIdentity)
	}
	c.reportSending(d, p.inbox)
	c.redelivery.dequeueDelivered(d.seq)
	c.advancePastDelivery(d)
	c.recordDelivery(d, seq)
	c.backlog.bytesUntilCheck -= size
	p.armHeartbeat()
	if c.cfg.FlowControl {
		p.addToFlowControlWindow(size)
		p.confirmCopyIfFollowed(d.seq)
	}
	return true
}

// addToFlowControlWindow counts a delivery of size bytes against the flow control window, and sends a flow control
// request if one is due.
func (p *pushState) addToFlowControlWindow(size int) {
	p.unconfirmedBytes += size
	if p.flowReplySubject != "" {
		return // a request is still open
	}
	needsAcks := p.flowResponsesAreAcks() && 2*p.c.state.State().NumPending() >= p.c.maxAckPending
	if p.unconfirmedBytes > p.windowBytes/2 || needsAcks {
		p.sendFlowRequest()
	}
}

// sendFlowRequest sends a flow control request.
func (p *pushState) sendFlowRequest() {
	const letters = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	var id [4]byte
	for i := range id {
		id[i] = letters[rand.IntN(len(letters))]
	}
	p.flowReplySubject = api.FlowPrefix + p.c.ackAddress() + "." + string(id[:])
	p.flowRequestedAt, p.flowRequestStreamSeq = p.c.env.Clock.Real.Now(), p.c.state.State().Delivered.Stream
	p.flowRequestBytes, p.flowRequestSeq = p.unconfirmedBytes, p.c.state.State().Delivered.Consumer
	p.c.stream.Send(p.subject, []byte(p.flowReplySubject), nil, []byte(api.HeaderVersion+" 100 FlowControl Request\r\n\r\n"), nil)
}

// handleFlowResponse handles the response to a flow control request.
func (c *Consumer) handleFlowResponse(m *Message) {
	p := &c.push
	if p.flowReplySubject == "" || string(m.Subject) != p.flowReplySubject {
		return
	}
	lastSeq := p.flowRequestStreamSeq
	if c.cfg.AckPolicy == api.AckFlowControl {
		c.recordProgress(true)
		lastSeq = c.ackFromFlowResponse(m.Header)
	}
	p.flowReplySubject = ""
	p.windowBytes = min(p.nextWindowBytes(), memlimit.Cap(maxWindowBytes, 128))
	p.unconfirmedBytes = max(p.unconfirmedBytes-p.flowRequestBytes, 0)
	p.reportCopies(m.Header, lastSeq)
	if p.isWindowFull() && p.flowReplySubject == "" {
		p.sendFlowRequest() // the window has shrunk, so no delivery will send the next request
	}
	c.stream.WakeConsumer(c)
}
