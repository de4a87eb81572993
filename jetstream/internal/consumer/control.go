package consumer

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// Paused reports whether the consumer is paused. [J-104]
func (c *Consumer) Paused() bool {
	return c.cfg.PauseUntil != nil && store.Nanos(*c.cfg.PauseUntil) > c.env.Clock.Now()
}

// PauseRemaining returns the time until a paused consumer resumes.
func (c *Consumer) PauseRemaining() time.Duration {
	return c.cfg.PauseUntil.Sub(c.env.Clock.WallTime())
}

// setPauseTimer sets the timer that ends a pause.
func (c *Consumer) setPauseTimer() {
	if c.Paused() {
		c.env.Clock.SetTimer(&c.pauseTimer, store.Nanos(*c.cfg.PauseUntil))
		return
	}
	c.env.Clock.StopTimer(&c.pauseTimer)
}

// endPause resumes delivery after a pause.
func (c *Consumer) endPause() {
	c.publishPauseAdvisory(false)
	c.stream.WakeConsumer(c)
}

func (c *Consumer) publishPauseAdvisory(paused bool) {
	var until time.Time
	if c.cfg.PauseUntil != nil {
		until = *c.cfg.PauseUntil
	}
	c.stream.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER.PAUSE."+c.env.Stream+"."+c.name, "advisory.v1.consumer_pause", func(ev events.Advisory) any {
		return &events.PauseAdvisory{Advisory: ev, Stream: c.env.Stream, Consumer: c.name, Paused: paused, Until: until}
	})
}

// SetPause pauses the consumer until the given time. If that time is zero or has passed, it resumes the consumer.
func (c *Consumer) SetPause(until time.Time) error {
	next := *c.cfg
	next.PauseUntil = nil
	if !until.IsZero() {
		next.PauseUntil = &until
	}
	changed := (c.cfg.PauseUntil == nil) != until.IsZero() || (!until.IsZero() && !until.Equal(*c.cfg.PauseUntil))
	next.Stamp()
	if err := c.saveConfig(&next); err != nil {
		return err
	}
	if c.Paused() {
		c.setPauseTimer()
		c.publishPauseAdvisory(true)
		c.pulls.endNoWaitPulls(c)
	} else if changed {
		c.env.Clock.StopTimer(&c.pauseTimer)
		c.endPause()
	}
	return nil
}

// minIdleJitter is the minimum extra delay between the end of a consumer's inactive threshold and its deletion.
const minIdleJitter = 100 * time.Millisecond

// deleteRetryDelay is the delay before the deletion of an inactive consumer is retried after a disk error.
const deleteRetryDelay = 10 * time.Second

// resetIdleTimer restarts the inactivity timer. [J-47]
func (c *Consumer) resetIdleTimer() {
	c.lastUsed = c.env.Clock.Real.Now()
	t := c.cfg.InactiveThreshold
	if c.closed {
		return
	}
	// No idle timer is needed if the consumer has no inactive threshold, or is a push consumer with a subscriber. Stop
	// any timer that is still running, for example from before an update removed the threshold.
	if t <= 0 || (c.cfg.Push() && c.push.hasInterest) {
		c.env.Clock.StopTimer(&c.idleTimer)
		return
	}
	jitter := minIdleJitter + time.Duration(rand.Int64N(int64(900*time.Millisecond)))
	if c.cfg.Push() {
		jitter = 0
	}
	c.env.Clock.Real.SetTimer(&c.idleTimer, store.Later(store.Later(c.env.Clock.Real.Now(), t), jitter))
}

