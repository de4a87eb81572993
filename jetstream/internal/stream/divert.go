package stream

import (
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/headers"
)

// PublishInterceptor intercepts each publish before the stream processes it. If it returns true, it has taken over the
// publish, and the stream skips it. m is valid only during the call. The requeued argument is true for a publish that
// comes from RequeuePublishes.
type PublishInterceptor func(m catchup.PendingPublish, requeued bool) bool

// SetPublishInterceptor installs a PublishInterceptor, or removes the current one if d is nil. [JC-40]
func (sm *StateMachine) SetPublishInterceptor(d PublishInterceptor) { sm.stream.divert = d }

// interceptPublish passes a publish to the PublishInterceptor and reports whether the PublishInterceptor took it.
// Tracing is disabled in the copy that the PublishInterceptor gets.
func (s *Stream) interceptPublish(it *inboxItem) bool {
	m := catchup.PendingPublish{Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload}
	if it.asksForTrace() && len(m.Header) > 0 {
		m.Header = headers.DisableTrace(m.Header)
	}
	return (it.traced == nil || !it.traced.recorder.Only()) && s.divert(m, it.requeued)
}

// RequeuePublishes returns intercepted publishes (see PublishInterceptor) to the inbox. They are processed before the
// items that have arrived since.
func (sm *StateMachine) RequeuePublishes(list []catchup.PendingPublish) {
	b, items := sm.stream.inbox, make([]inboxItem, len(list))
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, m := range list {
		items[i] = inboxItem{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header, payload: m.Payload, requeued: true}
		b.queuedBytes += items[i].size()
	}
	b.items, b.woken = append(items, b.items...), true
	b.signal()
}
