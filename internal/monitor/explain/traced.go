package explain

// This file makes an explanation agree with the trace that it is printed with. [I-1]

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// traceOutcome is what a trace says about its message.
type traceOutcome struct {
	isDelivered bool
	isPartial   bool       // there may be receivers that the trace does not show
	streams     []string   // the streams that have accepted the message
	failures    []Obstacle // in the order of the tree
}

// AgreeWith corrects the verdict by the trace of the same message. A trace knows more than a configuration file does, and more
// than a server that cannot ask the others. It has also seen the message's headers, and the system at another moment.
func (a *Answer) AgreeWith(root *link.Node) {
	t := new(traceOutcome)
	root.Walk(t.addServer)
	if a.fromConfig {
		for _, name := range t.streams {
			a.addDelivery(describeListeningStream(name))
		}
	}
	isStopped := a.Verdict == NotDelivered
	switch {
	case t.isDelivered && (isStopped || a.Verdict == Unknown):
		if isStopped {
			a.Notes = append(a.Notes, Step{"the trace shows a delivery, although the rules that were read say: " + a.Because.Text, a.Because.At})
			a.Receivers = nil
		}
		a.Verdict, a.Rule, a.Because, a.Remedy, a.Nearest = Delivered, "", nil, "", nil
	case t.isDelivered || t.isPartial:
	case isStopped && (a.Rule != ByInterest || len(t.failures) == 0):
	case len(t.failures) == 0 && a.WeightedMapping != nil:
		a.blameWeightedMapping()
	default:
		a.stop(a.chooseFailure(t.failures))
		a.Receivers = slices.DeleteFunc(a.Receivers, func(r Receiver) bool { return r.Refused == "" && !a.fromConfig })
		a.Unknown, a.Nearest = nil, nil
	}
}

// blameWeightedMapping accounts for a trace that shows neither a receiver nor a failure, as that of a message does which a
// mapping has lost. Unless the explanation has found a receiver, the cause may as well be that nobody subscribes.
func (a *Answer) blameWeightedMapping() {
	if a.Verdict != Delivered {
		return
	}
	o := Obstacle{Rule: ByMapping, Step: *a.WeightedMapping}
	o.Text += ", so only some messages reach a receiver, and the traced one has not"
	a.stop(o)
	for i := range a.Receivers {
		if r := &a.Receivers[i]; r.Refused == "" {
			r.refuse(&o)
		}
	}
}

// chooseFailure returns the first failure of a trace, in the answer's words if it has them, because those have a position.
func (a *Answer) chooseFailure(failures []Obstacle) Obstacle {
	if len(failures) == 0 {
		return Obstacle{Rule: ByInterest, Step: Step{Text: NobodySubscribes}}
	}
	o := failures[0]
	if i := slices.IndexFunc(a.Receivers, func(r Receiver) bool { return r.Refused != "" && r.Rule == o.Rule && r.At != "" }); i >= 0 {
		return summarizeRefusals(a.Receivers[i : i+1])
	}
	return o
}

// addServer adds the events of one server.
func (t *traceOutcome) addServer(n *link.Node) {
	in, server := n.Message.Ingress(), nameServer(n.Message.Server.Name)
	ending, _ := n.Ending()
	if n.Missing || n.IsGap() || n.Message.OmittedEvents > 0 || (ending != link.NoEnding && ending != link.NoInterest) {
		t.isPartial = true
	}
	t.isDelivered = t.isDelivered || len(in.MQTT.Stores()) > 0
	switch {
	case in.Error == trace.MaxPayload:
		t.fail(ByLimit, "%s refuses it: %s", server, drops.Explain(drops.MaxPayload.String()))
	case in.Error != "" && !n.Missing:
		t.fail(ByPermission, "%s refuses it: %s", server, in.Error)
	case in.Rule != "":
		t.fail(ruleOfLink(in), "on %s, %s", server, in.Rule)
	}
	for i := range n.Message.Events {
		switch e := &n.Message.Events[i]; e.Type {
		case trace.ServiceImportType, trace.StreamExportType:
			// Without allow_trace, the trace ends at the import. Only a delivery in the other account shows that it goes on.
			rest := n.Message.Events[i+1:]
			t.isPartial = t.isPartial || len(rest) == 0 || rest[0].Type != trace.EgressType || rest[0].Kind != trace.Client || rest[0].Account != e.Account
		case trace.JetStreamType:
			t.addStream(e)
		case trace.EgressType:
			t.addEgress(e, server)
		}
	}
}

