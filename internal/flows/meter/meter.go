package meter

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
)

const (
	// maxFlows limits the flows of one role on a connection.
	maxFlows = 256
	// freeFlows is how many of them do not depend on the budget, so that a flood leaves room for newcomers.
	freeFlows = 4
	// maxIdleTime is how long a flow keeps its place without a message. It is longer than maxRequestAge.
	maxIdleTime = 5 * time.Minute
)

// Meter has the flows of one connection.
type Meter struct {
	account                  *Account
	sent, received, consumed table

	// Since the last Take.
	isSampled, isAwake bool

	lastSent     lastSent
	lastConsumed lastConsumed
	// ephemeralStreams has a bit for each stream, by a hash of its name, on which the client has created an ephemeral
	// consumer.
	ephemeralStreams uint64
}

// table has the flows of one role, by name. A name is a pattern, or a stream. A line feed and the queue or the consumer
// follow if there is one.
type table map[string]*Flow

// New returns a Meter that takes its memory from the account's share of the budget, until Close.
func New(a *Account) *Meter { return &Meter{account: a} }

// Subscription is a subscription that matches a message, on any server.
type Subscription struct {
	Account        string // empty for that of the meter
	Subject, Queue string
	IsConfigured   bool // it is that of a stream or an import
}

// Received returns the flow of a client's subscription to subj, which is getting a message. It has matched the message
// as s, which differs for a stream import. The subscription may keep the flow until its step changes.
func (m *Meter) Received(subj string, s *Subscription) *Flow {
	var buf [2 * flows.MaxPatternBytes]byte
	name := flows.AppendPattern(buf[:0], []byte(subj))
	patternBytes := len(name)
	if s.Queue != "" {
		name = flows.AppendName(append(name, '\n'), s.Queue)
	}
	f := m.ensure(&m.received, name, false)
	f.hasQueue = s.Queue != "" && f.name != flows.Other
	if f.name != flows.Other && flows.IsKept(subj, s.Queue) {
		f.pattern.Declared = f.name[:patternBytes]
	}
	if i := f.ensureSubscription(s); i >= 0 {
		f.interest[i].Messages = 1
	}
	return f
}

// Key returns the subject and the queue of f, which is from Meter.Received.
func (f *Flow) Key() flows.Key { return keyOfName(flows.Receive, f.name) }

func keyOfName(role flows.Role, name string) flows.Key {
	first, second, _ := strings.Cut(strings.ToValidUTF8(name, ""), "\n")
	switch {
	case name == flows.Other:
		return flows.Key{Role: role}.RestOfClient()
	case role == flows.Consume:
		return flows.Key{Role: role, Stream: first, Consumer: second}
	}
	return flows.Key{Role: role, Subject: first, Queue: second}
}

// find returns the named flow, or nil.
func (m *Meter) find(t table, name []byte) *Flow {
	m.wake()
	return t[string(name)]
}

func (m *Meter) wake() {
	if wake := m.account.budget.Wake; !m.isAwake && wake != nil {
		wake()
	}
	m.isAwake = true
}

// ensure returns the named flow, or that of all others if there is no room for it.
func (m *Meter) ensure(t *table, name []byte, hasFailures bool) *Flow {
	if f := m.find(*t, name); f != nil {
		return f
	}
	if m.hasRoom(*t, hasFailures) {
		return m.add(t, string(name))
	}
	if f := (*t)[flows.Other]; f != nil {
		return f
	}
	return m.add(t, flows.Other)
}

func (m *Meter) hasRoom(t table, hasFailures bool) bool {
	isFree := len(t) < freeFlows || (hasFailures && len(t) < 2*freeFlows)
	return isFree || (len(t) < flows.WithReserve(maxFlows, hasFailures) && m.account.hasRoomForFlows(flowBytes, hasFailures))
}

func (m *Meter) add(t *table, name string) *Flow {
	if *t == nil {
		*t = make(table)
	}
	f := &Flow{step: 1, name: name, account: m.account, isSent: t == &m.sent}
	if len(*t) >= freeFlows {
		f.charge(flowBytes)
	}
	(*t)[name] = f
	return f
}

// CountUnread counts the messages that a slow consumer has lost with its connection. The queue does not say whose they
// were, so they go to the subscription that has received most.
func (m *Meter) CountUnread(msgs int) {
	var busiest *Flow
	for _, f := range m.received {
		if busiest == nil || f.counts.Bytes > busiest.counts.Bytes {
			busiest = f
		}
	}
	if busiest != nil {
		busiest.CountLost(msgs)
		busiest.counts.Sampled = busiest.counts.Sampled || len(m.received) > 1
	}
}

// Take appends what was counted since the last call to samples, and gives up the flows that have long been idle. The
// samples lack the account, the client and the instance.
func (m *Meter) Take(samples []flows.Sample, now mono.Time) []flows.Sample {
	samples = m.take(samples, m.sent, flows.Send, now)
	samples = m.take(samples, m.received, flows.Receive, now)
	samples = m.take(samples, m.consumed, flows.Consume, now)
	m.isSampled, m.isAwake = false, false
	m.lastSent.flow, m.lastConsumed.flow = nil, nil // so that the next message wakes the server
	return samples
}

func (m *Meter) take(samples []flows.Sample, t table, role flows.Role, now mono.Time) []flows.Sample {
	for name, f := range t {
		f.commitTimes()
		c := &f.counts
		if c.IsEmpty() {
			if now.Sub(f.usedAt) > maxIdleTime && !f.deliveries.areAwaited(now) {
				t.retire(name)
			}
			continue
		}
		if m.isSampled && f.isSent && c.Messages > c.Requests { // the subjects of requests are never sampled
			c.Sampled = true
		}
		samples = append(samples, flows.Sample{Key: keyOfName(role, name), Counts: *c, Pattern: f.pattern, Interest: f.takeInterest()})
		f.counts, f.usedAt = flows.Counts{}, now
		f.step = f.step%(NoStep-1) + 1
	}
	return samples
}

func (t table) retire(name string) {
	f := t[name]
	f.charge(-f.size)
	*f = Flow{name: name}
	delete(t, name)
}

// Close retires all flows, and discards what has not been taken.
func (m *Meter) Close() {
	for _, t := range []table{m.sent, m.received, m.consumed} {
		for name := range t {
			t.retire(name)
		}
	}
}
