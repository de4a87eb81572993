package stream

import (
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/headers"
)

// Diverter intercepts each publish before the stream processes it. If it returns true, it has taken over the publish,
// and the stream skips it. m is valid only during the call. The requeued argument is true for a publish that comes from
// RequeuePublishes.
type Diverter func(m catchup.Publish, requeued bool) bool

// Divert installs a Diverter, or removes the current one if d is nil. [JC-40]
func (sm *StateMachine) Divert(d Diverter) { sm.stream.divert = d }

// isDiverted passes a publish to the Diverter and reports whether the Diverter took it. Tracing is disabled in the
// copy that the Diverter gets.
func (s *Stream) isDiverted(it *item) bool {
	m := catchup.Publish{Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload}
	if it.asksForTrace() && len(m.Header) > 0 {
		m.Header = headers.DisableTrace(m.Header)
	}
	return (it.traced == nil || !it.traced.recorder.Only()) && s.divert(m, it.requeued)
}

// RequeuePublishes puts publishes that a Diverter took back into the inbox. They go ahead of the items that have
// arrived since.
func (sm *StateMachine) RequeuePublishes(list []catchup.Publish) {
	b, items := sm.stream.inbox, make([]item, len(list))
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, m := range list {
		items[i] = item{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header, payload: m.Payload, requeued: true}
		b.queuedBytes += items[i].size()
	}
	b.items, b.woken = append(items, b.items...), true
	b.signal()
}
