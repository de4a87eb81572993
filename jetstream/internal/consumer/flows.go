package consumer

// This file counts the flows of consumers. It is on the hot path of deliveries and acknowledgements.

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	// maxWorkers limits the pairs of a consumer and a connection that a stream tells apart between two takes.
	maxWorkers = 1024
	// namingTime is how long the counts of a worker on another server wait for the notice that names it.
	namingTime = time.Second
	// randomNameBytes is the length of the names that servers and libraries make up for consumers.
	randomNameBytes = 8
)

// worker is a connection that works for a consumer.
type worker struct {
	consumer           string // see nameInFlows
	name, user, server string
	cid                uint64
	standIn            *core.ClientIdentity // set until it is named; only the stream's goroutine may read through it
}

type workerCounts struct {
	flows.Counts
	since time.Time
}

// flowMeter has what the consumers of one stream have done since the last take. It implements flows.Source.
type flowMeter struct {
	account *core.Account
	stream  string

	mu      sync.Mutex // guards the fields below
	workers map[worker]*workerCounts
	version uint64 // changes when counts are removed from workers
}

// flowCache saves a consumer the search for the counts of the worker that it has last dealt with.
type flowCache struct {
	name    string // see nameInFlows
	client  *core.ClientIdentity
	counts  *workerCounts
	version uint64
}

// backlog is what a consumer found when it began to read messages that were stored earlier.
type backlog struct {
	mirroredAt int64  // when a mirror last got a message while none was pending
	start      int64  // the beginning of the wait that pending belongs to
	pending    uint64 // at the first delivery after start
}

// nameInFlows returns the consumer's name, folded unless it is durable.
func (c *Consumer) nameInFlows() string {
	isRandom := len(c.name) == randomNameBytes && strings.ToLower(c.name) != c.name
	switch {
	case c.cfg.Durable != "":
		return c.name
	case isRandom || c.IsOrdered():
		return "*"
	}
	return flows.FoldName(c.name)
}

// countFlow counts an event. size is that of a delivered message.
func (c *Consumer) countFlow(e *event.Event, size int) {
	isKnownAnswer := e.Client != nil || e.Took > 0
	isIrrelevant := e.IsImplied || e.Kind == event.Removed || (e.Kind == event.Acknowledged && !isKnownAnswer)
	// Mirrors, sources and the streams of MQTT are the servers' own traffic.
	isInternal := IsForMirrorOrSource(c.cfg) || strings.HasPrefix(c.env.Stream, "$MQTT_")
	if isIrrelevant || isInternal || !c.env.Account.Broker().FlowCollector().IsOn() {
		return
	}
	m := c.ensureFlowMeter()
	m.mu.Lock()
	defer m.mu.Unlock()
	cache := &c.flows
	if cache.counts == nil || cache.client != e.Client || cache.version != m.version {
		cache.client, cache.version = e.Client, m.version
		cache.counts = m.ensureLocked(newWorker(cache.name, e.Client))
	}
	n := cache.counts
	switch e.Kind {
	case event.Delivered:
		n.Messages++
		n.Bytes += uint64(size)
		if e.Delivery == 1 {
			c.countWait(&n.Waited, e)
		}
	case event.Acknowledged:
		n.Took.Observe(e.Took, 1)
	case event.Nak, event.Terminated:
		n.Errors++
		if isKnownAnswer {
			n.Took.Observe(e.Took, 1)
		}
	case event.TimedOut:
		n.Errors++
	case event.GivenUp:
		n.Dropped++
	}
}

// countWait counts how long a message has waited for its first delivery. It cannot wait before the consumer is created
// or reset, or before it is in the mirror. The waits of such older messages grow however fast the consumer is, so they
// are left out while it catches up.
func (c *Consumer) countWait(waited *flows.Histogram, e *event.Event) {
	b := &c.evidence.backlog
	start := max(c.findWaitingStart(), b.mirroredAt)
	if b.start != start {
		b.start, b.pending = start, c.pending.n
	}
	sinceStart := time.Duration(e.Time - start)
	if e.Took <= sinceStart || c.pending.n >= b.pending {
		waited.Observe(min(e.Took, sinceStart), 1)
	}
}