// deleteIfIdle deletes the consumer if it has been inactive for its inactive threshold. A pull consumer still counts as
// active while a valid pull request is waiting or a delivery is within its ack wait.
func (c *Consumer) deleteIfIdle() {
	if c.cfg.Push() {
		c.push.checkInterest()
		if c.push.hasInterest {
			return
		}
	} else {
		if end := store.Later(c.lastUsed, c.cfg.InactiveThreshold); end > c.env.Clock.Real.Now() {
			c.env.Clock.Real.SetTimer(&c.idleTimer, store.Later(end, minIdleJitter))
			return
		}
		c.pulls.removeAbandoned(c)
		waits := c.pulls.len() > 0
		c.state.State().EachPending(func(p store.Pending) bool {
			at := c.redelivery.dueAt(c, p)
			if _, again := c.redelivery.queued[p.StreamSeq]; !again && at > c.env.Clock.Now() {
				waits = true
			}
			return !waits
		})
		if waits {
			c.resetIdleTimer()
			return
		}
	}
	c.hasExpired = true
	if err := c.stream.DeleteConsumer(c); err != nil {
		c.hasExpired = false
		c.env.Log.Warnf("JetStream consumer '%s > %s > %s' is unused and cannot be deleted: %v", c.env.Account.Name(), c.env.Stream, c.name, err)
		c.env.Clock.Real.SetTimer(&c.idleTimer, store.Later(c.env.Clock.Real.Now(), deleteRetryDelay))
	}
}

// HasExpired reports whether the consumer is being deleted because its inactive threshold has passed.
func (c *Consumer) HasExpired() bool { return c.hasExpired }

// ackFromFlowResponse acknowledges all messages up to the sequence in a flow control response.
// [J-106]
func (c *Consumer) ackFromFlowResponse(header []byte) (lastSeq uint64) {
	seq, err := strconv.ParseUint(string(protocol.HeaderValue(header, "Nats-Last-Stream")), 10, 64)
	if err != nil {
		return 0
	}
	// After a server restart, the consumer may have forgotten deliveries that the client received. So acknowledge no
	// further than the last delivery that the consumer knows of.
	c.ack(acksubject.Numbers{StreamSeq: min(seq, c.state.State().Delivered.Stream)}, c.env.Clock.Now())
	return seq
}

// Reset restarts delivery at seq or, if seq is 0, after the ack floor. It returns the sequence at which delivery
// restarts. [J-105]
func (c *Consumer) Reset(seq uint64) (uint64, *api.Error) {
	st := c.state.State()
	if seq == 0 {
		seq = st.AckFloor.Stream + 1
	} else {
		switch c.cfg.DeliverPolicy {
		case api.DeliverAll:
		case api.DeliverByStartSequence:
			if seq < c.cfg.OptStartSeq {
				return 0, api.ErrConsumerInvalidReset.With("below start seq")
			}
		case api.DeliverByStartTime:
			if seq < c.env.Messages.SeqByTime(store.Nanos(*c.cfg.OptStartTime)) {
				return 0, api.ErrConsumerInvalidReset.With("below start time")
			}
		default:
			return 0, api.ErrConsumerInvalidReset.With("not allowed")
		}
	}
	start := c.startSeq
	resume := c.lastPerSubjectEnd
	stranded := c.strandedUpTo
	exclusive, redirected := c.exclusiveSeq, c.redirectedAt
	c.exclusiveSeq, c.redirectedAt = c.stream.LastSeq()+1, c.env.Clock.Now()
	if c.cfg.AckPolicy != api.AckFlowControl { // a mirror or source skips only what it has stored
		c.markStranded(seq - 1)
	}
	c.startSeq = min(c.startSeq, seq)
	if seq > c.stream.LastSeq()+1 {
		// The sequence is beyond the end of the stream. Save it as the start sequence, so that the reset survives a
		// restart.
		c.startSeq = seq
	}
	if c.cfg.DeliverPolicy == api.DeliverLastPerSubject {
		// Start again with the last message of each subject, as of this reset.
		c.lastPerSubjectEnd = c.env.Messages.State().LastSeq
	}
	if err := c.saveMeta(); err != nil {
		c.startSeq = start
		c.lastPerSubjectEnd = resume
		c.strandedUpTo = stranded
		c.exclusiveSeq, c.redirectedAt = exclusive, redirected
		return 0, api.ErrConsumerStoreFailed.With(err)
	}
	c.ensureIncidents().reset = diagnosis.Reset{At: c.now(), From: st.AckFloor.Stream + 1, To: seq}
	c.restartDeliveryAt(seq)
	if c.stream.Config().Retention == api.InterestRetention {
		// Remove the messages that the reset has skipped, unless other consumers need them.
		c.stream.RemoveUnneededMessages(c, c.Filters())
	}
	return seq, nil
}

