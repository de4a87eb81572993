package core

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

const (
	// maxDelayedBytes limits the memory of the messages that injected faults hold back on one server.
	maxDelayedBytes = 256 << 20
	// delayedMsgOverhead is the estimated memory of a delayed message's trace and bookkeeping, in bytes.
	delayedMsgOverhead = 2 << 10
)

// delayedMsg is a copy of a message that an injected fault holds back.
type delayedMsg struct {
	due                             time.Time
	from                            *Conn
	account                         *Account
	subject, reply, header, payload []byte
	trace                           *trace.Recorder
	publish, discard                func(*Publisher, *Msg) // one of them is called
}

func newDelayedMsg(from *Conn, m *Msg, delay time.Duration) *delayedMsg {
	return &delayedMsg{
		due: time.Now().Add(delay), from: from, account: m.Account,
		subject: bytes.Clone(m.Subject), reply: bytes.Clone(m.Reply), header: bytes.Clone(m.Header()), payload: bytes.Clone(m.Payload()),
	}
}

func (d *delayedMsg) size() int {
	return delayedMsgOverhead + len(d.subject) + len(d.reply) + len(d.header) + len(d.payload)
}

// delayQueue holds a server's delayed messages. One goroutine publishes them all, so that messages with the same delay
// keep their order. That goroutine runs only while the queue has messages.
type delayQueue struct {
	mu      sync.Mutex    // guards the fields below
	msgs    []*delayedMsg // the earliest first
	bytes   int
	changed chan struct{} // wakes the goroutine; nil while it is not running
}

// DelayMsg copies m, a message of the client c that the sandbox records, and calls publish with the copy after the
// delay. It returns false if the queue is full or the server is shutting down.
func (b *Broker) DelayMsg(c *Conn, m *Msg, delay time.Duration, publish func(*Publisher, *Msg)) bool {
	d := newDelayedMsg(c, m, delay)
	d.trace, d.publish, d.discard = m.Trace, publish, func(p *Publisher, m *Msg) { p.DropForFault(m, new(Fault)) }
	return b.queueDelayed(d)
}

// queueDelayed adds d to the queue. It returns false if the queue is full or the server is shutting down.
func (b *Broker) queueDelayed(d *delayedMsg) bool {
	q := &b.delayed
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+d.size() > maxDelayedBytes || b.closeAllReason.Load() != 0 {
		return false
	}
	if d.trace != nil {
		d.trace.Hold()
	}
	q.bytes += d.size()
	q.msgs = slices.Insert(q.msgs, sort.Search(len(q.msgs), func(i int) bool { return q.msgs[i].due.After(d.due) }), d)
	if q.changed == nil {
		changed := make(chan struct{}, 1)
		q.changed = changed
		b.Go("delayed messages", func() { q.run(changed) })
	}
	q.wakeLocked()
	return true
}

// DiscardDelayed drops the messages that injected faults are holding back.
func (b *Broker) DiscardDelayed() {
	q := &b.delayed
	q.mu.Lock()
	msgs := q.msgs
	q.msgs, q.bytes = nil, 0
	q.wakeLocked()
	q.mu.Unlock()
	for _, d := range msgs {
		d.runWithNewPublisher(d.discard)
	}
}

func (q *delayQueue) wakeLocked() {
	select {
	case q.changed <- struct{}{}:
	default:
	}
}

// run publishes each message when it is due, and returns when the queue is empty.
func (q *delayQueue) run(changed <-chan struct{}) {
	for {
		switch d, wait := q.popDue(); {
		case d != nil:
			d.runWithNewPublisher(d.publish)
		case wait == 0:
			return
		default:
			select {
			case <-changed:
			case <-time.After(wait):
			}
		}
	}
}

// popDue removes and returns the first message if it is due, or else returns the time until it is due. If the queue is
// empty, both results are zero and the goroutine must end.
func (q *delayQueue) popDue() (d *delayedMsg, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.msgs) == 0 {
		q.changed = nil
		return nil, 0
	}
	if wait = time.Until(q.msgs[0].due); wait > 0 {
		return nil, wait
	}
	d, q.msgs[0] = q.msgs[0], nil
	q.msgs = q.msgs[1:]
	q.bytes -= d.size()
	return d, 0
}

// runWithNewPublisher passes the message to handle, with a new Publisher for the client's connection. The connection's own Publisher
// belongs to its read loop, which may have ended.
func (d *delayedMsg) runWithNewPublisher(handle func(*Publisher, *Msg)) {
	p := new(Publisher)
	p.init(d.from.broker, d.from, d.from.Kind())
	m := p.PushFrame()
	m.Account, m.Subject, m.Reply, m.Trace = d.account, d.subject, d.reply, d.trace
	m.SetContent(d.header, d.payload)
	handle(p, m)
	p.PopFrame()
	p.EndBatch()
}

// publishDelayed delivers m. If m is a request and has no receiver, the client is sent a "no responders" status,
// provided that it enabled no_responders in CONNECT.
func (p *Publisher) publishDelayed(m *Msg) {
	if connect := p.conn.connect.Load(); !p.Publish(m) && len(m.Reply) > 0 && connect != nil && connect.NoResponders {
		p.PublishInternal(m.Account, m.Reply, nil, protocol.AppendNoResponders(nil, m.Subject), nil)
	}
}
