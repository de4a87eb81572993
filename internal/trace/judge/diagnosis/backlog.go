package diagnosis

import (
	"slices"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/jetstream/api"
)

// DescribeBacklog returns what the findings need to know of a consumer. The fact has no Backlog if there is nothing to
// judge. Whether a silence is a trouble depends on the past of the workers' flows, which only package findings has.
// [I-57]
func DescribeBacklog(f *Facts) flows.Fact {
	d := Diagnose(f)
	x := flows.Fact{Text: d.Text, Remedy: d.Remedy}
	b := &flows.Backlog{
		Cause: string(d.Cause), IsCertain: f.isCertain(d.Cause), Messages: f.Waiting + uint64(f.Unacked),
		Waited: f.Waited, Silence: f.Silence.Progress, Allowed: f.Config.StuckAfter(),
	}
	if f.Config.AckPolicy != api.AckNone && !f.LastAnswer.IsZero() { // a worker that hangs may go on fetching
		b.Silence = max(b.Silence, f.since(f.LastAnswer))
	}
	if f.IsWorkedOn {
		b.Allowed = max(b.Allowed, f.Config.AckWait)
	}
	if i := slices.IndexFunc(d.Notes, func(n api.Note) bool { return n.Kind == api.NoteFilter && n.Problem }); i >= 0 && !b.IsCertain {
		x.Text, x.Remedy = d.Notes[i].Text, d.Notes[i].Remedy
		b.Cause, b.IsCertain = string(api.CauseFilterMatchesNothing), true
	}
	isWaiting := b.Messages > 0 && b.Silence >= flows.Step && !f.IsPaused && !f.needsNoClient() && !f.Config.Sourcing
	if b.IsCertain || NeedsAttention(d.Cause) || isWaiting {
		x.Backlog = b
	}
	return x
}

// DescribeGivenUp returns the fact about the messages that a consumer has given up. Its Count is 0 if there are none.
func DescribeGivenUp(f *Facts) flows.Fact {
	return flows.Fact{Count: uint64(f.countGivenUp()), First: f.GivenUpSince, Last: f.GivenUpLately.At}
}

// isCertain reports whether a cause is a trouble whatever the consumer usually does.
func (f *Facts) isCertain(cause api.Cause) bool {
	hasOwnLimit := f.Config.StuckAfter() > 0
	switch cause {
	case api.CauseAckDenied, api.CauseDeliveryLost, api.CausePullRefused, api.CauseFilterMatchesNothing, api.CauseFallingBehind:
		return true
	case api.CauseNoClient:
		return hasOwnLimit || f.IsSubscriberKeptOut || f.WereClientsClosed
	case api.CauseMaxAckPending, api.CauseFlowControl:
		return hasOwnLimit || f.isForMQTT()
	case api.CauseRedelivering: // MQTT has no NAK, and a device has no flow as a worker
		return f.isForMQTT()
	}
	return false
}
