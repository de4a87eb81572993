// Package outcome judges a message for all tools. [Decide] says whether it is done, under way, failed or unknown, and
// returns the findings that this rests on. A catalogue gives each finding its label, clause and remedy. [Judge] finds
// the ends of a trace: who has got the message, who has not and why, and what the trace does not show. [I-1]
package outcome

import (
	"slices"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Place is the kind of place at which a path of the message ends.
type Place int

// The places.
const (
	Client    Place = iota // a client's subscription
	Stream                 // a stream
	MQTTStore              // the retained messages, or the sessions, of MQTT clients
	Domain                 // the inside of an opaque tracing domain
	API                    // an API of the server
	Link                   // the connection to a server from which no trace is expected
	Ingress                // the server has refused the message
	Nowhere                // the server has found no receiver, or a mapping has dropped the message

	// Only an unseen end is at one of these.
	Account      // an import, beyond which the trace shows no client
	Service      // a service of the server itself, which records no event
	MissingTrace // a server whose trace has not arrived
	Gap          // a tracing domain that shows no trace
	Omitted      // the events that a server has left out of its trace
)

// End is the end of one path of the message.
type End struct {
	Place Place
	Node  *link.Node
	Event *trace.Event // nil if no event of Node shows the end
	Name  string       // of the client, stream, store, domain, API, account or other server; it comes from the network
	// Cause is set for a failure, and for an unseen end whose event has an error that is no warning.
	Cause drops.Cause
}

// Outcome is what a trace says about its message. Each list is in the order of the tree.
type Outcome struct {
	Receivers []End // they have got the message, or would if it is trace-only
	Failures  []End
	Unseen    []End // there may be further receivers, or failures
}

// Judge returns the outcome of the message whose trace begins at root. A response is another message. root may be nil.
func Judge(root *link.Node) *Outcome {
	if root == nil {
		return &Outcome{Unseen: []End{{Place: MissingTrace}}}
	}
	o := new(Outcome)
	root.Walk(o.addServer)
	return o
}

// JudgeServer is like Judge, without the servers to which n has passed the message.
func JudgeServer(n *link.Node) *Outcome {
	o := new(Outcome)
	o.addServer(n)
	return o
}

// IsPartial reports whether there may be receivers that the trace does not show.
func (o *Outcome) IsPartial() bool { return len(o.Unseen) > 0 }

// IsUndelivered reports whether the trace proves that nobody has got the message.
func (o *Outcome) IsUndelivered() bool { return len(o.Receivers)+len(o.Unseen) == 0 }

// ListLosses returns the failures by which a receiver has missed a message that it wanted.
func (o *Outcome) ListLosses() []End {
	return slices.DeleteFunc(slices.Clone(o.Failures), func(f End) bool {
		// The border of a JetStream domain also stops the requests that are served on this side of it.
		return !f.Cause.Reason.IsLoss() || (f.Cause.Reason == drops.JetStreamDomain && !o.IsUndelivered())
	})
}

// FindMainFailure returns the failure that best explains a missing message, or nil if there is none.
func (o *Outcome) FindMainFailure() *End {
	if losses := o.ListLosses(); len(losses) > 0 {
		return &losses[0]
	}
	if len(o.Failures) == 0 {
		return nil
	}
	i := slices.IndexFunc(o.Failures, func(f End) bool { return f.Cause.Reason != drops.NoInterest })
	return &o.Failures[max(i, 0)]
}

// MayBeHiddenByRule reports whether the rule of a link may be why the message has found no subscriber.
func (o *Outcome) MayBeHiddenByRule() bool {
	f := o.FindMainFailure()
	return f != nil && f.FindHidingRule() != ""
}

// Select returns those of the ends that are at one of the places.
func Select(ends []End, places ...Place) []End {
	return slices.DeleteFunc(slices.Clone(ends), func(e End) bool { return !slices.Contains(places, e.Place) })
}

func (o *Outcome) countEnds() int { return len(o.Receivers) + len(o.Failures) + len(o.Unseen) }

func (o *Outcome) addServer(n *link.Node) {
	in, before := n.Message.Ingress(), o.countEnds()
	switch {
	case n.IsGap():
		o.Unseen = append(o.Unseen, End{Place: Gap, Node: n})
	case n.Missing:
		o.Unseen = append(o.Unseen, End{Place: MissingTrace, Node: n, Name: n.Name()})
	case in.Error != "":
		o.Failures = append(o.Failures, End{Place: Ingress, Node: n, Event: in, Cause: FindCause(in)})
	}
	for _, store := range in.MQTT.Stores() {
		o.Receivers = append(o.Receivers, End{Place: MQTTStore, Node: n, Name: store})
	}
	ending, name := n.Ending()
	for i := range n.Message.Events {
		switch e := &n.Message.Events[i]; {
		case e.Type == trace.EgressType:
			o.addEgress(n, e)
		case e.Type == trace.JetStreamType:
			o.addStream(n, e)
		case e.Dropped:
			o.Failures = append(o.Failures, End{Place: Nowhere, Node: n, Cause: newCause(drops.Mapping)})
		case ending != link.AtAPI && endsAtImport(n.Message.Events[i:]):
			o.Unseen = append(o.Unseen, End{Place: Account, Node: n, Name: e.Account})
		}
	}
	if n.Message.OmittedEvents > 0 {
		o.Unseen = append(o.Unseen, End{Place: Omitted, Node: n, Name: n.Name()})
	}
	isDeadEnd := o.countEnds() == before && len(n.Children()) == 0
	switch {
	case ending == link.AtAPI:
		o.Receivers = append(o.Receivers, End{Place: API, Node: n, Name: name})
	case ending == link.InDomain:
		o.Unseen = append(o.Unseen, End{Place: Domain, Node: n, Name: n.Name()})
	case ending == link.MaybeService, isDeadEnd && len(n.Responses) > 0:
		o.Unseen = append(o.Unseen, End{Place: Service, Node: n, Name: n.Name()})
	case isDeadEnd && in.StaysInDomain:
		o.Failures = append(o.Failures, End{Place: Nowhere, Node: n, Cause: FindCause(in)})
	case isDeadEnd: // any other rule of the ingress only may hide a subscriber, so it is not the cause
		o.Failures = append(o.Failures, End{Place: Nowhere, Node: n, Cause: newCause(drops.NoInterest)})
	}
}

// FindEnding returns where the trace ends at the server n, or nil if it goes on or one of its events shows the end.
func FindEnding(n *link.Node) *End {
	switch ending, name := n.Ending(); ending {
	case link.AtAPI:
		return &End{Place: API, Node: n, Name: name}
	case link.MaybeService:
		return &End{Place: Service, Node: n, Name: n.Name()}
	case link.InDomain:
		return &End{Place: Domain, Node: n, Name: n.Name()}
	case link.InAccount:
		return &End{Place: Account, Node: n, Name: name}
	case link.NoInterest:
		return JudgeServer(n).FindMainFailure()
	}
	return nil
}

// endsAtImport reports whether the first of the events is an import that the trace may not follow. Without allow_trace
// it ends there, and only a delivery in the other account shows that it goes on.
func endsAtImport(events []trace.Event) bool {
	if t := events[0].Type; t != trace.ServiceImportType && t != trace.StreamExportType {
		return false
	}
	return len(events) == 1 || events[1].Type != trace.EgressType || events[1].Kind != trace.Client || events[1].Account != events[0].Account
}

func (o *Outcome) addEgress(n *link.Node, e *trace.Event) {
	end := End{Place: Link, Node: n, Event: e, Name: e.Name}
	if e.Kind == trace.Client {
		end.Place = Client
	}
	if n.Child(e) != nil {
		return // the path goes on
	}
	switch {
	case HasFailed(e):
		end.Cause = FindCause(e)
		o.addFailure(end)
	case end.Place == Link:
		o.Unseen = append(o.Unseen, end)
	case n.Domain() != "": // one event stands for all receivers inside [D-7]
		end.Place, end.Name = Domain, n.Name()
		fallthrough
	default:
		o.Receivers = append(o.Receivers, end)
	}
}

func (o *Outcome) addStream(n *link.Node, e *trace.Event) {
	end := End{Place: Stream, Node: n, Event: e, Name: e.Stream}
	switch JudgeStorage(e, false) {
	case NotStored, NotConfirmed:
		end.Cause = FindCause(e)
		o.addFailure(end)
	case NotWanted:
		end.Cause = newCause(drops.StreamNoInterest)
		o.addFailure(end)
	case Staged, Undecided:
		o.Unseen = append(o.Unseen, end)
	default:
		o.Receivers = append(o.Receivers, end)
	}
}

// JudgeStorage returns what the stream of the event e has done with the message.
func JudgeStorage(e *trace.Event, isTraceOnly bool) Storage {
	switch {
	case e.Error == trace.CommitUnconfirmed:
		return NotConfirmed
	case e.Error != "":
		return NotStored
	case e.NoInterest:
		return NotWanted
	case e.Staged:
		return Staged
	case e.StoredSubject == "":
		return Undecided
	case isTraceOnly:
		return WouldStore
	}
	return IsStored
}

// addFailure adds an end whose event reports no delivery. Two such reports prove nothing about a real message.
func (o *Outcome) addFailure(end End) {
	if r := end.Cause.Reason; r == drops.StreamUnconfirmed || r == drops.NoTraceSupport {
		o.Unseen = append(o.Unseen, end)
	} else {
		o.Failures = append(o.Failures, end)
	}
}

// HasFailed reports whether e has an error that is neither a warning nor the mark of a missing trace.
func HasFailed(e *trace.Event) bool {
	return e.Error != "" && e.Error != link.Missing && !trace.IsWarning(e.Error)
}

// FindCause returns the meaning of the error of e, with the rule of the link that has caused it.
func FindCause(e *trace.Event) drops.Cause {
	c := drops.Classify(e.Type, e.Error)
	if e.StaysInDomain { // the error speaks of a permission where there is none
		c = drops.Cause{Reason: drops.JetStreamDomain, Label: "other domain"}
	}
	if e.Rule != "" && (e.StaysInDomain || e.Type == trace.EgressType) {
		c.Text = e.Rule
	}
	return c
}

func newCause(r drops.Reason) drops.Cause {
	return drops.Cause{Reason: r, Label: r.String(), Text: r.Describe()}
}

// IsServerError reports whether an event's error, whose meaning is c, is a failure of the server's or stream's own
// work. A receiver that is gone, or may not get the message, is none. [O-27]
func IsServerError(where trace.EventType, c drops.Cause) bool {
	switch where {
	case trace.InType:
		return c.Reason == drops.PublishDenied || c.Reason == drops.MaxPayload
	case trace.JetStreamType:
		return c.Reason != drops.Duplicate
	}
	return c.Reason == drops.SlowConsumer
}
