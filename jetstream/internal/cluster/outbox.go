package cluster

import (
	"sync"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/core"
)

// outbox holds the messages for other servers that the groups have produced in one round of work. They are sent after
// raftDriver.runMu has been released.
type outbox struct {
	text     []byte // the messages, one after another
	messages []outboxMessage
}

type outboxMessage struct {
	server string
	end    int // the offset in outbox.text at which the message ends
}

// idleOutboxes has empty outboxes, whose buffers can be reused.
var idleOutboxes = sync.Pool{New: func() any { return new(outbox) }}

// drain passes the messages to send, in order, and recycles the outbox.
func (o *outbox) drain(p *core.Publisher, send func(p *core.Publisher, server string, message []byte)) {
	start := 0
	for _, m := range o.messages {
		send(p, m.server, o.text[start:m.end])
		start = m.end
	}
	o.text, o.messages = bufpool.Trim(o.text), o.messages[:0]
	idleOutboxes.Put(o)
}
