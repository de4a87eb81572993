package sandbox

import (
	"bytes"
	"cmp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/sandbox/fault"
	"github.com/midge-nats/midge/internal/trace/record/drops"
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
	from                            *core.Conn
	account                         *core.Account
	subject, reply, header, payload []byte
	trace                           *trace.Recorder
	publish, discard                func(*core.Publisher, *core.Msg) // one of them is called
}

func newDelayedMsg(from *core.Conn, m *core.Msg, delay time.Duration) *delayedMsg {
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
	late atomic.Pointer[core.Publisher] // is making a delivery that a fault has delayed already, or nil

	mu      sync.Mutex    // guards the fields below
	msgs    []*delayedMsg // the earliest first
	bytes   int
	changed chan struct{} // wakes the goroutine; nil while it is not running
}

// DelayMsg implements fault.Injector.
func (h *brokerHooks) DelayMsg(c *core.Conn, m *core.Msg, delay time.Duration, publish func(*core.Publisher, *core.Msg)) bool {
	d := newDelayedMsg(c, m, delay)
	d.trace, d.publish = m.Trace, publish
	d.discard = func(p *core.Publisher, m *core.Msg) { h.DropMsg(p, m, new(fault.Effect)) }
	return h.server.delayed.add(d)
}

// delayDelivery copies m, and delivers the copy to sub after the delay. It returns false if the server cannot queue it.
func (q *delayQueue) delayDelivery(p *core.Publisher, sub *core.Subscription, m *core.Msg, delay time.Duration) bool {
	from := m.From
	isImported := m.IsImported()
	shown := bytes.Clone(m.DeliverSubject)
	d := newDelayedMsg(cmp.Or(p.Conn(), sub.Conn()), m, delay)
	d.discard = func(p *core.Publisher, m *core.Msg) { p.RecordDrop(m, drops.InjectedFault, sub.Conn()) }
	d.publish = func(p *core.Publisher, m *core.Msg) {
		m.From, m.DeliverSubject = from, shown
		q.late.Store(p)
		p.DeliverTo(sub, m, isImported)
		q.late.Store(nil)
	}
	return q.add(d)
}

// add adds d to the queue. It returns false if the queue is full or the server is shutting down.
func (q *delayQueue) add(d *delayedMsg) bool {
	b := d.from.Broker()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes+d.size() > maxDelayedBytes || b.IsClosing() {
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

// discardAll drops the messages that injected faults are holding back.
func (q *delayQueue) discardAll() {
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
	wait = time.Until(q.msgs[0].due)
	if wait > 0 {
		return nil, wait
	}
	d, q.msgs[0] = q.msgs[0], nil
	q.msgs = q.msgs[1:]
	q.bytes -= d.size()
	return d, 0
}

// runWithNewPublisher passes the message to handle, with a new Publisher for the client's connection. The connection's
// own Publisher belongs to its read loop, which may have ended.
func (d *delayedMsg) runWithNewPublisher(handle func(*core.Publisher, *core.Msg)) {
	p := d.from.NewPublisher()
	m := p.PushFrame()
	m.Account = d.account
	m.Subject = d.subject
	m.Reply = d.reply
	m.Trace = d.trace
	m.SetContent(d.header, d.payload)
	handle(p, m)
	p.PopFrame()
	p.EndBatch()
}

// publishDelayed delivers m. If m is a request and has no receiver, the client is sent a "no responders" status,
// provided that it enabled no_responders in CONNECT.
func publishDelayed(p *core.Publisher, m *core.Msg) {
	connect := p.Conn().ConnectOptions()
	if p.Publish(m) {
		return
	}
	if len(m.Reply) > 0 && connect != nil && connect.NoResponders {
		p.PublishInternal(m.Account, m.Reply, nil, protocol.AppendNoResponders(nil, m.Subject), nil)
	}
}
