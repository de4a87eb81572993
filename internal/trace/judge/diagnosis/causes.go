package diagnosis

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// The thresholds of the causes that the server has seen. silence.go has that of the others.
const (
	// dropMemory is how long a drop counts after the ack wait of its message, if nothing shows that the trouble is
	// over.
	dropMemory = time.Minute
	// briefDropMemory is how long a drop counts if its own message cannot show that the trouble is over.
	briefDropMemory = 5 * time.Second
	// refusalMemory is how long a refused pull request counts if no other is accepted.
	refusalMemory = time.Minute
	// RecurrenceWindow is how long refusals count although other pull requests are accepted between them.
	RecurrenceWindow = 2 * time.Second
	// maxReconnectTime is how long a client that a server has closed may take to show itself on another connection.
	maxReconnectTime = time.Second
	// nextPullTime is how long a client may take to ask again after it has used up the bytes of a pull request.
	nextPullTime = 500 * time.Millisecond
	// MinFailures is the number of failed deliveries from which a message counts as coming again and again.
	MinFailures = 2
	// minGivenUp is the number of messages in a row from which the fault is not that of one message.
	minGivenUp = 2
)

// rule is all that this package knows about a cause.
type rule struct {
	cause    api.Cause
	verdict  string // see Verdict
	holds    func(*Facts) bool
	describe func(*Facts) (text, remedy string)
}

const stuckVerdict = "is stuck"

// rules has the causes of a consumer whose stream has a leader, in the order of precedence.
var rules = []rule{
	{api.CausePaused, "is paused", func(f *Facts) bool { return f.IsPaused }, describePause},
	{api.CauseAckDenied, stuckVerdict, (*Facts).areAcksDenied, describeDeniedAck},
	{api.CauseDeliveryLost, stuckVerdict, func(f *Facts) bool { return f.hasDroppedDelivery() || f.hasUnreachablePull() }, describeLostDelivery},
	{api.CausePullRefused, stuckVerdict, func(f *Facts) bool { return f.hasRefusedPull() || f.hasHeldPulls() }, describeRefusedPull},
	{api.CauseNoClient, stuckVerdict, (*Facts).hasNoClient, describeNoClient},
	{api.CauseAckLate, "acknowledges too late", (*Facts).hasLateAcks, describeLateAcks},
	{api.CauseMaxAckPending, stuckVerdict, (*Facts).isHeldByMaxAckPending, describeMaxAckPending},
	{api.CauseFlowControl, stuckVerdict, (*Facts).isHeldByFlowControl, describeFlowControl},
	{api.CauseRedelivering, "is repeating messages", (*Facts).isRedelivering, describeRedeliveries},
	{api.CauseFilterMatchesNothing, stuckVerdict, (*Facts).hasUselessFilter, describeFilter},
	{api.CauseNotStarted, "has not started", func(f *Facts) bool { return f.startsAtLaterSeq() || f.startsAtLaterTime() }, describeStart},
	{api.CauseFallingBehind, "is falling behind", (*Facts).isFallingBehind, describeFallingBehind},
	{api.CauseUnknown, "cannot be judged yet", (*Facts).awaitsEvidence, describeUnknown},
}

// Diagnose returns the causes that hold for a consumer.
func Diagnose(f *Facts) api.ConsumerSummary {
	s := api.ConsumerSummary{Stream: f.Stream, Consumer: f.Consumer, NumPending: f.Waiting, NumAckPending: f.Unacked, Failed: f.Failed}
	s.Also = []api.Cause{}
	for _, r := range rules {
		switch holds := r.holds(f); {
		case holds && s.Cause == "":
			s.Cause = r.cause
			s.Text, s.Remedy = r.describe(f)
		case holds && r.cause != api.CauseUnknown:
			s.Also = append(s.Also, r.cause)
		case slices.Contains(f.Unchecked, r.cause):
			s.Unknown, s.UnknownReason = append(s.Unknown, r.cause), f.UncheckedReason
		}
	}
	switch s.Cause {
	case "":
		s.Cause, s.Text = api.CauseHealthy, describeState(f)
	case api.CauseAckDenied, api.CauseDeliveryLost:
		backlog := describeBacklog(f) + " "
		s.Text, s.CauseOffset = backlog+s.Text, len(backlog)
	}
	s.Notes = listNotes(f, s.Cause)
	s.Redacted = f.hasHidden
	return s
}

// NamesMessages reports whether the text for a cause can have subjects or ids, other than those of unacknowledged
// messages. [I-3]
func (f *Facts) NamesMessages(cause api.Cause) bool {
	return cause == api.CauseFilterMatchesNothing || ((cause == api.CauseHealthy || cause == api.CauseUnknown) && f.Unmatched > 0) ||
		(cause == api.CausePullRefused && f.Refusal.Message.Seq > 0)
}

func (f *Facts) areAcksDenied() bool {
	d := f.AckDrop
	return d != nil && d.IsOutstanding && f.isRemembered(d.At) && !f.hasRecoveredFrom(d)
}

