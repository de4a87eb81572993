package diagnosis

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// The thresholds. Each is long enough for a working consumer to show progress, and short enough for somebody who is watching.
const (
	// dropMemory is how long a drop counts after the ack wait of its message, if nothing shows that the trouble is over.
	dropMemory = time.Minute
	// briefDropMemory is how long a drop counts if its own message cannot show that the trouble is over.
	briefDropMemory = 5 * time.Second
	// refusalMemory is how long a refused pull request counts if no other is accepted.
	refusalMemory = time.Minute
	// RecurrenceWindow is how long refusals count although other pull requests are accepted between them.
	RecurrenceWindow = 2 * time.Second
	// maxClientSilence is how long a consumer's clients may be away between two pull requests.
	maxClientSilence = 5 * time.Second
	// maxReconnectTime replaces it if the last client has closed its connection.
	maxReconnectTime = time.Second
	// stallTime is how long a consumer must have made no progress before a limit counts as holding it up.
	stallTime = 500 * time.Millisecond
	// minLateAcks is the number of late acknowledgements from which they count, and lateMemory for how long at least.
	minLateAcks = 2
	lateMemory  = 30 * time.Second
	// MinFailures is the number of failed deliveries from which a message counts as coming again and again.
	MinFailures = 2
	// minGivenUp is the number of given-up messages from which the fault is not that of one message, and GivenUpMemory how long
	// they count if no other is acknowledged.
	minGivenUp    = 2
	GivenUpMemory = time.Minute
)

// rules has the causes of a consumer whose stream has a leader, in the order of precedence.
var rules = []struct {
	cause    api.Cause
	holds    func(*Facts) bool
	describe func(*Facts) (text, remedy string)
}{
	{api.CausePaused, func(f *Facts) bool { return f.IsPaused }, describePause},
	{api.CauseAckDenied, (*Facts).areAcksDenied, describeDeniedAck},
	{api.CauseDeliveryLost, func(f *Facts) bool { return f.hasDroppedDelivery() || f.hasUnreachablePull() }, describeLostDelivery},
	{api.CausePullRefused, func(f *Facts) bool { return f.hasRefusedPull() || f.hasHeldPulls() }, describeRefusedPull},
	{api.CauseNoClient, (*Facts).hasNoClient, describeNoClient},
	{api.CauseAckLate, func(f *Facts) bool { return f.Lateness.Count >= minLateAcks && f.Lateness.IsCurrent(f.Now) }, describeLateAcks},
	{api.CauseMaxAckPending, (*Facts).isHeldByMaxAckPending, describeFullWindow},
	{api.CauseFlowControl, (*Facts).isHeldByFlowControl, describeFlowControl},
	{api.CauseRedelivering, (*Facts).isRedelivering, describeRedeliveries},
	{api.CauseFilterMatchesNothing, (*Facts).hasUselessFilter, describeFilter},
	{api.CauseNotStarted, func(f *Facts) bool { return f.startsAtLaterSeq() || f.startsAtLaterTime() }, describeStart},
	{api.CauseFallingBehind, (*Facts).isFallingBehind, describeFallingBehind},
}

// Diagnose returns the causes that hold for a consumer.
func Diagnose(f *Facts) api.ConsumerSummary {
	s := api.ConsumerSummary{Stream: f.Stream, Consumer: f.Consumer, NumPending: f.Waiting, NumAckPending: f.Unacked}
	s.Also = []api.Cause{}
	for _, r := range rules {
		switch holds := r.holds(f); {
		case holds && s.Cause == "":
			s.Cause = r.cause
			s.Text, s.Remedy = r.describe(f)
		case holds:
			s.Also = append(s.Also, r.cause)
		case slices.Contains(f.Unchecked, r.cause):
			s.Unknown, s.UnknownReason = append(s.Unknown, r.cause), f.UncheckedReason
		}
	}
	if s.Cause == "" {
		s.Cause, s.Text = api.CauseHealthy, describeHealth(f)+describeSettings(f)+describeReceivers(f)
	}
	s.Notes = listNotes(f, s.Cause)
	s.Redacted = f.hasHidden
	return s
}

// NamesMessages reports whether the text for a cause can have subjects or ids, other than those of unacknowledged messages. [I-3]
func (f *Facts) NamesMessages(cause api.Cause) bool {
	return cause == api.CauseFilterMatchesNothing || (cause == api.CauseHealthy && f.Unmatched > 0) ||
		(cause == api.CausePullRefused && f.Refusal.Message.Seq > 0)
}

func (f *Facts) areAcksDenied() bool {
	d := f.AckDrop
	return d != nil && d.IsOutstanding && f.isRemembered(d) && !f.hasRecoveredFrom(d)
}

// hasRecoveredFrom reports whether other messages were acknowledged after a drop that has not happened again. That says nothing
// if the drop was due to the message itself.
func (f *Facts) hasRecoveredFrom(d *Drop) bool {
	return f.LastAck.After(d.At) && f.since(d.At) >= briefDropMemory
}

// isRemembered reports whether a drop is recent, given that the next one cannot happen before the message is delivered again.
func (f *Facts) isRemembered(d *Drop) bool {
	return f.since(d.At)-dropMemory < slices.Max(append([]time.Duration{f.Config.AckWait}, f.Config.BackOff...))
}

