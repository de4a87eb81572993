package explain

// This file makes an explanation agree with the trace that it is printed with. [I-1]

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// AgreeWith corrects the verdict by the trace of the same message. A trace knows more than a configuration file does,
// and more than a server that cannot ask the others. It has also seen the message's headers, and the system at another
// moment.
func (a *Answer) AgreeWith(root *link.Node) {
	o := outcome.Judge(root)
	if a.fromConfig {
		for _, stream := range outcome.Select(o.Receivers, outcome.Stream) {
			a.AddStream(stream.Name)
		}
	}
	// A trace shows that an import leads to an API. Only the explanation knows whether anything serves it there.
	isDelivered := len(o.Receivers) > len(outcome.Select(o.Receivers, outcome.API))
	switch {
	case isDelivered && a.Verdict == NotDelivered:
		a.Notes = append(a.Notes, Step{"the trace shows a delivery, although the rules that were read say: " + a.Because.Text, a.Because.At})
		a.Receivers = nil
		a.setDelivered()
	case isDelivered && a.Verdict == Unknown:
		a.setDelivered()
	case o.IsUndelivered():
		a.agreeWithFailure(o.FindMainFailure())
	}
}

// agreeWithFailure corrects the verdict on a message that the trace proves to have reached nobody.
func (a *Answer) agreeWithFailure(f *outcome.End) {
	reason := f.Cause.Reason
	isDeadEnd := reason == drops.NoInterest || reason == drops.Mapping
	if a.Verdict == NotDelivered && (a.Rule != ByInterest || isDeadEnd) {
		return // the explanation knows as much, and has a position
	}
	if isDeadEnd && a.WeightedMapping != nil {
		// Unless the mapping has dropped the message, or the explanation has found a receiver, nobody may subscribe at
		// all.
		if reason == drops.Mapping || a.Verdict == Delivered {
			a.blameWeightedMapping()
		}
		return
	}
	o := Obstacle{Rule: RuleOf(f.Event, reason), Step: Step{Text: f.DescribeFailure()}, Remedy: f.Remedy()}
	if i := slices.IndexFunc(a.Receivers, func(r Receiver) bool { return r.Refused != "" && r.Rule == o.Rule && r.At != "" }); i >= 0 {
		o = summarizeRefusals(a.Receivers[i : i+1])
	}
	a.stop(o)
	a.Receivers = slices.DeleteFunc(a.Receivers, func(r Receiver) bool { return r.Refused == "" && !a.fromConfig })
	a.Unknown = nil
	a.Nearest = nil
	a.NeedsQoS = false
	if rule := f.FindHidingRule(); rule != "" {
		a.Unknown = []Step{{Text: rule}}
	}
}

// blameWeightedMapping accounts for a traced message that a mapping has kept from the receivers.
func (a *Answer) blameWeightedMapping() {
	o := Obstacle{Rule: ByMapping, Step: *a.WeightedMapping}
	o.Text += ", so only some messages reach a receiver, and the traced one has not"
	a.stop(o)
	for i := range a.Receivers {
		if r := &a.Receivers[i]; r.Refused == "" {
			r.refuse(&o)
		}
	}
}

// RuleOf returns the kind of rule that has made the event e fail for the given reason, or "" if no rule is to blame. e
// is nil if no event shows the failure.
func RuleOf(e *trace.Event, reason drops.Reason) Rule {
	for rule, usual := range usualReasons {
		if reason == usual && rule != ByPermission {
			return rule
		}
	}
	isDenied := reason == drops.PublishDenied || reason == drops.SubscriptionDenied
	switch {
	case e == nil:
		return ""
	case e.Type == trace.JetStreamType:
		return ByStream
	case reason == drops.LinkLimit:
		return ByLimit
	case isDenied && e.Type == trace.EgressType && e.Kind != trace.Client:
		return ByLink
	case isDenied:
		return ByPermission
	}
	return ""
}

// SetStreamOutcome records what the trace of a probe says about the stream r.
func (r *Receiver) SetStreamOutcome(probe *trace.Message) {
	o := outcome.JudgeServer(&link.Node{Message: probe})
	for _, f := range outcome.Select(o.Failures, outcome.Stream) {
		r.Refused, r.Remedy = f.DescribeRefusal(), f.Remedy()
	}
	for _, end := range outcome.Select(o.Unseen, outcome.Stream) {
		r.Unknown = cmp.Or(end.Event.Error, fmt.Sprintf("whether stream %q would store it is unknown: its leader is changing", end.Name))
	}
}
