package stream

import (
	"errors"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
)

// InboxBacklog describes the inbox of a stream's leader. All sizes are in bytes.
type InboxBacklog struct {
	Server   string `json:"server,omitempty"` // name of the leader's server
	Received int64  `json:"received"`         // all bytes received since the stream was opened on Server
	Queued   int64  `json:"queued"`           // bytes that are in the inbox now
	Limit    int64  `json:"limit"`            // publishes may be refused when Queued would exceed this
}

const (
	// Throttling begins when the leader's inbox is filled to 1/queueDivisor of its limit. After that, each server may
	// send another 1/windowDivisor of the limit before its publishers wait. That amount is the server's window. The
	// rest of the inbox has space for the windows of 14 servers.
	queueDivisor  = 8
	windowDivisor = 16
	// A server asks the leader for its backlog after it has used 1/pollDivisor of its send window. The response then
	// usually arrives before any publisher has to wait.
	pollDivisor = 4

	// stallTimeout is how long publishers wait for a stream that makes no progress.
	stallTimeout = 5 * time.Second
	// backlogPollInterval is how often a leader on another server is asked for its backlog.
	backlogPollInterval = 5 * time.Millisecond
)

// IsBelowThrottleThreshold reports whether the queue is so short that publishers need not wait.
func (b *InboxBacklog) IsBelowThrottleThreshold() bool { return b.hasProcessedMostOf(b.Received) }

// hasProcessedMostOf reports whether the stream has processed nearly all of the first n bytes that it received. For a
// waiting publisher, n is the value of b.Received at the start of the wait. Waiting for a short queue instead could
// starve that publisher, because other publishers can keep the queue long.
func (b *InboxBacklog) hasProcessedMostOf(n int64) bool {
	return b.processedBytes()+b.Limit/queueDivisor >= n
}

func (b *InboxBacklog) processedBytes() int64 { return b.Received - b.Queued }

// ErrNoBacklog means that the backlog cannot be obtained and that retrying will not help, because the stream has
// stopped.
var ErrNoBacklog = errors.New("the stream reports no backlog")

// PublishThrottle limits how far the publishers of one server get ahead of one stream. It implements
// core.Throttle. Any goroutine may use it.
type PublishThrottle struct {
	// Immutable after construction.
	broker       *core.Broker
	maxBytes     int
	fetchBacklog func() (InboxBacklog, error)
	progress     *wake.Signal // notified when the backlog shrinks or the stream stops; nil if the stream may be on another server

	lastBacklog InboxBacklog // the latest backlog fetched; owned by the polling goroutine

	mu               sync.Mutex    // guards the fields below
	window           int64         // the limit for unconfirmedBytes; publishers wait when it is reached
	unconfirmedBytes int64         // bytes sent that the stream is not yet known to have processed
	polling          bool          // pollBacklog is running
	stalled          bool          // the stream makes no progress, so publishers do not wait and may be refused
	retrySignal      chan struct{} // closed to wake waiting publishers; nil if there are none
}

// NewPublishThrottle returns a throttle for a stream whose inbox holds up to maxBytes bytes. The fetch function gets
// the backlog of the stream's leader, and may block for a few seconds.
func NewPublishThrottle(b *core.Broker, maxBytes int, fetch func() (InboxBacklog, error)) *PublishThrottle {
	return &PublishThrottle{broker: b, maxBytes: maxBytes, window: windowFor(maxBytes), fetchBacklog: fetch}
}

func windowFor(maxBytes int) int64 { return max(paceLimit(maxBytes)/windowDivisor, 1) }

// Add records that a message of the given size was sent to the stream, and reports whether its publisher has to wait.
func (t *PublishThrottle) Add(size int) (wait bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unconfirmedBytes += int64(size)
	if !t.polling && t.isPollDueLocked() {
		t.polling = true
		t.broker.Go("stream throttle", t.pollBacklog)
	}
	return t.isWindowFullLocked()
}

func (t *PublishThrottle) isPollDueLocked() bool { return t.unconfirmedBytes > t.window/pollDivisor }
func (t *PublishThrottle) isWindowFullLocked() bool {
	return t.unconfirmedBytes >= t.window && !t.stalled
}

// RetrySignal implements core.Throttle.
func (t *PublishThrottle) RetrySignal() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isWindowFullLocked() {
		return nil
	}
	if t.retrySignal == nil {
		t.retrySignal = make(chan struct{})
	}
	return t.retrySignal
}

// pollBacklog polls the stream's backlog. Each time the stream has caught up, it lowers t.unconfirmedBytes and wakes
// the waiting publishers. It runs on its own goroutine, and returns when few bytes are left unconfirmed.
func (t *PublishThrottle) pollBacklog() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.isPollDueLocked() {
		sent := t.unconfirmedBytes
		t.mu.Unlock()
		caughtUp := t.awaitCatchUp()
		t.mu.Lock()
		t.unconfirmedBytes, t.stalled = t.unconfirmedBytes-sent, !caughtUp
		t.window = windowFor(t.maxBytes)
		if t.retrySignal != nil {
			close(t.retrySignal)
			t.retrySignal = nil
		}
	}
	t.polling = false
}

// awaitCatchUp waits until the stream has processed nearly all the bytes that it has received so far. It returns false
// if the stream makes no progress, or has no leader, for stallTimeout.
func (t *PublishThrottle) awaitCatchUp() bool {
	var goal *InboxBacklog
	var progressed <-chan struct{}
	for deadline := time.Now().Add(stallTimeout); time.Now().Before(deadline); awaitProgress(progressed, deadline) {
		if t.progress != nil {
			progressed = t.progress.Next()
		}
		b, err := t.fetchBacklog()
		if errors.Is(err, ErrNoBacklog) {
			return false
		} else if err != nil {
			continue
		}
		if goal == nil || b.Server != goal.Server || b.Received < goal.Received {
			goal = &b
		}
		moved := b.Server != t.lastBacklog.Server || b.processedBytes() != t.lastBacklog.processedBytes()
		t.lastBacklog = b
		if b.hasProcessedMostOf(goal.Received) {
			return true
		}
		if moved {
			deadline = time.Now().Add(stallTimeout)
			t.mu.Lock()
			t.stalled = false
			t.mu.Unlock()
		}
	}
	return false
}

// awaitProgress waits until progressed is closed, or until the deadline. If progressed is nil, it waits for
// backlogPollInterval.
func awaitProgress(progressed <-chan struct{}, deadline time.Time) {
	wait := backlogPollInterval
	if progressed != nil {
		wait = time.Until(deadline)
	}
	select {
	case <-progressed:
	case <-time.After(wait):
	}
}
