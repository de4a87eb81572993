package stream

// This file is on the hot path of message handling.

import (
	"github.com/midge-nats/midge/internal/core"
)

// throttle slows down a publisher on this server if the stream is falling behind. size is the size in bytes of the
// message that the publisher has just queued. [J-30]
func (s *Stream) throttle(p *core.Publisher, size int) {
	in := s.inbox
	if b, _ := in.backlog(); b.IsBelowThrottleThreshold() {
		return
	}
	in.throttleOnce.Do(func() {
		in.throttle = NewPublishThrottle(s.Env.Broker, in.maxBytes, s.InboxBacklog)
		in.throttle.progress = &in.progress
	})
	if in.throttle.Add(size) {
		p.Throttle(in.throttle)
	}
}

// InboxBacklog returns how far the stream is behind its publishers, or ErrNoBacklog if it has
// stopped. Any goroutine may call it.
func (s *Stream) InboxBacklog() (InboxBacklog, error) {
	b, open := s.inbox.backlog()
	if !open {
		return b, ErrNoBacklog
	}
	return b, nil
}
