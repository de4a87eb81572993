package consumer

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/store"
)

// A leader that gives up its stream in an orderly way passes on what its consumers have only in memory, so that their
// clients notice nothing. [JC-122]

const (
	// maxHandoverPullBytes is the approximate size of the pulls in one Handover, which has to fit into a request
	// between servers.
	maxHandoverPullBytes = 128 << 10
	// pullOverheadBytes is the approximate size of an encoded pull without its reply subject.
	pullOverheadBytes = 256
	// maxHandoverRedeliveries limits Handover.Redeliveries. The other messages are redelivered when their ack wait
	// ends.
	maxHandoverRedeliveries = 10_000
)

// Handover is the state of a consumer that is not in the stream's store. A consumer with many pulls has several.
// Deadlines are durations, because the clocks of two servers may differ.
type Handover struct {
	Name string `json:"name"`
	// Meta and Delivered are set for a direct consumer, of which the store has nothing.
	Meta      *layout.ConsumerMeta `json:"meta,omitempty"`
	Delivered store.SeqPair        `json:"delivered,omitzero"`

	Redeliveries []uint64      `json:"redeliveries,omitempty"` // the stream sequences that are queued for redelivery
	HeartbeatIn  time.Duration `json:"heartbeat_in,omitempty"` // of a push consumer
	PinID        string        `json:"pin,omitempty"`
	PinnedSince  time.Time     `json:"pinned_since,omitzero"`
	Pulls        []HandedPull  `json:"pulls,omitempty"`
}

// HandedPull is what is left of a waiting pull request.
type HandedPull struct {
	Request     pullRequest   `json:"request"`
	Reply       []byte        `json:"reply"`
	MsgsLeft    int           `json:"msgs_left"`
	BytesLeft   int           `json:"bytes_left,omitempty"`
	Delivered   int           `json:"delivered,omitempty"`
	ExpiresIn   time.Duration `json:"expires_in,omitempty"` // 0 for never
	HeartbeatIn time.Duration `json:"heartbeat_in,omitempty"`
}

// IsEmpty reports whether the consumer's next leader needs nothing from h.
func (h *Handover) IsEmpty() bool {
	return h.Meta == nil && h.HeartbeatIn == 0 && h.PinID == "" && len(h.Redeliveries)+len(h.Pulls) == 0
}

// ListWaitingSubjects returns the subjects that must be told of the change of leader if no leader takes h over.
func (h *Handover) ListWaitingSubjects() (subjects [][]byte) {
	if h.Meta != nil && h.Meta.Config != nil && isLostWithLeader(h.Meta.Config) {
		subjects = append(subjects, []byte(h.Meta.Config.DeliverSubject))
	}
	for i := range h.Pulls {
		subjects = append(subjects, h.Pulls[i].Reply)
	}
	return subjects
}

// HandOver removes the waiting pulls from a consumer that is about to be closed, and returns them with its other state
// in memory.
func (c *Consumer) HandOver() (list []Handover) {
	q := &c.pulls
	st := c.state.State()
	now := c.env.Clock.ReadRealTime()
	h := Handover{Name: c.name, PinID: q.pin.id, PinnedSince: q.pin.since, HeartbeatIn: timeLeft(c.push.heartbeatTimer.Deadline(), now)}
	h.Redeliveries = slices.Clone(c.redelivery.queue[:min(len(c.redelivery.queue), maxHandoverRedeliveries)])
	if c.cfg.Direct && st.NumPending() == 0 {
		h.Meta, h.Delivered = c.Meta(), st.Delivered
	}
	size := 0
	for _, p := range q.list {
		if size >= maxHandoverPullBytes {
			list = append(list, h)
			h = Handover{Name: c.name}
			size = 0
		}
		size += len(p.reply) + len(p.Group) + len(p.PinID) + pullOverheadBytes
		h.Pulls = append(h.Pulls, HandedPull{
			Request: p.pullRequest, Reply: p.reply, MsgsLeft: p.msgsLeft, BytesLeft: p.bytesLeft, Delivered: p.delivered,
			ExpiresIn: timeLeft(p.expires, now), HeartbeatIn: timeLeft(p.nextHeartbeat, now),
		})
		q.notifyPullsChanged(false)
	}
	q.list, q.byInbox = nil, nil
	c.env.Clock.StopTimer(&c.idleTimer) // without its pulls, the consumer looks unused
	return append(list, h)
}

// timeLeft returns the time until a deadline, which is positive even if the deadline has passed. It returns 0 for the
// deadline 0.
func timeLeft(deadline, now int64) time.Duration {
	if deadline == 0 {
		return 0
	}
	return time.Duration(max(deadline, now+1) - now)
}

// TakeOver continues with the state that the consumer had on its previous leader.
func (c *Consumer) TakeOver(h *Handover) {
	q, line := &c.pulls, &c.env.Clock.Real
	now := line.Now()
	for _, seq := range h.Redeliveries {
		if _, pending := c.state.State().GetPending(seq); pending {
			c.redelivery.queueOrGiveUp(c, seq, event.Failure{})
		}
	}
	if h.HeartbeatIn > 0 && c.push.heartbeatTimer.IsSet() {
		line.SetTimerIfEarlier(&c.push.heartbeatTimer, store.Later(now, h.HeartbeatIn))
	}
	if h.PinID != "" {
		q.pin.id, q.pin.since = h.PinID, h.PinnedSince
		q.pin.refreshTimeout(c, &waitingPull{pullRequest: pullRequest{PinID: h.PinID}})
	}
	for i := range h.Pulls {
		from := &h.Pulls[i]
		p := &waitingPull{pullRequest: from.Request, reply: from.Reply, msgsLeft: max(from.MsgsLeft, 1), bytesLeft: from.BytesLeft, delivered: from.Delivered}
		if from.ExpiresIn > 0 {
			p.expires = store.Later(now, from.ExpiresIn)
			line.SetTimerIfEarlier(&q.expiryTimer, p.expires)
		}
		if p.Heartbeat > 0 {
			p.Heartbeat = max(p.Heartbeat, minPullHeartbeat)
			p.nextHeartbeat = store.Later(now, from.HeartbeatIn)
			line.SetTimerIfEarlier(&q.expiryTimer, p.nextHeartbeat)
		}
		q.watchGatewayInterest(c, p, now)
		q.add(p)
		c.recordPull()
	}
	c.stream.WakeConsumer(c)
}
