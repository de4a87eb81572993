package core

import (
	"math/rand/v2"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Publisher holds the buffers and caches that one sender of messages needs for publishing. The sender is a connection's
// read loop, a stream's goroutine or the system client. Only one goroutine uses a Publisher at a time, so it has no
// lock.
type Publisher struct {
	// Immutable after construction.
	broker *Broker
	conn   *Conn // nil for an internal publisher
	kind   Kind

	*publishState        // nil until something is published
	depth         int    // number of messages on the message stack, publishState.frames
	dropCount     uint64 // messages dropped so far; compared before and after a delivery to detect a drop

	predatedFence fenceID // the fence that a link's current message predates, according to its envelope

	holds []PublishHold // the connection's requests that its later messages must not overtake

	currentAccount *publisherAccountState // state for the last message's account; nil when a batch begins
	previous       *publisherAccountState // state for the account that was used before currentAccount
	accounts       map[*Account]*publisherAccountState
	active         []*publisherAccountState // states of the accounts that were used in this batch

	toFlush                []*Conn               // connections with queued output that this publisher will flush
	flusher                *Publisher            // flushes in place of this publisher; see DelegateFlush
	parallelFlush          *parallelBatch[*Conn] // flushes several connections in parallel; nil until first needed
	traces                 []*trace.Recorder     // completed traces, to be published at the end of the batch
	stallTime              time.Duration         // total time that the publisher was stalled in this batch
	msgsWrittenAtLastPause int64                 // messages written to a slow receiver when the publisher last paused for it
}

// publishState is the part of a Publisher that is allocated on the first publish. Most connections of a large server
// only subscribe, and never need it.
type publishState struct {
	frames [maxFrames]Msg // a stack: the published message, then a modified copy for each import it passes

	links           []linkTarget       // links over which the messages now being published will be sent
	line            protocol.LinkMsg   // the control line of the message that is being sent over a link
	servedQueues    []string           // queue groups that already have the messages now being published
	shareMembers    []shareMember      // the members of the queue groups that are being divided; see mqtt_share.go
	refusal         queueMemberRefusal // why a member of the current queue group last refused the message
	exhaustedSubs   []*Subscription    // subscriptions that reached their auto-unsubscribe maximum
	burst           publishBurst       // consecutive messages to one subject, to be delivered together
	random          rand.PCG           // chooses queue group members and the requests whose latency is measured
	batchTime       time.Time          // cached result of Publisher.Now; zero until its first call in a batch
	batchStart      mono.Time          // likewise, of Publisher.cachedBatchStart
	hasLargeBuffers bool               // the batch must end with trimBuffers
	requestInfo     requestInfoCache
	flows           publisherFlows
	subjectScratch  []byte // reusable buffer for the subject of an imported message
	traceScratch    []byte // reusable buffer for a trace message
	destScratch     []byte // reusable buffer for the destination subject of a trace message
	lineScratch     []byte // reusable buffer for the control line of one delivery
	replyScratch    []byte // reusable buffer for the reply subject of a JetStream delivery over a link

	// What each seam needs for a publisher.
	witness   publisherWitness
	failover  publisherFailover
	throttles []Throttle // that the read loop waits for before its next read

	work      deferredWork // work to run at the end of the batch
	yields    yieldBackoff // see yield.go
	uncounted *Msg         // the message of PublishAllowingNoInterest, until it turns out to have no receiver
}

// init initializes a zero Publisher. c is nil for an internal publisher.
func (p *Publisher) init(b *Broker, c *Conn, k Kind) {
	p.broker = b
	p.conn = c
	p.kind = k
}

// initPublishState allocates p.publishState and seeds its random number generator.
func (p *Publisher) initPublishState() {
	p.publishState = new(publishState)
	p.random.Seed(rand.Uint64(), rand.Uint64())
}

// Now returns the current time, but reads the clock only once per batch. That is precise enough for timeouts that are
// measured in seconds.
func (p *Publisher) Now() time.Time {
	if p.batchTime.IsZero() {
		p.batchTime = time.Now()
	}
	return p.batchTime
}

// cachedBatchStart is BatchStart for a step of each delivery, which must not read the clock.
func (p *Publisher) cachedBatchStart() mono.Time {
	if p.batchStart == 0 {
		p.batchStart = p.BatchStart()
	}
	return p.batchStart
}

// NewPublisher returns a publisher for the server's own messages. Only one goroutine may use it, and that goroutine
// must call EndBatch whenever it has nothing more to send.
func (b *Broker) NewPublisher(k Kind) *Publisher {
	p := new(Publisher)
	p.init(b, nil, k)
	return p
}

// NewPublisher returns a publisher that publishes in the name of c, on another goroutine than its read loop.
func (c *Conn) NewPublisher() *Publisher {
	p := new(Publisher)
	p.init(c.broker, c, c.Kind())
	return p
}

// BorrowPublisher returns a pooled publisher of kind KindJetStream, for a short job. Pass it to ReturnPublisher
// afterwards.
func (b *Broker) BorrowPublisher() *Publisher {
	if p, ok := b.idlePublishers.Get().(*Publisher); ok {
		return p
	}
	return b.NewPublisher(KindJetStream)
}

// ReturnPublisher ends the batch of a publisher from BorrowPublisher, and returns the publisher to the pool.
func (b *Broker) ReturnPublisher(p *Publisher) {
	p.EndBatch()
	p.flusher = nil
	b.idlePublishers.Put(p)
}

// Conn returns the connection whose read loop owns p, or nil if p is an internal publisher.
func (p *Publisher) Conn() *Conn { return p.conn }

// EndBatch flushes the output that has been queued since the previous EndBatch, and runs the deferred work. Call it
// before waiting for anything: until then, what other publishers queue for the same connections is not flushed either.
func (p *Publisher) EndBatch() {
	p.endBurst()
	p.flushBatch()
	p.stallTime = 0
	if p.publishState != nil {
		p.batchTime = time.Time{}
		p.batchStart = 0
		if p.work.isPending() {
			p.runDeferredWork()
		}
		if p.hasLargeBuffers && p.depth == 0 {
			p.trimBuffers()
		}
	}
}

// maxBatchTraces limits how many completed traces wait for the end of the batch. At this limit they are published
// early, while they are still in the CPU caches.
const maxBatchTraces = 64

// flushIfManyTraces flushes the batch early if maxBatchTraces completed traces are waiting to be published.
func (p *Publisher) flushIfManyTraces() {
	if len(p.traces) >= maxBatchTraces {
		p.flushBatch()
	}
}

// flushBatch adds the batch's statistics to the totals, sends the queued output, and publishes the completed traces.
// Statistics come first, because a client may ask for them as soon as it has its PONG. Traces come last, so that they
// do not delay delivery. [T-38]
func (p *Publisher) flushBatch() {
	p.commitFlows()
	p.commitStats()
	p.flush()
	if len(p.traces) > 0 {
		p.publishTraces()
		p.commitStats()
		p.flush()
	}
}

// EndBatchAndFreeBuffers is like EndBatch, and also frees the publisher's buffers. It is for publishers that may
// stay idle for a long time.
func (p *Publisher) EndBatchAndFreeBuffers() {
	p.EndBatch()
	p.publishState = nil
}
