package jetstream

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Limits on the number of consumers in a report of the busiest streams. The budget is divided among the reported streams,
// and each stream's share is clamped to the minimum and the maximum.
const (
	busiestConsumersBudget = 300
	minBusiestConsumers    = 3
	maxBusiestConsumers    = 20
)

// streamBacklog is the outstanding work of a stream's consumers.
type streamBacklog struct {
	account         *account
	stream          *stream.Stream
	outstandingMsgs uint64 // messages not yet delivered or not yet acknowledged
}

// addBusiestStreams adds the streams with the largest backlogs to a /jsz page. The other streams are left out, because there
// may be thousands of them and the page is polled every few seconds.
func addBusiestStreams(p *api.Jsz, accounts []*account, limit int) {
	var all []streamBacklog
	for _, acc := range accounts {
		for _, s := range acc.sortedStreams() {
			b := streamBacklog{account: acc, stream: s}
			if s.Messages.State().Messages > 0 && s.Inspect(func() { b.outstandingMsgs = s.ConsumerBacklog() }) != nil {
				continue // the stream was closed meanwhile
			}
			all = append(all, b)
		}
	}
	slices.SortStableFunc(all, func(a, b streamBacklog) int { return cmp.Compare(b.outstandingMsgs, a.outstandingMsgs) })
	details := make(map[*account]*api.AccountDetail)
	all = all[:min(limit, len(all))]
	for _, b := range all {
		d := details[b.account]
		if d == nil {
			d = b.account.jszDetail(api.JszOptions{})
			details[b.account], p.Details = d, append(p.Details, d)
		}
		if sd := b.describe(min(maxBusiestConsumers, max(minBusiestConsumers, busiestConsumersBudget/len(all)))); sd != nil {
			d.Streams = append(d.Streams, sd)
		}
	}
}

// describe returns the details of the stream and its busiest consumers, or nil if the stream was closed.
func (b *streamBacklog) describe(maxConsumers int) *api.StreamDetail {
	d := b.account.streamDetail(b.stream, api.JszOptions{})
	if d == nil || b.stream.Inspect(func() {
		list := b.stream.VisibleConsumers()
		slices.SortStableFunc(list, func(x, y *consumer.Consumer) int { return cmp.Compare(y.Backlog(), x.Backlog()) })
		for _, c := range list[:min(maxConsumers, len(list))] {
			i := c.Info()
			i.Config = nil
			d.Consumers = append(d.Consumers, i)
		}
	}) != nil {
		return nil
	}
	d.Waiting = &b.outstandingMsgs
	return d
}
