package stream

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/core"
)

const (
	inboxLimit   = 16 << 20
	publishBytes = 128 << 10
)

// fakeInbox simulates the inbox of a stream that processes a fixed number of bytes per second.
type fakeInbox struct {
	mu              sync.Mutex
	backlog         InboxBacklog
	bytesPerSecond  int64
	updatedAt       time.Time
	peakQueuedBytes int64
	err             error
}

func (in *fakeInbox) receive(size int64) (InboxBacklog, error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	b := &in.backlog
	b.Queued = max(b.Queued-int64(time.Since(in.updatedAt).Seconds()*float64(in.bytesPerSecond)), 0) + size
	b.Received, b.Limit = b.Received+size, inboxLimit
	in.updatedAt, in.peakQueuedBytes = time.Now(), max(in.peakQueuedBytes, b.Queued)
	return *b, in.err
}

func (in *fakeInbox) newThrottle() *PublishThrottle {
	return NewPublishThrottle(core.New(new(group.Group), nil), inboxLimit, func() (InboxBacklog, error) { return in.receive(0) })
}

// publish sends size bytes as a connection does, and returns how long that takes.
func (in *fakeInbox) publish(t *PublishThrottle, size int) time.Duration {
	began := time.Now()
	for range size / publishBytes {
		_, _ = in.receive(publishBytes)
		for t.Add(publishBytes); ; {
			relief := t.RetrySignal()
			if relief == nil {
				break
			}
			<-relief
		}
	}
	return time.Since(began)
}

// awaitThrottleExit waits long enough for the throttles' polling goroutines to exit.
func awaitThrottleExit() { <-time.After(time.Minute) }

// All servers are done after 32 s. One whose poll begins in the middle of its window gets half the share of the others,
// so the first may be done after half that time.
func TestServersShareASlowStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer awaitThrottleExit()
		in := &fakeInbox{bytesPerSecond: 8 << 20}
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				if took := in.publish(in.newThrottle(), 32<<20); took < 16*time.Second || took > 33*time.Second {
					t.Errorf("a publisher is done after %v, want 16s to 32s", took)
				}
			})
		}
		wg.Wait()
		in.mu.Lock()
		defer in.mu.Unlock()
		if in.peakQueuedBytes > inboxLimit {
			t.Errorf("the inbox had %d bytes, more than its limit", in.peakQueuedBytes)
		}
	})
}

// A publisher on the stream's own server continues at the moment when the stream takes its input, or stops.
func TestLocalThrottleEndsWithoutDelay(t *testing.T) {
	for name, relieve := range map[string]func(in *inbox){
		"all taken":  func(in *inbox) { in.takeAll(turnInput{}) },
		"most taken": func(in *inbox) { in.take(turnInput{}, 31*publishBytes) },
		"closed":     (*inbox).close,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := core.New(new(group.Group), nil)
				s := &Stream{Env: &Env{Broker: b}, inbox: newInbox(1000, inboxLimit)}
				for range 32 {
					s.inbox.push(inboxItem{payload: make([]byte, publishBytes)})
				}
				s.throttle(b.NewPublisher(core.KindJetStream), 1)
				s.inbox.throttle.Add(inboxLimit)
				synctest.Wait()
				if s.inbox.throttle.RetrySignal() == nil {
					t.Fatal("the publisher does not wait for a stream that is behind")
				}
				relieve(s.inbox)
				synctest.Wait()
				if s.inbox.throttle.RetrySignal() != nil {
					t.Error("the publisher still waits")
				}
			})
		})
	}
}

func TestThrottleGivesUpOnStalledStream(t *testing.T) {
	for name, c := range map[string]struct {
		err  error
		most time.Duration
	}{
		"frozen stream":  {nil, stallTimeout},
		"no leader":      {errors.New("no leader"), stallTimeout},
		"stopped stream": {ErrNoBacklog, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer awaitThrottleExit()
				in := &fakeInbox{err: c.err}
				throttle := in.newThrottle()
				if took := in.publish(throttle, 10*inboxLimit); took < c.most || took > c.most+time.Second {
					t.Errorf("the publisher waits %v, want %v", took, c.most)
				}
				in.mu.Lock()
				in.bytesPerSecond, in.err = inboxLimit, nil
				in.mu.Unlock()
				awaitThrottleExit()
				if took := in.publish(throttle, 10*inboxLimit); c.most > 0 && took < 9*time.Second {
					t.Errorf("once the stream resumes, the publisher takes %v, and is not slowed down", took)
				}
			})
		})
	}
}