func (t *traceOutcome) fail(rule Rule, format string, v ...any) {
	t.failures = append(t.failures, Obstacle{Rule: rule, Step: Step{Text: fmt.Sprintf(format, v...)}})
}

func (t *traceOutcome) addStream(e *trace.Event) {
	switch refusal, unknown := DescribeStreamOutcome(e); {
	case e.Error == trace.NoLeader:
		t.fail(ByLeader, "stream %q has its subject, but no leader", e.Stream)
	case unknown != "":
		t.isPartial = true
	case refusal != "":
		t.fail(ByStream, "stream %q listens on the subject, but %s", e.Stream, refusal)
	default:
		t.isDelivered, t.streams = true, append(t.streams, e.Stream)
	}
}

// streamRefuses precedes the error of a stream.
const streamRefuses = "it refuses the message: "

// DescribeStreamOutcome takes the event of a stream, and returns why the stream does not store the message, or why that is
// unknown. Both are empty if it stores the message.
func DescribeStreamOutcome(e *trace.Event) (refusal, unknown string) {
	switch {
	case e.Error == trace.CommitUnconfirmed:
		return "", e.Error
	case e.Error != "":
		return streamRefuses + e.Error, ""
	case e.NoInterest:
		return drops.Explain(drops.StreamNoInterest.String()), ""
	case e.StoredSubject == "":
		return "", fmt.Sprintf("whether stream %q would store it is unknown: its leader is changing", e.Stream)
	}
	return "", ""
}

func (t *traceOutcome) addEgress(e *trace.Event, server string) {
	reason := drops.ReasonFromTrace(e.Error)
	why, numFailures := drops.Explain(reason.String()), len(t.failures)
	switch {
	case e.Error == "":
		t.isDelivered = t.isDelivered || e.Kind == trace.Client
	case trace.IsWarning(e.Error), e.Error == link.Missing, e.Error == trace.NotDeliveredNoSupport, e.Error == trace.NotDeliveredWouldExecute:
		t.isPartial = true
	case e.Kind == trace.Client && reason == drops.SubscriptionDenied:
		t.fail(ByPermission, "client %q on %s subscribes to it, but %s", e.Name, server, MayNotReceive)
	case e.Kind == trace.Client:
		t.fail("", "client %q on %s does not get it: %s", e.Name, server, why)
	case e.Rule != "":
		t.fail(ruleOfLink(e), "it cannot go from %s to %s: %s", server, nameServer(e.Name), e.Rule)
	case reason == drops.PublishDenied || reason == drops.SubscriptionDenied:
		t.fail(ByLink, "it cannot go from %s to %s: the permissions of the link deny the subject", server, nameServer(e.Name))
	case reason == drops.LinkLimit:
		t.fail(ByLimit, "it cannot go from %s to %s: %s", server, nameServer(e.Name), why)
	default:
		t.fail("", "it does not get from %s to %s: %s", server, nameServer(e.Name), why)
	}
	if added := t.failures[numFailures:]; len(added) > 0 && added[0].Rule != ByLink && added[0].Rule != ByDomain {
		added[0].Remedy = reason.Remedy()
	}
}

// ruleOfLink returns the kind of the rule that an event names.
func ruleOfLink(e *trace.Event) Rule {
	if e.StaysInDomain {
		return ByDomain
	}
	return ByLink
}
