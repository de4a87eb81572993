package core

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// A panic is a defect of midge, but one request that finds it must not end the server for everybody.
// Code that runs under a guard releases its locks with defer, unless it only reads or sets fields
// while it holds them.

// ErrInternal is the error that a requester gets after a panic. The details are in the log only.
var ErrInternal = errors.New("internal error, see the server's log")

// PanicPrefix begins the line that a recovered panic is logged with.
const PanicPrefix = "Panic in "

// LogPanic logs a recovered panic with its stack. Call it from the deferred function. what names
// the work, and subject what was asked for.
func (b *Broker) LogPanic(what, subject string, value any) {
	b.log.Errorf("%s%s %.256q: %.1024q\n%s", PanicPrefix, what, subject, fmt.Sprint(value), debug.Stack())
}

// Guard calls f, which may publish on p. If f panics, Guard logs that as LogPanic does, discards the
// messages that f was publishing, and returns ErrInternal.
func (p *Publisher) Guard(what, subject string, f func()) (err error) {
	defer p.recoverTo(p.position(), what, subject, &err)
	f()
	return nil
}

// guarded wraps h so that a panic is recovered, and the message counts as not taken. Hot path.
func guarded(h MsgHandler) MsgHandler {
	return func(p *Publisher, s *Subscription, m *Msg) bool {
		var err error
		defer p.recoverTo(p.position(), "the handler of", s.subject, &err)
		return h(p, s, m)
	}
}

// stackPosition records the depths of a publisher's stacks.
type stackPosition struct{ frames, links, queues int }

func (p *Publisher) position() stackPosition {
	if p.publishState == nil {
		return stackPosition{}
	}
	return stackPosition{p.depth, len(p.links), len(p.servedQueues)}
}

// recoverTo recovers from a panic, and unwinds the publisher's stacks. It must be deferred itself.
func (p *Publisher) recoverTo(at stackPosition, what, subject string, err *error) {
	value := recover()
	if value == nil {
		return
	}
	*err = ErrInternal
	p.broker.LogPanic(what, subject, value)
	p.depth = at.frames
	if p.publishState != nil {
		p.forgetLinks(at.links)
		p.servedQueues = p.servedQueues[:at.queues]
	}
}
