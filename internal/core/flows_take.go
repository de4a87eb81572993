package core

// This file hands over what the clients' meters have counted.

import (
	"cmp"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/protocol"
)

// CountFlows sets whether the clients' flows are counted. In a new broker they are not. Switching it off discards what
// has not been taken.
func (b *Broker) CountFlows(on bool) {
	if wasOn := b.countsFlows.Swap(on); on || !wasOn {
		return
	}
	b.EachConn(func(c *Conn) bool {
		c.outbound.mu.Lock()
		defer c.outbound.mu.Unlock()
		c.closeMeterLocked()
		return true
	})
	b.TakeFlows()
}

// TakeFlows returns what clients have sent and received since the last call, including the clients that have left. It
// also decides which requests have had no response. Several samples may have the same key and instance, and no instance
// names its server.
func (b *Broker) TakeFlows() []flows.Sample {
	var samples []flows.Sample
	now := mono.Now()
	b.EachConn(func(c *Conn) bool {
		first := len(samples)
		c.outbound.mu.Lock()
		grant := c.grant.Load()
		if c.meter != nil {
			if r := c.openRequests.Load(); r != nil {
				r.table.Expire(now)
			}
			samples = c.meter.Take(samples, now)
		}
		c.outbound.mu.Unlock()
		c.completeSamples(samples[first:], grant)
		return true
	})
	lacksMemory := memlimit.IsFull(true)
	for acc := range b.Accounts() {
		acc.flows.SetLacksMemory(lacksMemory)
		samples = acc.flows.Take(samples, now)
	}
	return samples
}

// NameAccounts sets the AccountName of the flows whose account has one on this server.
func (b *Broker) NameAccounts(list []flows.Flow) {
	for i := range list {
		if acc := b.LookupAccount(list[i].Account); acc != nil && acc.DisplayName() != acc.name {
			list[i].AccountName = acc.DisplayName()
		}
	}
}

// completeSamples adds what a meter does not know. g is the grant that the client had when they were taken.
func (c *Conn) completeSamples(samples []flows.Sample, g *Grant) {
	if len(samples) == 0 {
		return
	}
	name := redact.Truncate(cmp.Or(c.Name(), g.UserName, g.User))
	client, byUser := flows.FoldName(name), name != "" && c.Name() == ""
	for i := range samples {
		s := &samples[i]
		s.Key.Account = g.Account.name
		s.Key.Client, s.Key.ByUser = client, byUser
		s.Instance = flows.Instance{CID: c.id, Name: name}
	}
}

// leaveFlows gives the client's last counts to its account, and counts nothing more until rejoinFlows. Call it on the
// read loop.
func (c *Conn) leaveFlows() {
	c.publisher.commitFlows()
	var samples []flows.Sample
	now, o := mono.Now(), &c.outbound
	o.mu.Lock()
	c.hasLeftFlows = true
	if c.meter != nil {
		// A server that stops keeps the responses until the client has reconnected.
		if r := c.openRequests.Load(); r != nil && !c.isIntercepted() {
			r.table.GiveUp(now)
		}
		if reason, _ := c.Closed(); reason == protocol.SlowConsumerPendingBytes || reason == protocol.SlowConsumerWriteDeadline {
			c.meter.CountUnread(int(o.sent.Msgs - o.writtenMsgs))
		}
		samples = c.meter.Take(nil, now)
		c.closeMeterLocked()
	}
	o.mu.Unlock()
	if len(samples) > 0 {
		c.completeSamples(samples, c.Grant())
		c.Account().flows.Keep(samples, now)
	}
}

// rejoinFlows counts the flows of a client that has logged in again.
func (c *Conn) rejoinFlows() {
	if p := &c.publisher; p.publishState != nil {
		p.flows = publisherFlows{}
	}
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	c.hasLeftFlows = false
}

func (c *Conn) closeMeterLocked() {
	if c.meter == nil {
		return
	}
	c.meter.Close()
	c.meter = nil
	if r := c.openRequests.Load(); r != nil {
		r.table.Shrink()
	}
}