func (f *Facts) hasDroppedDelivery() bool {
	d := f.DeliveryDrop
	if d == nil || (d.Reason == drops.SlowConsumer.String() && f.hasRecoveredFrom(d)) {
		return false
	}
	if f.Config.AckPolicy == api.AckNone && f.LastDelivery.After(d.At) && !d.IsOutstanding {
		return f.since(d.At) < briefDropMemory
	}
	return (d.IsOutstanding || f.Config.AckPolicy == api.AckNone) && f.isRemembered(d)
}

func (f *Facts) hasUnreachablePull() bool {
	return f.since(f.LastUnreachablePull) < refusalMemory && f.LastDelivery.Before(f.LastUnreachablePull) && f.hasWork() && f.Pulls == 0
}

func (f *Facts) hasWork() bool { return f.Waiting > 0 || f.Due > 0 }

func (f *Facts) hasRefusedPull() bool {
	r, age := &f.Refusal, f.since(f.Refusal.At)
	switch {
	case age >= refusalMemory:
		return false
	case r.MessageBytes > 0:
		// A client may well ask for the few bytes that are left of its budget, and then for more.
		return f.hasWork() && f.LastDelivery.Before(r.At) && f.since(f.LastDelivery) >= stallTime
	case r.Denial != nil && (f.Pulls > 0 || f.IsBound):
		return false // the consumer has another client
	case r.Accepted.After(r.At) || f.LastDelivery.After(r.At):
		return r.IsRecurring && age < RecurrenceWindow
	}
	return true
}

func (f *Facts) hasHeldPulls() bool {
	return f.ArePullsHeld && f.hasWork() && f.isTooLongForClient(min(f.since(f.LastDelivery), f.since(f.LastAnswer)))
}

// isTooLongForClient reports whether a client that is still there would have shown itself within the given time.
func (f *Facts) isTooLongForClient(silence time.Duration) bool {
	switch {
	case f.IsWorkedOn:
		return false
	case f.MayBeWorkedOn: // at the limit, a client that is still there has no reason to pull
		return !f.isHeldByMaxAckPending() && silence >= maxClientSilence && silence/2 >= f.LastHandlingTime
	case f.HasClientLeft && f.Pulls == 0:
		return silence >= maxReconnectTime
	}
	return silence >= maxClientSilence
}

// isForMQTT reports whether the consumer belongs to an MQTT session, whose messages are meant to wait while the device is away.
func (f *Facts) isForMQTT() bool { return strings.HasPrefix(f.Stream, "$MQTT_") }

func (f *Facts) hasNoClient() bool {
	switch {
	case f.isForMQTT() || !f.hasWork():
		return false
	case f.Config.Push():
		return !f.IsBound
	}
	return f.Pulls == 0 && f.isTooLongForClient(f.idleFor())
}

// IsCurrent reports whether the late acknowledgements still describe the consumer.
func (l *Lateness) IsCurrent(now time.Time) bool {
	age := now.Sub(l.At)
	if l.LastTimely.After(l.At) {
		return age/2 < max(l.Took, stallTime)
	}
	return age < lateMemory || age/3 < l.Took
}

func (f *Facts) isAtMaxAckPending() bool { return f.MaxAckPending > 0 && f.Unacked >= f.MaxAckPending }

// isHeldByMaxAckPending ignores a busy consumer, which is at its limit most of the time.
func (f *Facts) isHeldByMaxAckPending() bool {
	if !f.isAtMaxAckPending() || f.Waiting == 0 || (f.isForMQTT() && !f.IsBound) {
		return false
	}
	isNewClient := f.LastAck.IsZero() && !f.isForMQTT() && !f.Config.Sourcing
	return isNewClient || min(f.since(f.LastAck), f.since(f.LastFirstDelivery)) >= stallTime
}

// isHeldByFlowControl allows for the window, which doubles with each response.
func (f *Facts) isHeldByFlowControl() bool {
	return !f.FlowRequested.IsZero() && f.IsBound && f.hasWork() && f.since(f.FlowRequested) >= stallTime+4*f.LastFlowResponseTime
}

func (f *Facts) isRedelivering() bool { return f.Repeated > 0 || f.GivenUpInARow >= minGivenUp }

// hasUselessFilter ignores those who wait for a key, an object or a topic that does not exist yet.
func (f *Facts) hasUselessFilter() bool {
	isBucket := strings.HasPrefix(f.Stream, "KV_") || strings.HasPrefix(f.Stream, "OBJ_")
	isWatcher := isBucket && f.Config.Durable == "" && f.Config.AckPolicy == api.AckNone
	return f.MatchesNothing && !isWatcher && !f.isForMQTT()
}

// MayMatchNothing reports whether it is worth looking up Facts.MatchesNothing. Where consuming removes messages, a filter that has
// matched before is right.
func (f *Facts) MayMatchNothing() bool {
	return f.IsFilterIdle() && !(f.RemovesConsumed && f.HasDelivered)
}

// TrustsFilter reports whether only earlier deliveries speak for the filter. That leaves the question open if the filter may have
// been another one then.
func (f *Facts) TrustsFilter() bool { return f.IsFilterIdle() && f.RemovesConsumed && f.HasDelivered }

// IsFilterIdle reports whether the stream has messages, and a consumer with a filter has nothing to do.
func (f *Facts) IsFilterIdle() bool {
	return len(f.Config.Filters()) > 0 && f.StreamMessages > 0 && f.Waiting == 0 && f.Unacked == 0
}

func (f *Facts) startsAtLaterSeq() bool { return f.StartSeq > f.StreamLastSeq+1 }

func (f *Facts) startsAtLaterTime() bool {
	return f.Config.OptStartTime != nil && f.Config.OptStartTime.After(f.Now) && !f.HasDelivered
}
