package core

// This file counts in flows the messages that are lost after they have been counted as sent.

import (
	"sync"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/meter"
)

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
	if a.lost.Load() == nil {
		a.lost.CompareAndSwap(nil, &lostFlows{account: a.name, meter: meter.New(&a.flows)})
	}
	l := a.lost.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.meter.Sent(subj).CountDropped(n)
	if !l.isEnlisted {
		l.isEnlisted = true
		a.broker.flowCollector.Enlist(l)
	}
}

// countLost reports false if the client has left.
func (c *Conn) countLost(subj []byte, n int) bool {
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	f := c.sentFlowLocked(subj)
	if f != nil {
		f.CountDropped(n)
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

// lostFlows has an account's lost messages whose sender is not known. It implements flows.Source.
type lostFlows struct {
	account string

	mu         sync.Mutex // guards the fields below
	meter      *meter.Meter
	isEnlisted bool
}

// TakeSamples implements flows.Source.
func (l *lostFlows) TakeSamples() []flows.Sample {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isEnlisted = false
	samples := l.meter.Take(nil, mono.Now())
	for i := range samples {
		samples[i].Key.Account, samples[i].Key.Client = l.account, flows.Other
	}
	return samples
}
