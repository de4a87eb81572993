package stream

import (
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/headers"
)

// Diverter sees each publish before the stream does, and reports whether it takes the publish. m is
// valid during the call only. again is set for a publish that PutBack has requeued.
type Diverter func(m catchup.Publish, again bool) bool

// Divert installs a Diverter, nil for none. [JC-40]
func (sm *StateMachine) Divert(d Diverter) { sm.stream.divert = d }

// isDiverted offers a publish to the Diverter. Its trace does not go with it.
func (s *Stream) isDiverted(it *item) bool {
	m := catchup.Publish{Subject: it.subject, Reply: it.reply, Header: it.header, Payload: it.payload}
	if it.trace != nil && len(m.Header) > 0 {
		m.Header = headers.DisableTrace(m.Header)
	}
	return (it.trace == nil || !it.trace.Only()) && s.divert(m, it.again)
}

// PutBack queues publishes that were diverted, in front of all that have arrived since.
func (sm *StateMachine) PutBack(list []catchup.Publish) {
	b, items := sm.stream.inbox, make([]item, len(list))
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, m := range list {
		items[i] = item{kind: itemPublish, subject: m.Subject, reply: m.Reply, header: m.Header, payload: m.Payload, again: true}
		b.bytes += items[i].size()
	}
	b.items, b.woken = append(items, b.items...), true
	b.signal()
}
