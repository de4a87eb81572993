package otlp

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// Log is where a sender logs problems.
type Log interface {
	Warnf(format string, v ...any)
	Noticef(format string, v ...any)
}

// Options configure the parts of a Sender that Settings does not cover.
type Options struct {
	// Version is the version of midge, for the User-Agent.
	Version string

	Log Log

	// RetryForever makes the sender keep retrying for as long as the collector is unavailable or the address or
	// credentials are wrong. It is meant for callers that can pause their input in the meantime. [O-42]
	RetryForever bool

	// Transport performs the HTTP requests. If it is nil, the sender creates its own transport.
	Transport http.RoundTripper
}

// Sender sends spans to a collector from its own goroutine. It is safe for concurrent use, and no method except Close
// blocks.
type Sender struct {
	// Immutable after construction.
	opts  Options
	wake  chan struct{}
	group group.Group
	ctx   context.Context // canceled when the timeout of Close expires
	stop  context.CancelFunc

	queue         queue
	target        atomic.Pointer[collectorClient]
	closeDeadline atomic.Pointer[time.Time] // deadline set by Close; nil until Close is called
	counts        [numOutcomes]atomic.Int64 // number of spans, by Outcome

	// Used only by the goroutine that executes run.
	currentTarget *collectorClient // the client that sent the latest request
	retry         retryState
	batchSize     batchSize
	outage        collectorOutage
	warning       lastWarning
}

// NewSender starts a sender. The caller has to close it.
func NewSender(s *Settings, o Options) *Sender {
	sender := &Sender{opts: o, wake: make(chan struct{}, 1)}
	sender.ctx, sender.stop = context.WithCancel(context.Background())
	sender.Configure(s)
	sender.group.Go("spans", sender.run)
	return sender
}

// Configure replaces the settings. Spans that are already queued are sent to the new address. [O-13]
func (s *Sender) Configure(next *Settings) {
	t := &collectorClient{settings: next, version: s.opts.Version, transport: s.opts.Transport, secrets: newSecretRedactor(next)}
	if t.transport == nil {
		t.transport = newTransport(next.TLS)
	}
	s.queue.resize(next.Queue)
	// Without a timeout, a hung request would keep the sender on these settings forever. The next call to Configure
	// therefore cancels such a request.
	t.ctx, t.cancel = s.ctx, func() {}
	if next.Timeout == conf.OTLPNoTimeout {
		t.ctx, t.cancel = context.WithCancel(s.ctx)
	}
	if old := s.target.Swap(t); old != nil {
		old.cancel()
	}
	s.wakeUp()
}

// Add queues spans and reports whether they all fit; if they do not, none are queued. The caller must not modify the
// spans afterwards. If done is not nil, the sender's goroutine calls it once with the outcome of the spans.
func (s *Sender) Add(spans *tracepb.ResourceSpans, done func(Outcome)) bool {
	return s.AddForAccount("", spans, done)
}

// AddForAccount is like Add, but charges the spans to an account. Each account may use only a share of the queue.
func (s *Sender) AddForAccount(account string, spans *tracepb.ResourceSpans, done func(Outcome)) bool {
	if s.closeDeadline.Load() != nil {
		return false
	}
	taken, look := s.queue.add(account, spans, time.Now(), s.target.Load().settings.Batch, done)
	if look {
		s.wakeUp()
	}
	return taken
}

// HasSpace reports whether the account's share of the queue has space for another traced message. Messages that the
// caller is still converting to spans count as already queued: the caller has accountPending of them for this account,
// and totalPending for all accounts together. [O-6]
func (s *Sender) HasSpace(account string, accountPending, totalPending int) bool {
	return s.queue.hasSpace(account, accountPending, totalPending)
}

// QueueLen returns how many spans are queued.
func (s *Sender) QueueLen() int { return s.queue.len() }

// SpanCount returns how many spans have had the outcome o since the sender was created.
func (s *Sender) SpanCount(o Outcome) int64 { return s.counts[o].Load() }

// Close sends the queued spans, trying each batch once. It returns when the queue is empty or the timeout has
// expired. [O-33]
func (s *Sender) Close(timeout time.Duration) {
	end := time.Now().Add(timeout)
	s.closeDeadline.Store(&end)
	s.wakeUp()
	timer := time.AfterFunc(timeout, s.stop)
	defer timer.Stop()
	s.group.Wait()
	s.stop()
}

