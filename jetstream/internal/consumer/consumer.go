package consumer

import (
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/memory"
)

// Consumer is a cursor over a stream. Its mutable fields are owned by the stream's goroutine.
type Consumer struct {
	// Immutable after construction.
	stream  Stream
	env     *Env
	name    string
	created time.Time
	start   uint64 // the first sequence it may deliver
	resume  uint64 // last_per_subject: ordinary delivery starts after this sequence
	address string // see ackAddresses

	cfg           *api.ConsumerConfig
	state         store.Consumer
	filter        *store.Filter
	subs          []*core.Subscription
	sample        int // percent of acknowledgements published as metrics
	maxAckPending int // how many deliveries may wait for acknowledgement, 0 for any number

	next    uint64 // the next sequence to look at
	last    lastSeqs
	pending pendingCount
	closed  bool
	stored  bool // the state is in the stream's store in spite of mem_storage
	moving  bool // both directories may have its metadata, because an update has changed isPassing

	// Runnable is set by the stream while the consumer is in its run queue.
	Runnable bool

	redelivery redelivery
	pulls      pulls
	push       push
	replay     replay

	delivered, acked time.Time   // last activity, zero for none
	idle             clock.Timer // inactivity
	used             int64       // time of last use, Unix nanoseconds
	pause            clock.Timer // automatic resume
	readRetry        clock.Timer // retry after a failed read
	record           store.Record
	text, wire       []byte // scratch
}

// Name returns the consumer's name.
func (c *Consumer) Name() string { return c.name }

// Config returns the configuration in force, which is immutable.
func (c *Consumer) Config() *api.ConsumerConfig { return c.cfg }

// State returns the position, which belongs to the stream's goroutine.
func (c *Consumer) State() *store.ConsumerState { return c.state.State() }

// Filters returns the filter subjects, or ">" if there are none.
func (c *Consumer) Filters() []string { return filtersOrAll(c.cfg) }

// Closed reports whether the consumer has ended.
func (c *Consumer) Closed() bool { return c.closed }

// Next returns the sequence after the last one that was delivered or skipped.
func (c *Consumer) Next() uint64 { return max(c.state.State().Delivered.Stream+1, c.start) }

// Rewind resets the consumer to its stored state after a commit was rolled back. Deliveries that
// were rolled back are repeated.
func (c *Consumer) Rewind() {
	c.resumeFromState()
	c.redelivery.recover(c)
	c.stream.Wake(c)
}

// resumeFromState takes the position from the state.
func (c *Consumer) resumeFromState() {
	c.next, c.pending = c.Next(), pendingCount{}
	c.findLastSeqs()
}

// openState opens the state: with the stream's messages, or in memory.
func (c *Consumer) openState() (err error) {
	if c.IsVolatile() {
		c.state = memory.NewConsumer(c.name)
		return nil
	}
	c.state, err = c.env.Messages.Consumer(c.name)
	return err
}

// configure compiles and installs a configuration.
func (c *Consumer) configure(cfg *api.ConsumerConfig) error {
	sample, err := cfg.Sampling()
	if err != nil {
		return err
	}
	c.cfg, c.sample, c.maxAckPending = cfg, sample, cfg.MaxAckPending
	if c.maxAckPending < 0 {
		c.maxAckPending = c.env.MaxAckPending() // unlimited means the server's or account's limit
	}
	c.filter = store.NewFilter(cfg.Filters()...)
	c.pending = pendingCount{}
	return nil
}

// filtersOrAll returns the filter subjects, or ">" if there are none.
func filtersOrAll(cfg *api.ConsumerConfig) []string {
	if f := cfg.Filters(); len(f) > 0 {
		return f
	}
	return []string{">"}
}

// Advise publishes the advisory that the consumer was created or deleted. past is the subject token,
// such as "DELETED", and action the advisory's field, such as "delete".
func (c *Consumer) Advise(past, action string) {
	if c.cfg.Direct {
		return
	}
	c.stream.Advise(events.AdvisoryPrefix+"CONSUMER."+past+"."+c.env.Stream+"."+c.name, "advisory.v1.consumer_action", func(ev events.Advisory) any {
		return &events.ConsumerAdvisory{Advisory: ev, Stream: c.env.Stream, Consumer: c.name, Action: action}
	})
}

// Info describes the consumer. [J-33]
func (c *Consumer) Info() *api.ConsumerInfo {
	st := c.state.State()
	now := time.Now().UTC()
	c.pulls.removeAbandoned(c)
	i := &api.ConsumerInfo{
		Stream: c.env.Stream, Name: c.name, Created: c.created, Config: c.cfg.Shown(), Time: now,
		Delivered:     api.SequenceInfo{Consumer: st.Delivered.Consumer, Stream: st.Delivered.Stream, Last: timeOrNil(c.delivered)},
		AckFloor:      api.SequenceInfo{Consumer: st.AckFloor.Consumer, Stream: st.AckFloor.Stream, Last: timeOrNil(c.acked)},
		NumAckPending: st.NumPending(), NumRedelivered: st.NumRedelivered(), NumWaiting: c.pulls.len(), NumPending: c.numPending(),
		PushBound: c.push.bound,
	}
	if FeedsStream(c.cfg) {
		i.Origin = &api.OriginInfo{Created: c.env.Created, LastSeq: c.env.Messages.State().LastSeq}
	}
	if c.Paused() {
		i.Paused, i.PauseRemaining = true, time.Until(*c.cfg.PauseUntil)
	}
	i.PriorityGroups = c.pulls.groups(c)
	return i
}

// Backlog returns how many messages are undelivered or unacknowledged.
func (c *Consumer) Backlog() uint64 { return c.numPending() + uint64(c.state.State().NumPending()) }

func timeOrNil(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}

// FeedsStream reports whether a consumer feeds a mirror or source.
func FeedsStream(c *api.ConsumerConfig) bool { return c.Direct || c.Sourcing }
