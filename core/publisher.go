package core

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Publisher is the producing half of anything that publishes: a connection's
// read loop, a stream's goroutine, the system client. Exactly one goroutine
// uses it at a time, so it has no lock.
type Publisher struct {
	// Immutable after construction.
	broker *Broker
	conn   *Conn // nil for this server's own
	kind   Kind

	*publishState        // nil until something is published
	depth         int    // of the message stack
	dropped       uint64 // messages that were discarded, for comparison

	current  *accountState // of the last message, nil when a batch begins
	previous *accountState // of the account before that one
	accounts map[*Account]*accountState
	active   []*accountState // used in this batch

	toFlush []*Conn            // destinations that this publisher will flush
	writes  *sharedWork[*Conn] // to them; nil until there are several at once
	traces  []*trace.Recorder  // complete, to be published at the end of the batch
	stalled time.Duration      // how long this batch was held back
	paced   int64              // the only receiver's writtenMsgs when keepPace last waited for it
	allowed access.Cache       // of the connection's permissions
}

// publishState is what publishing needs: most connections of a large server only
// listen, and have none.
type publishState struct {
	frames [maxFrames]Msg // message stack: publish, then one per import

	links          []linkTarget     // targets of the messages on the stack
	line           protocol.LinkMsg // the current control line
	servedQueues   []string         // queue groups that got the messages on the stack
	refusal        refusal          // of the current queue group
	exhausted      []*Subscription  // reached their auto-unsubscribe maximum
	burst          burst            // buffered messages to one subject
	random         rand.PCG
	batchTime      time.Time // when now was first called in this batch; zero if it was not
	info           infoCache
	subjectScratch []byte   // scratch for the subject of an imported message
	traceScratch   []byte   // scratch for a trace message
	destScratch    []byte   // scratch for the subject that it goes to
	textScratch    []byte   // scratch for the control line of one delivery
	replyScratch   []byte   // scratch for a reply with a stored subject; see replyWithDeliver
	deferredWork   []Worker // to run at the end of the batch

	throttles []Throttle // to wait for before the next read
}

// init makes p ready.
func (p *Publisher) init(b *Broker, c *Conn, k Kind) { p.broker, p.conn, p.kind = b, c, k }

// initPublishState allocates what the publisher needs to publish.
func (p *Publisher) initPublishState() {
	p.publishState = new(publishState)
	p.random.Seed(rand.Uint64(), rand.Uint64())
}

// now returns the time when it was first called in this batch, which is exact enough for
// limits of seconds.
func (p *Publisher) now() time.Time {
	if p.batchTime.IsZero() {
		p.batchTime = time.Now()
	}
	return p.batchTime
}

// NewPublisher returns an internal publisher. It belongs to one goroutine, which calls EndBatch
// whenever it runs out of things to send.
func (b *Broker) NewPublisher(k Kind) *Publisher {
	p := new(Publisher)
	p.init(b, nil, k)
	return p
}

// Conn returns the connection whose read loop publishes, nil for this server's own.
func (p *Publisher) Conn() *Conn { return p.conn }

// EndBatch sends everything that the batch queued and runs its deferred work.
func (p *Publisher) EndBatch() {
	p.endBurst()
	p.flushBatch()
	p.stalled = 0
	if p.publishState != nil {
		p.batchTime = time.Time{}
		if len(p.deferredWork) > 0 {
			p.runDeferredWork()
		}
	}
}

// maxBatchTraces is how many traces a batch collects before they are published:
// those of a full read would be out of the processor's caches by then.
const maxBatchTraces = 64

// flushTraces publishes the traces so far when they are many.
func (p *Publisher) flushTraces() {
	if len(p.traces) >= maxBatchTraces {
		p.flushBatch()
	}
}

// flushBatch commits the batch's statistics, sends what it queued, and publishes its completed
// traces. Statistics come first, because a client may ask for them as soon as it has its PONG.
// Traces come last, so that they do not delay delivery. [T-38]
func (p *Publisher) flushBatch() {
	p.commitStats()
	p.flush()
	if len(p.traces) > 0 {
		p.publishTraces()
		p.commitStats()
		p.flush()
	}
}

// Release is like EndBatch, and also frees the publisher's buffers. It is for publishers that may
// stay idle for a long time.
func (p *Publisher) Release() {
	p.EndBatch()
	p.publishState = nil
}

// maxDeferredWork is how much work one batch may leave.
const maxDeferredWork = 8

// DeferClientWork arranges one call of w at the end of this batch, and reports whether it did. Only
// clients run the work that their messages cause, which is cheaper than waking a goroutine. A link
// carries the messages of many clients, which must not wait for one another.
func (p *Publisher) DeferClientWork(w Worker) bool {
	return p.kind.IsClient() && p.DeferWork(w)
}

// DeferWork is DeferClientWork for short work, which links may do too.
func (p *Publisher) DeferWork(w Worker) bool {
	if p.conn == nil {
		return false
	}
	if slices.Contains(p.deferredWork, w) {
		return true
	}
	if len(p.deferredWork) == maxDeferredWork {
		return false
	}
	p.deferredWork = append(p.deferredWork, w)
	return true
}

// runDeferredWork runs the workers deferred by this batch.
func (p *Publisher) runDeferredWork() {
	for i, w := range p.deferredWork {
		p.deferredWork[i] = nil
		w.Work()
	}
	p.deferredWork = p.deferredWork[:0]
}
