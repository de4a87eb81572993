package outcome

// This file has the words that depend on more than a finding's code. They contain text from the network, which the
// caller must make safe for its medium.

import (
	"fmt"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace/link"
)

// NoKnownSubscriber takes the place of "nobody subscribes" if the rule of a link may hide a subscriber.
const NoKnownSubscriber = "no subscriber is known"

// DescribeWay returns a clause that says how many have got the message of a trace and, if somebody has not, why. The
// remedy may be empty.
func DescribeWay(root *link.Node, wasDelivered bool) (text, remedy string) {
	o := Judge(root)
	verb, count := "would reach", wording.Count(len(o.Receivers), "receiver")
	if wasDelivered {
		verb = "reached"
	}
	if o.IsPartial() || len(Select(o.Receivers, Domain)) > 0 {
		count = "at least " + count
	}
	text = verb + " " + count
	switch f := Decide(Facts{Root: root}).Find(Undelivered, PartlyLost, Unconfirmed, MaybeRetry); {
	case f == nil:
		return text, ""
	case o.IsUndelivered():
		return verb + " nobody: " + f.Detail, f.End.Remedy()
	case f.Code == PartlyLost:
		return text + ", and not " + wording.Count(len(o.ListLosses()), "other") + ": " + f.Detail, f.Remedy()
	case len(o.Receivers) == 0:
		return "unknown: " + f.Detail, ""
	default:
		return text + "; the rest is unknown: " + f.Detail, ""
	}
}

// DescribeFailure returns a clause that says where and why the message has failed. e must be a failure.
func (e *End) DescribeFailure() string {
	server, c := fmt.Sprintf("server %q", e.Node.Name()), &e.Cause
	switch {
	case e.Place == Ingress:
		return server + " refuses it: " + c.Text
	case e.Place == Stream && c.Reason == drops.StreamNoLeader:
		return fmt.Sprintf("stream %q has its subject, but no leader", e.Name)
	case e.Place == Stream:
		return fmt.Sprintf("stream %q listens on the subject, but %s", e.Name, e.DescribeRefusal())
	case e.Place == Client && c.Reason == drops.SubscriptionDenied:
		return fmt.Sprintf("client %q on %s subscribes to it, but %s", nameClient(e.Event), server, c.Text)
	case e.Place == Client:
		return fmt.Sprintf("client %q on %s does not get it: %s", nameClient(e.Event), server, c.Text)
	case e.Place == Link:
		return fmt.Sprintf("it cannot go from %s to server %q: %s", server, link.ShortName(e.Name), c.Text)
	case c.Reason == drops.JetStreamDomain:
		return "on " + server + ", " + c.Text
	case e.FindHidingRule() != "":
		return NoKnownSubscriber
	}
	return c.Text
}

// DescribeRefusal returns why a stream does not store the message, as a clause in which "it" is the stream.
func (e *End) DescribeRefusal() string {
	if e.Event.Error == "" {
		return e.Cause.Text
	}
	return "it refuses the message: " + e.Event.Error
}

// FindHidingRule returns the rule of a link that may be why a server has found no receiver, or "". e must be a failure.
func (e *End) FindHidingRule() string {
	if e.Cause.Reason != drops.NoInterest {
		return ""
	}
	return e.Node.Message.Ingress().Rule
}

// Remedy returns what to do about a failure, or "" if that is unknown.
func (e *End) Remedy() string {
	switch r := e.Cause.Reason; {
	case e.Place == Link && r == drops.SubscriptionDenied:
		return drops.LinkRuleRemedy
	case e.Cause.Subject != "": // after a mapping, it is not the subject that the sender knows
		return fmt.Sprintf("Allow %.200q in the publish permissions of the sender's user. A deny entry overrides the allow list.", e.Cause.Subject)
	}
	return e.Cause.Remedy()
}

// DescribeUnseen returns a clause that says why the trace does not show what has become of the message. e must be
// unseen.
func (e *End) DescribeUnseen() string {
	switch {
	case e.Place == Stream && e.Event.Error != "":
		return fmt.Sprintf("stream %q has not confirmed it: %s", e.Name, e.Cause.Text)
	case e.Place == Stream:
		return fmt.Sprintf("stream %q %s", e.Name, JudgeStorage(e.Event, false).After)
	case e.Place == Link && HasFailed(e.Event):
		return fmt.Sprintf("it was not sent to server %q: %s", link.ShortName(e.Name), e.Cause.Text)
	case e.Place == Link:
		return fmt.Sprintf("server %q was sent it without a trace", link.ShortName(e.Name))
	case e.Place == Account:
		return fmt.Sprintf("the trace shows no receiver in account %q; without allow_trace, it ends at the import", e.Name)
	case e.Place == Domain:
		return fmt.Sprintf("the opaque domain %q shows no receiver", e.Name)
	case e.Place == Service:
		return fmt.Sprintf("it is addressed to server %q itself, where the trace ends", e.Name)
	case e.Place == Gap:
		return "it has crossed a tracing domain that shows no trace"
	case e.Place == Omitted:
		return fmt.Sprintf("server %q has left events out of its trace", e.Name)
	}
	return fmt.Sprintf("no trace came from server %q", e.Name)
}

// DescribeEnding returns the words for a result of FindEnding: a label for a drawing, and a line below its server.
func (e *End) DescribeEnding() (label, line string) {
	switch {
	case e.Place == API:
		return e.Name, "request to the " + e.Name + ", where the trace ends"
	case e.Place == Service:
		return "the server itself", "addressed to the server itself, where the trace ends"
	case e.Place == Domain:
		return "no receiver shown", "no receiver is shown"
	case e.Place == Account:
		return "no receiver shown", fmt.Sprintf("no egress seen beyond account %q; without allow_trace, a trace ends there", e.Name)
	case e.Cause.Reason == drops.Mapping:
		return "goes nowhere", "dropped by the weights of the mapping"
	}
	return "goes nowhere", "no active interest"
}
