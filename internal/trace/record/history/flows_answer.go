package history

import (
	"bytes"
	"slices"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/trace"
)

// flowsTag begins the calls about flows, and their responses.
const flowsTag = "flows "

// flowsAnswer is the response to a call about flows. Its fields are like those of a report.
type flowsAnswer struct {
	inside, outside *flows.Report
	view            trace.View
}

func newFlowsAnswer() *flowsAnswer {
	return &flowsAnswer{inside: new(flows.Report), outside: new(flows.Report)}
}

func (a *flowsAnswer) encode() []byte {
	text := append([]byte(flowsTag), byte(a.view))
	return field.AppendText(field.AppendText(text, a.inside.Encode()), a.outside.Encode())
}

func parseFlowsAnswer(body []byte) (a *flowsAnswer, ok bool) {
	body, ok = bytes.CutPrefix(body, []byte(flowsTag))
	if !ok || len(body) == 0 {
		return nil, false
	}
	a, body = &flowsAnswer{view: min(trace.View(body[0]), trace.ViewNone)}, body[1:]
	for _, r := range []**flows.Report{&a.inside, &a.outside} {
		var text []byte
		var err error
		text, body, _ = field.CutText(body) // Decode refuses an empty text
		*r, err = flows.Decode(text)
		if err != nil {
			return nil, false
		}
	}
	return a, true
}

// shorten takes from the part that has more flows.
func (a *flowsAnswer) shorten() bool {
	if len(a.outside.Flows) > len(a.inside.Flows) {
		return a.outside.Shorten() || a.inside.Shorten()
	}
	return a.inside.Shorten() || a.outside.Shorten()
}

// leaveDomain moves inside to outside, without what the view hides from others than the operator. [D-7] [D-10]
func (a *flowsAnswer) leaveDomain(q *flowsQuery, domain string) {
	switch {
	case q.IsOperator, a.view == trace.ViewFull:
	case a.view == trace.ViewOpaque:
		a.inside.Unanswered = slices.DeleteFunc(a.inside.Unanswered, func(name string) bool { // a leafnode may have moved
			return slices.Contains(a.outside.Servers, name)
		})
		disclosure.HideTopologyInFlows(a.inside, &q.Query, domain)
	default:
		a.outside.Unanswered, a.outside.NotCounted = nil, nil // the domain's servers have named these
		a.inside = &flows.Report{NotCounted: []string{"a tracing domain"}, Restricted: true}
	}
	var sum flows.Sum
	sum.Add(a.outside)
	sum.Add(a.inside)
	*a = flowsAnswer{inside: new(flows.Report), outside: sum.Report()}
}

// moveToAccount renames an account, because each side of a leafnode connection has its own names. It removes what
// concerns any other account.
func (a *flowsAnswer) moveToAccount(from, to string) {
	for _, r := range []*flows.Report{a.inside, a.outside} {
		r.Flows = slices.DeleteFunc(r.Flows, func(f flows.Flow) bool { return f.Account != from })
		for i := range r.Flows {
			f := &r.Flows[i]
			f.Account, f.AccountName = to, ""
			f.Interest = slices.DeleteFunc(f.Interest, func(x flows.Interest) bool { return x.Account != "" })
		}
		r.Paths = slices.DeleteFunc(r.Paths, func(p flows.Path) bool { return p.From.Account != from || p.To.Account != from })
		for i := range r.Paths {
			r.Paths[i].From.Account, r.Paths[i].To.Account = to, to
		}
		r.Facts = slices.DeleteFunc(r.Facts, func(x flows.Fact) bool { return x.Account != from })
		for i := range r.Facts {
			r.Facts[i].Account = to
		}
		for i := range r.Marks {
			if m := &r.Marks[i]; m.Name != "" || m.Account != "" {
				m.Account = to
			}
		}
	}
}

// finish returns the report for the asker.
func (a *flowsAnswer) finish(q *flowsQuery, domain string) *flows.Report {
	a.leaveDomain(q, domain)
	r := a.outside
	if r.Since.Before(q.Since) || r.Since.After(r.Until) { // no server counts, or one has answered for another period
		r.Since = q.Since
	}
	if r.Until.After(q.Until) || r.Until.Before(r.Since) {
		r.Until = q.Until
	}
	cutLastPoint := func(series []flows.Point) {
		if n := len(series); n > 0 && r.Until.After(series[n-1].Time) {
			series[n-1].Length = min(series[n-1].Length, r.Until.Sub(series[n-1].Time))
		}
	}
	cutLastPoint(r.Total)
	for i := range r.Flows {
		r.Flows[i].KeepWorstInstances(flows.ShownInstances)
		cutLastPoint(r.Flows[i].Series)
	}
	return r
}
