package consumer

// The consumer of a mirror or source exists only in the leader's memory, and is lost with it. So its deliver subject is
// treated like the reply subject of a waiting pull: it gets "409 Leadership Change", and the consumer is created again
// at once. [JC-149]

import "github.com/midge-nats/midge/jetstream/api"

// isLostWithLeader reports whether a consumer is of that kind. Servers that do not set Sourcing wait for missed
// heartbeats.
func isLostWithLeader(cfg *api.ConsumerConfig) bool { return cfg.Direct && cfg.Sourcing }

// notifyIfLostWithLeader is called when the consumer is opened or closed.
func (c *Consumer) notifyIfLostWithLeader() {
	if isLostWithLeader(c.cfg) {
		c.pulls.notifyPullsChanged(!c.closed)
	}
}

// AnnounceLoss tells a mirror or source that its consumer is about to be closed, and that no leader takes it over.
func (c *Consumer) AnnounceLoss() {
	if isLostWithLeader(c.cfg) {
		c.sendStatus(c.push.subject, api.LeadershipChange)
	}
}
