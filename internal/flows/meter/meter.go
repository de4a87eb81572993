package meter

import (
	"bytes"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
)

const (
	// maxFlows limits the flows of one role on a connection.
	maxFlows = 256
	// freeFlows is how many of them do not depend on the account's budget, so that a flood leaves room for newcomers.
	freeFlows = 4
	// maxIdleTime is how long a flow keeps its place without a message. It is longer than maxRequestAge.
	maxIdleTime = 5 * time.Minute
)

// Flow has the counts of one flow on one connection.
type Flow struct {
	isRetired bool
	counts    flows.Counts // since the last Take

	usedAt  mono.Time     // the last Take that found any counts
	slowest time.Duration // of the responses that have been added to counts.Took

	// The latest responses that took the same time, as those of one batch do. They are not in counts.Took yet.
	lastTime time.Duration
	numTimes uint64

	isSent       bool // its role is flows.Send
	hasQueue     bool
	hasResponded bool
	isListener   bool // it has let a request pass, and has never responded to one
}

// IsLive reports whether f, which may be nil, still counts. Otherwise its holder has to ask the Meter again.
func (f *Flow) IsLive() bool { return f != nil && !f.isRetired }

// Count counts messages and their total size.
func (f *Flow) Count(msgs, size int) {
	f.counts.Messages += uint64(msgs)
	f.counts.Bytes += uint64(size)
}

// CountDropped records that some of the messages were dropped.
func (f *Flow) CountDropped(msgs int) { f.counts.Dropped += uint64(msgs) }

// CountRequest records that one of the messages awaits a response.
func (f *Flow) CountRequest() { f.counts.Requests++ }

// CountUndelivered records that one of the requests was dropped.
func (f *Flow) CountUndelivered() {
	f.counts.Dropped++
	f.counts.Errors++
}

func (f *Flow) countTime(d time.Duration) {
	if d != f.lastTime {
		f.commitTimes()
		f.lastTime = d
	}
	f.numTimes++
}

func (f *Flow) commitTimes() {
	if f.numTimes > 0 {
		f.counts.Took.Observe(f.lastTime, f.numTimes)
		f.slowest, f.numTimes = max(f.slowest, f.lastTime), 0
	}
}

// Meter has the flows of one connection.
type Meter struct {
	account        *Account
	sent, received table
	isSampled      bool // since the last Take

	// The result of the last call of Sent, because most clients repeat their subjects.
	lastSubject []byte
	lastFlow    *Flow
}

// table has the flows of one role, by pattern. A line feed and the queue follow the pattern if there is one.
type table map[string]*Flow

// New returns a Meter that takes its memory from the account's budget, until Close.
func New(a *Account) *Meter { return &Meter{account: a} }

// SentAgain is a fast Sent for the same subject as in its last call, and returns nil for any other. m may be nil.
func (m *Meter) SentAgain(subject []byte) *Flow {
	if m != nil && m.lastFlow.IsLive() && bytes.Equal(subject, m.lastSubject) {
		return m.lastFlow
	}
	return nil
}

// Sent returns the flow of the messages that the client publishes to subject.
func (m *Meter) Sent(subject []byte) *Flow {
	var buf [flows.MaxPatternBytes]byte
	f := m.ensure(&m.sent, flows.AppendPattern(buf[:0], subject))
	f.isSent = true
	if len(subject) <= flows.MaxPatternBytes {
		m.lastSubject, m.lastFlow = append(m.lastSubject[:0], subject...), f
	}
	return f
}

// Received returns the flow of a subscription, which should keep it.
func (m *Meter) Received(subject, queue string) *Flow {
	var buf [flows.MaxPatternBytes]byte
	name := flows.AppendPattern(buf[:0], []byte(subject))
	if queue != "" {
		name = append(append(name, '\n'), flows.FoldName(queue)...)
	}
	return m.ensure(&m.received, name)
}

// ensure returns the named flow, or that of all others if there is no room for it.
func (m *Meter) ensure(t *table, name []byte) *Flow {
	if f := (*t)[string(name)]; f != nil {
		return f
	}
	if *t == nil {
		*t = make(table)
	}
	key := flows.Other
	if len(*t) < freeFlows || (len(*t) < maxFlows && m.account.hasRoomForFlow()) {
		key = string(name)
	} else if f := (*t)[key]; f != nil {
		return f
	}
	f := &Flow{hasQueue: strings.Contains(key, "\n")}
	(*t)[key] = f
	m.account.numFlows.Add(1)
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
		busiest.CountDropped(msgs)
		busiest.counts.Sampled = busiest.counts.Sampled || len(m.received) > 1
	}
}

// Take appends what was counted since the last call to samples, and gives up the flows that have long been idle. The
// samples lack the account, the client and the instance.
func (m *Meter) Take(samples []flows.Sample, now mono.Time) []flows.Sample {
	samples = m.take(samples, m.sent, flows.Send, now)
	samples = m.take(samples, m.received, flows.Receive, now)
	m.isSampled = false
	return samples
}

func (m *Meter) take(samples []flows.Sample, t table, role flows.Role, now mono.Time) []flows.Sample {
	for name, f := range t {
		f.commitTimes()
		c := &f.counts
		if c.Messages+c.Dropped+c.Errors+c.Ignored == 0 && len(c.Took.Counts) == 0 {
			if now.Sub(f.usedAt) > maxIdleTime {
				m.retire(t, name)
			}
			continue
		}
		if m.isSampled && f.isSent && c.Messages > c.Requests { // the subjects of requests are never sampled
			c.Sampled = true
		}
		subject, queue, _ := strings.Cut(name, "\n")
		samples = append(samples, flows.Sample{Key: flows.Key{Role: role, Subject: subject, Queue: queue}, Counts: *c})
		f.counts, f.usedAt = flows.Counts{}, now
	}
	return samples
}

func (m *Meter) retire(t table, name string) {
	*t[name] = Flow{isRetired: true}
	delete(t, name)
	m.account.numFlows.Add(-1)
}

// Close retires all flows, and discards what has not been taken.
func (m *Meter) Close() {
	for _, t := range []table{m.sent, m.received} {
		for name := range t {
			m.retire(t, name)
		}
	}
}