func (c *Consumer) ensureFlowMeter() *flowMeter {
	if c.env.meter == nil {
		c.env.meter = &flowMeter{account: c.env.Account, stream: c.env.Stream}
	}
	if c.flows.name == "" {
		c.flows.name = c.nameInFlows()
	}
	return c.env.meter
}

func newWorker(consumer string, id *core.ClientIdentity) worker {
	if !event.IsNamed(id) {
		return worker{consumer: consumer, standIn: id}
	}
	return worker{consumer: consumer, name: id.Name, user: id.User, server: id.Server, cid: cmp.Or(id.ConnID, id.RemoteConnID)}
}

func (m *flowMeter) ensureLocked(w worker) *workerCounts {
	if m.workers[w] == nil && len(m.workers) >= maxWorkers {
		w = worker{consumer: w.consumer, name: flows.Other}
	}
	if m.workers[w] == nil && len(m.workers) >= 2*maxWorkers {
		w.consumer = flows.Other
	}
	if m.workers == nil {
		m.workers = make(map[worker]*workerCounts)
		m.account.Broker().FlowCollector().Enlist(m)
	}
	if m.workers[w] == nil {
		m.workers[w] = &workerCounts{since: time.Now()}
	}
	return m.workers[w]
}

// nameInFlow puts all that was counted for a stand-in down to a client.
func (c *Consumer) nameInFlow(standIn, client *core.ClientIdentity) {
	c.moveCounts(standIn, client, func(from, to *flows.Counts) {
		to.Add(*from)
		*from = flows.Counts{}
	})
}

// nameDeliveryInFlow puts one delivery down to a client, for the members of a queue group share their stand-in. If the
// client's answer has overtaken the notice, that moves too.
func (c *Consumer) nameDeliveryInFlow(seq, delivery uint64, client *core.ClientIdentity) {
	c.moveCounts(c.observer.FindDelivery(seq, delivery).Client, client, func(from, to *flows.Counts) {
		from.MoveMessage(to)
		var state api.ConsumerMessageState
		c.observer.AddAttempts(&state, seq, c.env.Clock.Now())
		for _, a := range state.Attempts {
			isRefused := a.End == api.AttemptRefused || a.End == api.AttemptTerminated
			isAcknowledged := a.End == api.AttemptAcknowledged && !a.Implied
			if a.Delivery == delivery && (isRefused || isAcknowledged) {
				from.MoveAnswer(to, a.Duration, isRefused)
			}
		}
	})
}

// moveCounts calls move with the counts of a stand-in, if it has any, and with those of a client.
func (c *Consumer) moveCounts(standIn, client *core.ClientIdentity, move func(from, to *flows.Counts)) {
	m := c.env.meter
	if m == nil || standIn == nil || !event.IsNamed(client) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	unnamed := worker{consumer: c.flows.name, standIn: standIn}
	from := m.workers[unnamed]
	if from == nil {
		return
	}
	move(&from.Counts, &m.ensureLocked(newWorker(c.flows.name, client)).Counts)
	if from.Messages+from.Errors+from.Dropped+from.Took.Count() == 0 {
		delete(m.workers, unnamed)
		m.version++
	}
}

// TakeSamples implements flows.Source.
func (m *flowMeter) TakeSamples() (samples []flows.Sample) {
	m.mu.Lock()
	taken := m.workers
	m.workers = nil
	m.version++
	for w, n := range taken {
		if w.standIn != nil && time.Since(n.since) < namingTime {
			*m.ensureLocked(w) = *n
			delete(taken, w)
		}
	}
	m.mu.Unlock()
	for w, n := range taken {
		name := cmp.Or(w.name, w.user)
		key := flows.Key{
			Account: m.account.Name(), Role: flows.Consume, Client: name, ByUser: name != w.name, Stream: m.stream, Consumer: w.consumer,
		}
		if name != flows.Other {
			key.Client = flows.FoldName(name)
		}
		samples = append(samples, flows.Sample{Key: key, Instance: flows.Instance{Server: w.server, CID: w.cid, Name: name}, Counts: n.Counts})
	}
	return samples
}