// restartDeliveryAt discards the consumer's delivery state, and makes seq the next sequence to deliver.
func (c *Consumer) restartDeliveryAt(seq uint64) {
	c.markReset(seq)
	c.observer.NoteReset(seq)
	c.inboxes, c.lost = nil, lostDeliveries{}
	c.evidence.progress = diagnosis.Progress{}
	c.evidence.troubles = nil
	c.evidence.resumedDeliveries = 0
	c.resetToStartAt(seq)
	c.evidence.loopingSeq = 0
	c.recordProgress(true)
	c.push.unconfirmedBytes = 0
	c.push.flowReplySubject = ""
	c.push.flowRequestSeq = 0
	c.redelivery.stop(c)
	c.redelivery = redeliveryState{}
	c.redelivery.init(c)
	c.startSeq = min(c.startSeq, seq)
	c.resumeFromState()
	c.stream.WakeConsumer(c)
}

// Update replaces the configuration of the consumer. [J-32]
func (c *Consumer) Update(next *api.ConsumerConfig) *api.Error {
	old := c.cfg
	// Only a pause request can change PauseUntil, so an update keeps the old value.
	next.PauseUntil = old.PauseUntil
	next.Stamp()
	if err := api.CheckConsumerUpdate(old, next); err != nil {
		return err
	}
	filtered := !slices.Equal(old.Filters(), next.Filters())
	moved := old.DeliverSubject != next.DeliverSubject
	// A resumed MQTT session takes its consumer from a server that is frozen or cut off, and still subscribed.
	isTakeover := c.stream.Config().Name == "$MQTT_msgs" && next.DeliverSubject == protocol.NextMQTTDeliverSubject(old.DeliverSubject)
	if moved && c.push.hasInterest && !isTakeover {
		return api.ErrConsumerNameExist
	}
	if err := c.saveConfig(next); err != nil {
		return api.ErrConsumerStoreFailed.With(err)
	}
	if err := c.configure(next); err != nil {
		return api.ErrConsumerCreate.With(err)
	}
	c.evidence.recordUpdate(old, next)
	if filtered {
		// Search again from the last delivery, because the new filters may match messages that the old filters
		// skipped.
		c.markRefiltered(filtersOrAll(old))
		c.resumeFromState()
		c.announceFilters()
	}
	if moved || old.DeliverGroup != next.DeliverGroup {
		c.push.stop()
		c.push = pushState{}
		c.push.init(c)
		c.push.watchInterest()
	}
	if old.MaxDeliver != next.MaxDeliver {
		c.redelivery.applyMaxDeliver(c)
	}
	if moved {
		c.redelivery.queueAllPending(c)
	}
	// The steps below visit every pending or stored message, so an update takes only those that its changes call for.
	retimed := old.AckWait != next.AckWait || !slices.Equal(old.BackOff, next.BackOff)
	if filtered || moved || retimed {
		c.redelivery.queueExpired(c, c.env.Clock.Now())
	}
	if filtered {
		c.stream.RemoveUnneededMessages(c, filtersOrAll(old))
	}
	c.resetIdleTimer()
	c.stream.WakeConsumer(c)
	return nil
}

// RestartAtConfiguredStart restarts delivery at the start position of cfg. It returns the old ack floor and the
// next sequence to be delivered.
func (c *Consumer) RestartAtConfiguredStart(cfg *api.ConsumerConfig) (floor, next uint64) {
	floor, next = c.state.State().AckFloor.Stream, c.findStartSeq(cfg, new(uint64))
	c.restartDeliveryAt(next)
	return floor, next
}

// ClearDeliverInterest marks the deliver subject as having no subscriber.
func (c *Consumer) ClearDeliverInterest() { c.push.hasInterest = false }
