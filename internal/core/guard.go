package core

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
)

// A panic is a bug in midge, but one request must not crash the server for everybody, so RunWithRecovery recovers from
// it. Code under RunWithRecovery must therefore release its locks with defer. A critical section that only reads or
// sets fields is exempt.

// ErrInternal is the error that a requester gets after a panic. The details are in the log only.
var ErrInternal = errors.New("internal error, see the server's log")

// PanicPrefix is the beginning of the log line for a recovered panic.
const PanicPrefix = "Panic in "

// LogPanic logs a recovered panic with its stack trace. Call it from the deferred function that recovered. The first
// argument is the kind of work that panicked, such as "JetStream API request". The second is the subject or name that
// was being handled.
func (b *Broker) LogPanic(what, subject string, value any) {
	b.log.Errorf("%s%s %.256q: %.1024q\n%s", PanicPrefix, what, subject, fmt.Sprint(value), debug.Stack())
}

// RunWithRecovery calls f, which may publish on p. If f panics, RunWithRecovery logs the panic with LogPanic, discards
// the messages that f was publishing, and returns ErrInternal.
func (p *Publisher) RunWithRecovery(what, subject string, f func()) (err error) {
	defer p.recoverToCheckpoint(p.checkpoint(), what, subject, &err)
	f()
	return nil
}

// withPanicRecovery wraps the handler h so that a panic is recovered and the message is reported as not delivered. It
// also keeps trace-only messages from h, unless opts has WithTraceOnly. Hot path.
func withPanicRecovery(h MsgHandler, opts []HandlerOption) MsgHandler {
	wantsTraceOnly := slices.Contains(opts, WithTraceOnly)
	return func(p *Publisher, s *Subscription, m *Msg) bool {
		if m.IsTraceOnly() && !wantsTraceOnly {
			return true
		}
		var err error
		defer p.recoverToCheckpoint(p.checkpoint(), "the handler of", s.subject, &err)
		if m.Trace != nil {
			return p.deliverTracedToHandler(h, s, m)
		}
		return h(p, s, m)
	}
}

// publisherCheckpoint records how many messages, tracked messages, target links and served queue groups a Publisher
// holds, so that the Publisher can be reset to that state after a panic.
type publisherCheckpoint struct{ frames, tracked, links, queues int }

func (p *Publisher) checkpoint() publisherCheckpoint {
	if p.publishState == nil {
		return publisherCheckpoint{}
	}
	return publisherCheckpoint{p.depth, p.failover.numTracked, len(p.links), len(p.servedQueues)}
}

// recoverToCheckpoint recovers from a panic, logs it, and sets *err to ErrInternal. It also discards the delivery state
// that the publisher has built up since the checkpoint at was taken. It calls recover, so it must be deferred directly.
func (p *Publisher) recoverToCheckpoint(at publisherCheckpoint, what, subject string, err *error) {
	value := recover()
	if value == nil {
		return
	}
	*err = ErrInternal
	p.broker.LogPanic(what, subject, value)
	for p.depth > at.frames {
		p.depth--
		p.frames[p.depth].endSharing()
	}
	if p.publishState != nil {
		p.truncateLinkTargets(at.links)
		p.servedQueues = p.servedQueues[:at.queues]
		for p.failover.numTracked > at.tracked {
			p.failover.untrack()
		}
	}
}
