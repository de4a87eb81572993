package stream

import (
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/headers"
)

// maxHeldScopeBytes limits the scope of a message that is held back.
const maxHeldScopeBytes = 4096

// Interceptor intercepts each publish, and each message for a consumer, before the stream processes it. If it returns
// true, it has taken over the message, and the stream skips it. m is valid only during the call. The requeued argument
// is true for a message that comes from Requeue.
type Interceptor func(m catchup.HeldMessage, requeued bool) bool

// SetInterceptor installs an Interceptor, or removes the current one if d is nil. [JC-40]
func (sm *StateMachine) SetInterceptor(d Interceptor) { sm.stream.divert = d }

// intercept passes an item to the Interceptor and reports whether the Interceptor took it. Tracing is disabled in the
// copy of a publish that the Interceptor gets.
func (s *Stream) intercept(it *inboxItem) bool {
	m := it.toHeldMessage()
	if it.asksForTrace() && !it.traced.recorder.IsOnlyForSpans() && len(m.Header) > 0 {
		m.Header = headers.DisableTrace(m.Header)
	}
	return (it.traced == nil || !it.traced.recorder.Only()) && s.divert(m, it.requeued)
}

func (it *inboxItem) toHeldMessage() catchup.HeldMessage {
	m := catchup.HeldMessage{Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload, ForConsumer: it.kind == itemConsumer}
	m.Serial = it.serial
	if it.scope != nil {
		m.Scope = it.scope.Encode(string(it.subject), maxHeldScopeBytes)
	}
	return m
}

// Requeue returns intercepted messages to the inbox. They are processed before the items that have arrived since.
func (sm *StateMachine) Requeue(list []catchup.HeldMessage) {
	items := make([]inboxItem, len(list))
	for i, m := range list {
		items[i] = inboxItem{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header, payload: m.Payload, scope: access.DecodeScope(m.Scope)}
		items[i].serial = m.Serial
		if m.ForConsumer {
			items[i].kind = itemConsumer
		}
	}
	sm.stream.inbox.pushFront(items)
}