func (s *Sender) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// run sends batches until the sender is closed and the queue is empty.
func (s *Sender) run() {
	defer s.closeIdleConns()
	for {
		// Read closeDeadline first, and only then take a batch. AddForAccount accepts no spans after Close, so this
		// order ensures that no queued span is missed.
		closing := s.closeDeadline.Load() != nil
		s.applyNewSettings()
		interval := s.currentTarget.settings.Interval
		if closing {
			interval = 0
		}
		batch, wait := s.queue.takeBatch(s.batchSize.current(time.Now()), interval, time.Now())
		switch {
		case batch != nil:
			s.sendBatch(batch)
		case closing:
			s.outage.end(s.opts.Log, "Spans were lost until the end")
			return
		default:
			s.sleep(wait)
		}
	}
}

// applyNewSettings switches to a new configuration, if there is one, and resets the backoff and the batch size.
func (s *Sender) applyNewSettings() {
	t := s.target.Load()
	if t == s.currentTarget {
		return
	}
	s.closeIdleConns()
	s.currentTarget = t
	s.retry = retryState{}
	s.batchSize = batchSize{configured: t.settings.Batch}
}

func (s *Sender) closeIdleConns() {
	if s.currentTarget == nil || s.opts.Transport != nil {
		return
	}
	if t, ok := s.currentTarget.transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}

// sleep blocks until wait has elapsed or wakeUp is called. A negative wait means no time limit.
func (s *Sender) sleep(wait time.Duration) {
	if wait < 0 {
		<-s.wake
		return
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.wake:
	}
}

// retryTimeout is how long a batch is retried before it is dropped. [O-31]
const retryTimeout = time.Minute

// sendBatch sends a batch, and retries it after temporary failures.
func (s *Sender) sendBatch(batch []queuedSpan) {
	var first time.Time
	for {
		if !s.waitForBackoff() {
			s.recordOutcome(batch, Expired, 0)
			return
		}
		if first.IsZero() {
			first = time.Now()
		}
		a := s.currentTarget.post(batch)
		if a.err != nil && s.currentTarget.ctx.Err() != nil && s.ctx.Err() == nil {
			continue // Configure has canceled the request
		}
		if !a.isRetryable() && !(s.opts.RetryForever && a.isConfigError()) {
			s.finishBatch(batch, a)
			return
		}
		s.retry.scheduleRetry(a, time.Now())
		s.outage.recordFailure(s.opts.Log, s.currentTarget, a)
		if s.closeDeadline.Load() != nil || (!s.opts.RetryForever && s.retry.notBefore.Sub(first) > retryTimeout) {
			s.recordOutcome(batch, Expired, 0)
			return
		}
	}
}

// waitForBackoff waits until a request may be sent. It returns false if the sender is closing
// and there is no time for another request.
func (s *Sender) waitForBackoff() bool {
	for {
		s.applyNewSettings()
		wait := time.Until(s.retry.notBefore)
		switch {
		case s.ctx.Err() != nil:
			return false
		case wait <= 0:
			return true
		}
		if end := s.closeDeadline.Load(); end != nil {
			if !s.retry.fromRetryAfter {
				// While closing, skip the sender's own backoff. Only a Retry-After from the collector is honored.
				return true
			}
			if s.retry.notBefore.After(*end) {
				return false
			}
		}
		s.sleep(wait)
	}
}

// finishBatch records the outcome of a batch after a response that is not retried.
func (s *Sender) finishBatch(batch []queuedSpan, resp response) {
	if !resp.isAccepted() {
		if resp.isTooLarge() {
			s.batchSize.shrink(len(batch), time.Now())
		}
		s.outage.recordFailure(s.opts.Log, s.currentTarget, resp)
		s.recordOutcome(batch, Refused, 0)
		return
	}
	s.retry = retryState{}
	rejected := min(resp.rejectedSpans, len(batch))
	if rejected > 0 {
		s.outage.recordFailure(s.opts.Log, s.currentTarget, resp)
	}
	s.recordOutcome(batch, Sent, rejected)
	if rejected == 0 {
		s.outage.end(s.opts.Log, "Spans reach the collector again")
		s.warning.logIfNew(s.opts.Log, s.currentTarget, resp.errorText, time.Now())
	}
}

// recordOutcome adds the outcome of a batch to the counters, and reports it to the done callbacks that were passed to
// Add.
func (s *Sender) recordOutcome(batch []queuedSpan, o Outcome, rejected int) {
	s.counts[o].Add(int64(len(batch) - rejected))
	s.counts[Rejected].Add(int64(rejected))
	if o != Sent {
		s.outage.lostSpans += len(batch)
	}
	s.outage.lostSpans += rejected
	reportOutcome(batch, o, rejected)
}