// hasRecoveredFrom reports whether other messages were acknowledged after a drop that has not happened again. That says
// nothing if the drop was due to the message itself.
func (f *Facts) hasRecoveredFrom(d *Drop) bool {
	return f.LastAck.After(d.At) && f.since(d.At) >= briefDropMemory
}

// isRemembered reports whether a drop is recent, given that the next one cannot happen before the message is delivered
// again.
func (f *Facts) isRemembered(dropped time.Time) bool {
	return f.since(dropped)-dropMemory < slices.Max(append([]time.Duration{f.Config.AckWait}, f.Config.BackOff...))
}

func (f *Facts) hasDroppedDelivery() bool {
	d := f.DeliveryDrop
	if d == nil || (d.Reason == drops.SlowConsumer.String() && f.hasRecoveredFrom(d)) {
		return false
	}
	if f.Config.AckPolicy == api.AckNone && f.LastDelivery.After(d.At) && !d.IsOutstanding {
		return f.since(d.At) < briefDropMemory
	}
	return (d.IsOutstanding || f.Config.AckPolicy == api.AckNone) && f.isRemembered(d.At)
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
		return f.hasWork() && !f.IsWorkedOn && f.LastDelivery.Before(r.At) && f.since(f.LastDelivery) >= nextPullTime
	case r.Denial != nil && (f.Pulls > 0 || f.IsBound):
		return false // the consumer has another client
	case r.Accepted.After(r.At) || f.LastDelivery.After(r.At):
		return r.IsRecurring && age < RecurrenceWindow
	}
	return true
}

func (f *Facts) hasHeldPulls() bool {
	return f.ArePullsHeld && !f.IsWorkedOn && f.isOverdue(f.Silence.Progress)
}

// isForMQTT reports whether the consumer belongs to an MQTT session, whose messages are meant to wait while the device
// is away.
func (f *Facts) isForMQTT() bool { return strings.HasPrefix(f.Stream, "$MQTT_") }

// isLeftToExpire reports whether nobody reads from a consumer without a durable name, which the server then deletes.
func (f *Facts) isLeftToExpire() bool {
	c := f.Config
	isDisposable := c.Durable == "" && c.InactiveThreshold > 0 && !c.Sourcing
	return isDisposable && !f.IsBound && f.Pulls == 0 && f.DeniedSubscription == nil
}

// needsNoClient reports whether the consumer is meant to be without a client, as it is at present.
func (f *Facts) needsNoClient() bool { return f.isLeftToExpire() || (f.isForMQTT() && !f.IsBound) }

// lacksClient reports whether no client asks for messages or works on one.
func (f *Facts) lacksClient() bool {
	if f.Config.Push() {
		return !f.IsBound
	}
	return f.Pulls == 0 && !f.IsWorkedOn
}

func (f *Facts) hasNoClient() bool {
	switch {
	case !f.hasWork() || !f.lacksClient() || f.needsNoClient() || f.IsPaused:
		return false
	case f.IsSubscriberKeptOut:
		return true
	case f.WereClientsClosed && (f.Config.Push() || f.Silence.Client >= maxReconnectTime):
		return true
	}
	canDeliver := f.Due > 0 || !f.isAtMaxAckPending()
	return canDeliver && f.isOverdue(min(f.Silence.Client, f.Silence.Progress))
}

func (f *Facts) isAtMaxAckPending() bool { return f.MaxAckPending > 0 && f.Unacked >= f.MaxAckPending }

// isHeldByMaxAckPending ignores a busy consumer, which is at its limit most of the time.
func (f *Facts) isHeldByMaxAckPending() bool {
	return f.isAtMaxAckPending() && f.Waiting > 0 && !f.needsNoClient() && !f.IsPaused && f.isOverdue(f.Silence.Progress)
}

func (f *Facts) isHeldByFlowControl() bool {
	return !f.FlowRequested.IsZero() && f.IsBound && f.isOverdue(min(f.Silence.Progress, f.since(f.FlowRequested)))
}

// isRedelivering ignores retries that are delayed on purpose.
func (f *Facts) isRedelivering() bool {
	return (f.IsLooping || f.GivenUpInARow >= minGivenUp) && !f.needsNoClient()
}

// awaitsEvidence reports whether a cause that an earlier leader has seen would still hold, and the consumer has not yet
// shown the present one whether it does. [I-12]
func (f *Facts) awaitsEvidence() bool {
	age := f.since(f.ResumedAt)
	return !f.needsNoClient() && slices.ContainsFunc(f.Unchecked, func(c api.Cause) bool {
		switch c {
		case api.CauseAckLate: // it stands for all that only an acknowledgement rules out
			return f.Unacked > 0 && f.isRemembered(f.ResumedAt)
		case api.CausePullRefused:
			return f.hasWork() && age < refusalMemory
		case api.CauseFallingBehind:
			return f.hasWork() && age/time.Duration(len(f.Progress.samples)) < SampleInterval(f.Config)
		}
		return false
	})
}

func (f *Facts) startsAtLaterSeq() bool { return f.StartSeq > f.StreamLastSeq+1 }

func (f *Facts) startsAtLaterTime() bool {
	return f.Config.OptStartTime != nil && f.Config.OptStartTime.After(f.Now) && !f.HasDelivered
}
