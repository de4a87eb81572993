package jetstream

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// Limits on the number of consumers in a report of the busiest streams. The budget is divided among the reported
// streams, and each stream's share is clamped to the minimum and the maximum.
const (
	busiestConsumersBudget = 300
	minBusiestConsumers    = 3
	maxBusiestConsumers    = 20
)

// streamBacklog is the outstanding work of a stream's consumers.
type streamBacklog struct {
	account         *account
	stream          *stream.Stream
	outstandingMsgs uint64          // messages not yet delivered or not yet acknowledged
	stuck           map[string]bool // see groupStuck
}

// groupStuck returns the names of the consumers that are stuck or have a problem, by account and stream. The empty name
// stands for the stream itself. report may be nil.
func groupStuck(report *api.CauseReport) map[[2]string]map[string]bool {
	stuck := make(map[[2]string]map[string]bool)
	if report == nil {
		return stuck
	}
	add := func(account, streamName, consumerName string) {
		key := [2]string{account, streamName}
		if stuck[key] == nil {
			stuck[key] = make(map[string]bool)
		}
		stuck[key][consumerName] = true
	}
	for i := range report.Stuck {
		c := &report.Stuck[i]
		add(c.Account, c.Stream, c.Consumer)
	}
	for _, p := range report.Problems {
		add(p.Account, p.Stream, p.Consumer)
	}
	return stuck
}

// trueFirst compares two conditions for sorting.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// addBusiestStreams adds the streams with the largest backlogs to a /jsz page. The other streams are left out, because
// there may be thousands of them and the page is polled every few seconds. A stuck consumer comes first even without a
// backlog, as with a misspelled filter, and so does its stream. [I-14]
func addBusiestStreams(p *api.Jsz, accounts []*account, limit int) {
	var all []streamBacklog
	stuck := groupStuck(p.Causes)
	for _, acc := range accounts {
		for _, s := range acc.sortedStreams() {
			b := streamBacklog{account: acc, stream: s, stuck: stuck[[2]string{acc.name, s.Name}]}
			if s.Messages.State().Messages > 0 && s.Inspect(func() { b.outstandingMsgs = s.ConsumerBacklog() }) != nil {
				continue // the stream was closed meanwhile
			}
			all = append(all, b)
		}
	}
	slices.SortStableFunc(all, func(a, b streamBacklog) int {
		return cmp.Or(trueFirst(a.stuck != nil, b.stuck != nil), cmp.Compare(b.outstandingMsgs, a.outstandingMsgs))
	})
	details := make(map[*account]*api.AccountDetail)
	all = all[:min(limit, len(all))]
	for _, b := range all {
		d := details[b.account]
		if d == nil {
			d = b.account.jszDetail(api.JszOptions{})
			details[b.account], p.Details = d, append(p.Details, d)
		}
		if sd := b.describe(min(maxBusiestConsumers, max(minBusiestConsumers, busiestConsumersBudget/len(all))), p.Causes != nil); sd != nil {
			d.Streams = append(d.Streams, sd)
		}
	}
}

// describe returns the details of the stream and its busiest consumers, or nil if the stream was closed.
func (b *streamBacklog) describe(maxConsumers int, addsCauses bool) *api.StreamDetail {
	d := b.account.streamDetail(b.stream, api.JszOptions{})
	var facts []*diagnosis.Facts
	if d == nil || b.stream.Inspect(func() {
		list := b.stream.VisibleConsumers()
		slices.SortStableFunc(list, func(x, y *consumer.Consumer) int {
			return cmp.Or(trueFirst(b.stuck[x.Name()], b.stuck[y.Name()]), cmp.Compare(y.Backlog(), x.Backlog()))
		})
		for _, c := range list[:min(maxConsumers, len(list))] {
			i := c.Info()
			i.Config = nil
			d.Consumers = append(d.Consumers, i)
			if addsCauses {
				facts = append(facts, c.Facts(disclosure.Operator()))
			}
		}
	}) != nil {
		return nil
	}
	d.Waiting, d.Causes = &b.outstandingMsgs, make(map[string]api.Cause)
	for _, f := range facts {
		d.Causes[f.Consumer] = diagnosis.Diagnose(f).Cause
	}
	return d
}
