package diagnosis

// This file names what limits the rate of a consumer, because more clients help against only one of the limits.

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/jetstream/api"
)

const (
	rateLimitRemedy = "Raise or remove the consumer's rate_limit_bps, which counts bits, not bytes. More clients do not help."
	replayRemedy    = "Create the consumer again with replay_policy instant, unless it is meant to keep the original pace. More clients do not help."
)

func describeFallingBehind(f *Facts) (text, remedy string) {
	arrived, finished := f.Progress.rates()
	why, remedy := describeBottleneck(f)
	return fmt.Sprintf("it handles %s messages/s, while %s messages/s arrive for it, and %s%s.%s",
		formatRate(finished), formatRate(arrived), countWaiting(f.Waiting), describeAge(f), why), remedy
}

// describeFullWindow is describeMaxAckPending, unless the unacknowledged messages only wait for a later redelivery.
func describeFullWindow(f *Facts) (text, remedy string) {
	if delays, remedy := describeDelays(f); delays != "" && !f.IsLooping {
		return describeBacklog(f) + delays, remedy
	}
	return describeMaxAckPending(f)
}

func (f *Facts) isHeldByRateLimit() bool { return f.hasWork() && f.IsRateLimited }

func (f *Facts) isHeldByReplay() bool { return f.Waiting > 0 && f.ReplayDue.After(f.Now) }

func describeRateLimit(c *api.ConsumerConfig) string {
	return fmt.Sprintf("its rate_limit_bps holds deliveries to %s bits (%s bytes) a second", wording.Thousands(c.RateLimit), wording.Thousands(c.RateLimit/8))
}

// describeBottleneck returns a space and a sentence about what holds a working consumer back, or "" if that is unknown.
func describeBottleneck(f *Facts) (text, remedy string) {
	switch {
	case f.isHeldByRateLimit():
		return " The reason is that " + describeRateLimit(f.Config) + ".", rateLimitRemedy
	case f.isHeldByReplay():
		return " The reason is its replay_policy original, which keeps the intervals at which the messages were stored.", replayRemedy
	}
	text, remedy = describeDelays(f)
	if text != "" && f.isAtMaxAckPending() {
		return text, remedy
	}
	text = ""
	if f.LastHandlingTime > 0 {
		text = " The last acknowledgement came " + wording.Duration(f.LastHandlingTime) + " after its delivery."
	}
	switch {
	case f.MaxAckPending == 1:
		return " Its max_ack_pending of 1 allows only one message at a time." + text,
			"Raise max_ack_pending, unless the messages need to be handled in order, or make the client faster. More clients do not help." + describeAckPendingCap(f)
	case f.isAtMaxAckPending():
		return fmt.Sprintf(" It is at its max_ack_pending of %s, so each delivery waits for an acknowledgement.%s", wording.Thousands(f.MaxAckPending), text),
			"Raise max_ack_pending if the clients can work on more messages at a time. Otherwise make them acknowledge sooner, or add clients." + describeAckPendingCap(f)
	case !f.FlowRequested.IsZero():
		return " Flow control holds deliveries back until the client has read the earlier ones." + text, "Make the client read faster."
	case !f.Config.Push() && f.Pulls == 0:
		remedy = "Pull larger batches, or more often. If the clients are busy all the time, add clients or make them faster."
		if n := f.Config.MaxRequestBatch; n > 0 {
			remedy += " The consumer's max_batch limits a batch to " + countMessages(n) + "."
		}
		return " No pull request is waiting, so the clients set the pace." + text, remedy
	}
	return text, "Make the client read faster."
}

// describeDelays returns a space and a sentence if the unacknowledged messages wait for a redelivery that was put off,
// or "".
func describeDelays(f *Facts) (text, remedy string) {
	switch {
	case f.Delayed > f.Unacked/2:
		return " Of the unacknowledged ones, " + countWaiting(uint64(f.Delayed)) + " for the delay that a client has asked for with NAK.",
			"Find out why the client refuses them, or shorten its delay. They count against max_ack_pending meanwhile, so more clients do not help."
	case f.isBackingOff():
		return " Messages have timed out, and its backoff puts off their redelivery by up to " + wording.Duration(slices.Max(f.Config.BackOff)) + ".",
			"Find out why the client does not acknowledge them, or shorten backoff. They count against max_ack_pending meanwhile."
	}
	return "", ""
}

// isBackingOff reports whether messages have timed out, and may still wait for the time that backoff gives them.
func (f *Facts) isBackingOff() bool {
	backoff := f.Config.BackOff
	return len(backoff) > 0 && f.Unacked > 0 && f.since(f.LastTimeout) < slices.Max(backoff)
}
