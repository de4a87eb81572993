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
	b.TakeFlows(func([]flows.Sample) {})
}

// TakeFlows passes to add what clients have done since the last call, including the clients that have left. It also
// decides which requests have had no response, and reports whether some are still open. Several samples may have the
// same key and instance, and no instance names its server. The list is valid only during the call.
func (b *Broker) TakeFlows(add func([]flows.Sample)) (hasOpenRequests bool) {
	var samples []flows.Sample
	now := mono.Now()
	b.EachConn(func(c *Conn) bool {
		samples = samples[:0]
		c.outbound.mu.Lock()
		grant := c.grant.Load()
		if c.meter != nil {
			if r := c.openRequests.Load(); r != nil && r.table.Expire(now) {
				hasOpenRequests = true
			}
			samples = c.meter.Take(samples, now)
		}
		c.outbound.mu.Unlock()
		add(c.completeSamples(samples, grant))
		return true
	})
	b.flowBudget.SetLacksMemory(memlimit.IsFull(true))
	for acc := range b.Accounts() {
		add(acc.flows.Take(samples[:0], now))
	}
	return hasOpenRequests
}

// FlowBytes returns how much of their budget the meters use.
func (b *Broker) FlowBytes() int { return b.flowBudget.Bytes() }

// ListPresentFlows returns the keys of the clients' subscriptions that have had a flow. For each client, it also has a
// key without a role.
func (b *Broker) ListPresentFlows() map[flows.Key]bool {
	present := make(map[flows.Key]bool)
	b.EachConn(func(c *Conn) bool {
		c.outbound.mu.Lock()
		hasMeter := c.meter != nil
		c.outbound.mu.Unlock()
		if !hasMeter {
			return true
		}
		client, _ := c.describeForFlows(c.Grant())
		present[client] = true
		subs := c.Subscriptions()
		c.outbound.mu.Lock()
		defer c.outbound.mu.Unlock()
		for _, s := range subs {
			if s.flow != nil {
				present[withClient(s.flow.Key(), client)] = true
			}
		}
		return true
	})
	return present
}

// NameAccounts sets the AccountName of the flows whose account has one on this server.
func (b *Broker) NameAccounts(list []flows.Flow) {
	for i := range list {
		if acc := b.LookupAccount(list[i].Account); acc != nil && acc.DisplayName() != acc.name {
			list[i].AccountName = acc.DisplayName()
		}
	}
}

// describeForFlows returns the client's part of the keys of its flows, and its name. g is its grant.
func (c *Conn) describeForFlows(g *Grant) (client flows.Key, name string) {
	name = redact.Truncate(cmp.Or(c.Name(), g.UserName, g.User))
	return flows.Key{Account: g.Account.name, Client: flows.FoldName(name), ByUser: name != "" && c.Name() == ""}, name
}

func withClient(key, client flows.Key) flows.Key {
	key.Account = client.Account
	key.Client, key.ByUser = client.Client, client.ByUser
	return key
}

// completeSamples adds what a meter does not know. g is the grant that the client had when they were taken.
//
// It appends a sample for each consumer of another account, which must have its totals but not the worker's name.
func (c *Conn) completeSamples(samples []flows.Sample, g *Grant) []flows.Sample {
	if len(samples) == 0 {
		return samples
	}
	client, name := c.describeForFlows(g)
	for i := range len(samples) {
		s := &samples[i]
		s.Key, s.Instance = withClient(s.Key, client), flows.Instance{CID: c.id, Name: name}
		if s.Key.Role == flows.Consume && len(s.Interest) > 0 {
			exported := flows.Sample{Key: withClient(s.Key, flows.Key{Account: s.Interest[0].Account, Client: flows.OtherAccounts})}
			exported.Counts.Add(s.Counts)
			samples = append(samples, exported)
		}
	}
	return samples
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
		c.Account().flows.Keep(c.completeSamples(samples, c.Grant()), now)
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
