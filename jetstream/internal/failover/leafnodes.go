package failover

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// keepInterestOfLeafnodes is called before the subscriptions of the link c are removed. A leafnode sends a message only
// if this server has interest in it, and otherwise reports "no responders" itself. So placeholders stand in for the
// subscriptions of replicated streams, for as long as messages may be held. Pull requests and gets need none, because
// the API is always imported. [JC-140]
func (f *Tracker) keepInterestOfLeafnodes(c *core.Conn) {
	if f.broker.ConnCount(core.KindLeafHub) == 0 {
		return
	}
	ignore := func(*core.Publisher, *core.Subscription, *core.Msg) bool { return false }
	var placeholders []*core.Subscription
	for _, sub := range c.Subscriptions() {
		if !f.needsPlaceholder(sub) {
			continue
		}
		placeholder, err := sub.Account().AddPrivateHandler(sub.Subject(), ignore, core.WithTraceOnly)
		if err == nil { // the subject was valid for the link
			placeholders = append(placeholders, placeholder)
		}
	}
	remove := func() {
		f.pause(holdTimeout)
		for _, sub := range placeholders {
			sub.Account().RemoveHandler(sub)
		}
	}
	if len(placeholders) > 0 && !f.start("jetstream placeholders", remove) {
		f.broker.Go("jetstream placeholders", remove)
	}
}

func (f *Tracker) needsPlaceholder(sub *core.Subscription) bool {
	acc, subj := sub.Account(), []byte(sub.Subject())
	if sub.Queue() != "" {
		return false
	}
	var info *core.StreamInfo
	if subject.HasPrefix(subj, protocol.AckPrefix) {
		name, _ := ParseConsumerSubject(subj)
		info = f.index.LookupName(acc, name)
	} else if found := f.index.Lookup(acc, subj); found != nil && slices.Contains(found.Subjects, sub.Subject()) {
		info = found
	}
	if info == nil || len(acc.Leafnodes()) == 0 {
		return false
	}
	stream := f.cluster.Describe(acc.Name(), info.Name)
	return stream.IsReplicated && stream.CanElect
}
