package consumer

// A worker's own server counts its flow. This file adds what no worker sees, and tells the publishers' servers the
// consumer's filters.

import (
	"cmp"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/event"
)

// maxWorkers limits the pairs of a consumer and a connection that a stream tells apart between two takes.
const maxWorkers = 256

// worker is a connection that works for a consumer. The zero client stands for the consumer as a whole.
type worker struct {
	consumer           string
	isEphemeral        bool
	name, user, server string
	cid                uint64
}

// flowMeter has the failures of one stream's consumers since the last take. It implements flows.Source.
type flowMeter struct {
	account *core.Account
	stream  string

	mu      sync.Mutex // guards workers
	workers map[worker]*flows.Counts
}

// isInFlows reports whether c is of a user. Mirrors, sources and the streams of MQTT are the servers' own traffic.
func (c *Consumer) isInFlows() bool {
	return !IsForMirrorOrSource(c.cfg) && !strings.HasPrefix(c.env.Stream, "$MQTT_")
}

// announceFilters subscribes to flows.FilterPrefix with each of the consumer's present filters.
func (c *Consumer) announceFilters() {
	c.withdrawFilters()
	if c.cfg.Durable == "" || !c.isInFlows() { // the filter of any other may be about one person, and is not kept
		return
	}
	refuse := func(*core.Publisher, *core.Subscription, *core.Msg) bool { return false }
	for _, filter := range c.Filters() {
		if sub, err := c.env.Account.AddHandler(flows.FilterPrefix+filter, "", refuse, core.WithBatchedInterest); err == nil {
			c.filterSubs = append(c.filterSubs, sub)
		}
	}
}

func (c *Consumer) withdrawFilters() {
	for _, sub := range c.filterSubs {
		c.env.Account.RemoveHandler(sub)
	}
	c.filterSubs = nil
}

// NeedsEachMessage reports whether it is a loss if c misses a message. Nobody relies on a temporary reader getting all,
// nor on what comes before a consumer's start time.
func (c *Consumer) NeedsEachMessage() bool {
	startsLater := c.cfg.OptStartTime != nil && c.cfg.OptStartTime.After(c.now())
	return c.cfg.Durable != "" && c.isInFlows() && !startsLater
}

// CountRemovedUnread counts messages that a limit has removed before their delivery.
func (c *Consumer) CountRemovedUnread(n uint64) { c.countInFlow(nil, flows.Counts{Dropped: n}) }

// countInFlow adds counts to the flow of the client that has had the message, which may be nil.
func (c *Consumer) countInFlow(client *core.ClientIdentity, counts flows.Counts) {
	if !c.isInFlows() || !c.env.Account.Broker().FlowCollector().IsOn() {
		return
	}
	if c.env.meter == nil {
		c.env.meter = &flowMeter{account: c.env.Account, stream: c.env.Stream}
	}
	w := worker{consumer: c.name, isEphemeral: c.cfg.Durable == ""}
	if event.IsNamed(client) {
		w.name, w.user = client.Name, client.User
		w.server, w.cid = client.Server, cmp.Or(client.ConnID, client.RemoteConnID)
	}
	c.env.meter.add(w, counts)
}

func (m *flowMeter) add(w worker, counts flows.Counts) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.workers[w] == nil && len(m.workers) >= maxWorkers {
		w = worker{consumer: w.consumer, isEphemeral: w.isEphemeral}
	}
	if m.workers[w] == nil && len(m.workers) >= 2*maxWorkers {
		w = worker{consumer: flows.Other}
	}
	if m.workers == nil {
		m.workers = make(map[worker]*flows.Counts)
		m.account.Broker().FlowCollector().Enlist(m)
	}
	if m.workers[w] == nil {
		m.workers[w] = new(flows.Counts)
	}
	m.workers[w].Add(counts)
}

// TakeSamples implements flows.Source.
func (m *flowMeter) TakeSamples() (samples []flows.Sample) {
	m.mu.Lock()
	taken := m.workers
	m.workers = nil
	m.mu.Unlock()
	for w, counts := range taken {
		name := cmp.Or(w.name, w.user)
		key := flows.Key{
			Account: m.account.Name(), Role: flows.Consume, Client: flows.FoldName(name), ByUser: name != w.name,
			Stream: m.stream, Consumer: string(flows.AppendConsumer(nil, []byte(w.consumer), w.isEphemeral)),
		}
		if w.server == "" && w.cid == 0 {
			key.Client = flows.Other
		}
		samples = append(samples, flows.Sample{Key: key, Instance: flows.Instance{Server: w.server, CID: w.cid, Name: name}, Counts: *counts})
	}
	return samples
}
