package core

// This file counts the flows that belong to no client of this server.

import (
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/meter"
)

// SharedMeter is a meter that any goroutine may use. It implements flows.Source.
type SharedMeter struct {
	// Immutable after construction. Either client or stream is empty.
	account        *Account
	client, stream string

	mu         sync.Mutex // guards the fields below
	meter      *meter.Meter
	isEnlisted bool
}

// NewStreamMeter returns the meter for what the named stream republishes and copies. It needs no closing.
func (a *Account) NewStreamMeter(stream string) *SharedMeter {
	return &SharedMeter{account: a, stream: stream, meter: meter.New(&a.flows)}
}

// unknownSenders returns the meter for the lost messages whose sender is not known.
func (a *Account) unknownSenders() *SharedMeter { return a.ensureSharedMeter(&a.lost, flows.Other) }

func (a *Account) unseenWorkers() *SharedMeter {
	return a.ensureSharedMeter(&a.unseen, flows.OtherServers)
}

func (a *Account) ensureSharedMeter(at *atomic.Pointer[SharedMeter], client string) *SharedMeter {
	if at.Load() == nil {
		at.CompareAndSwap(nil, &SharedMeter{account: a, client: client, meter: meter.New(&a.flows)})
	}
	return at.Load()
}

// lock locks s in order to count, unless flows are off.
func (s *SharedMeter) lock() bool {
	collector := &s.account.broker.flowCollector
	if !collector.IsOn() {
		return false
	}
	s.mu.Lock()
	if !s.isEnlisted {
		s.isEnlisted = true
		collector.Enlist(s)
	}
	return true
}

// TakeSamples implements flows.Source.
func (s *SharedMeter) TakeSamples() []flows.Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isEnlisted = false
	samples := s.meter.Take(nil, mono.Now())
	if s.client != flows.OtherServers { // nothing is being timed, and nobody would return the budget
		s.meter.Close()
	}
	for i := range samples {
		x := &samples[i]
		x.Key.Account, x.Key.Client = s.account.name, s.client
		if s.stream != "" {
			x.Key.Stream, x.Key.Subject = s.stream, ""
			x.Pattern = flows.Pattern{}
		}
	}
	return samples
}

// CountCopied counts a message that the stream has stored from the named origin.
func (s *SharedMeter) CountCopied(origin string) {
	if s.lock() {
		defer s.mu.Unlock()
		f := s.meter.Copied()
		f.Count(1, 0)
		f.CountStream([]byte(origin))
	}
}

// CountRepublished counts a message that the stream has republished on p.
func (s *SharedMeter) CountRepublished(p *Publisher, subj []byte) {
	if s.lock() {
		defer s.mu.Unlock()
		s.sentFlowLocked(subj, p.cachedBatchStart()).Count(1, 0)
	}
}

// sentFlowLocked is like Conn.sentFlowLocked. Nothing that is needed for the match waits for s.mu.
func (s *SharedMeter) sentFlowLocked(subj []byte, now mono.Time) *meter.Flow {
	if f := s.meter.SentAgain(subj, now); f != nil {
		return f
	}
	if f := s.meter.SentAlike(subj, now); f != nil {
		return f
	}
	x := s.account.matchForFlow(subj, subj)
	defer x.release()
	return s.meter.Sent(subj, &x.Match, now)
}

// CountLost records that n messages that were counted as sent have turned out to reach nobody, or not their stream.
// from is the connection on which they have arrived, or nil. Unless that is a present client of the account, they count
// for flows.Other. Any goroutine may call it.
func (a *Account) CountLost(from *Conn, subj []byte, n int) {
	if len(subj) == 0 || isPlumbing(subj) || !a.broker.flowCollector.IsOn() {
		return
	}
	if from != nil && from.Kind().IsClient() && from.Account() == a && from.countLost(subj, n) {
		return
	}
	if s := a.unknownSenders(); s.lock() {
		defer s.mu.Unlock()
		s.sentFlowLocked(subj, mono.Now()).CountLost(n)
	}
}

// countLost reports false if the client has left.
func (c *Conn) countLost(subj []byte, n int) bool {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	f := c.sentFlowLocked(subj, subj)
	if f != nil {
		f.CountLost(n)
	}
	return f != nil
}

// CountLost counts m in flows as missed by its stream, although a subscription has taken it. A request is left out,
// because its response, or the lack of one, counts as an error.
func (p *Publisher) CountLost(m *Msg) {
	if len(m.Reply) == 0 && !m.IsTraceOnly() {
		m.Account.CountLost(p.conn, m.publishedSubject(), 1)
	}
}
