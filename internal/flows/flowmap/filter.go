package flowmap

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// All is the filter that every flow passes.
const All = ">"

// Filter returns a copy of r with the flows and streams that have the name text, with their lines, and with the flows
// at the other ends of those. If none has that name, text is taken for a subject, and then for a part of a name.
func Filter(r *flows.Report, text string) *flows.Report {
	hasName := func(k flows.Key) bool {
		return text == "" || text == All || slices.Contains(namesOf(k), text)
	}
	isAtLine := func(l flows.Line) bool { return hasName(l.From) || hasName(l.To) }
	if slices.ContainsFunc(r.Flows, func(f flows.Flow) bool { return hasName(f.Key) }) || slices.ContainsFunc(r.Lines, isAtLine) {
		return narrow(r, hasName)
	}
	overlaps := func(k flows.Key) bool {
		return k.Subject != flows.Other && flows.HasWord(k.Subject) && subject.Overlaps(k.Subject, text)
	}
	if strings.Contains(text, ".") && subject.Valid(text) && slices.ContainsFunc(r.Flows, func(f flows.Flow) bool { return overlaps(f.Key) }) {
		return narrow(r, overlaps)
	}
	part := strings.ToLower(text)
	return narrow(r, func(k flows.Key) bool {
		return strings.Contains(strings.ToLower(strings.Join(namesOf(k), " ")), part)
	})
}

// namesOf returns the names in the key of a flow or stream.
func namesOf(k flows.Key) []string {
	if k.Role == "" {
		return []string{k.Stream}
	}
	return []string{clientName(k), k.Subject, k.Queue, k.Stream, k.Consumer}
}

// narrow returns a copy of r with what matches, its lines, and the flows at their other ends.
func narrow(r *flows.Report, matches func(flows.Key) bool) *flows.Report {
	narrowed := *r
	narrowed.Lines = slices.DeleteFunc(slices.Clone(r.Lines), func(l flows.Line) bool { return !matches(l.From) && !matches(l.To) })
	hasLine := endsOf(narrowed.Lines)
	narrowed.Flows = slices.DeleteFunc(slices.Clone(r.Flows), func(f flows.Flow) bool { return !hasLine[f.Key] && !matches(f.Key) })
	return &narrowed
}

func endsOf(lines []flows.Line) map[flows.Key]bool {
	ends := make(map[flows.Key]bool)
	for _, l := range lines {
		ends[l.From], ends[l.To] = true, true
	}
	return ends
}

// IsCall reports whether a flow is one of calls to the servers' own APIs, and so says nothing about who talks to whom.
func IsCall(k flows.Key) bool {
	return strings.HasPrefix(k.Subject, "$JS.") || strings.HasPrefix(k.Subject, "$SYS.")
}

// selectFlows returns the part of r that the options ask for, and whether it lacks calls that they do not.
func (o *Options) selectFlows(r *flows.Report) (_ *flows.Report, hidesCalls bool) {
	r = narrow(r, func(k flows.Key) bool { return o.Account == "" || o.Account == o.accountName(k.Account) })
	r = Filter(r, o.Filter)
	if o.Filter == All || strings.HasPrefix(o.Filter, "$") {
		return r, false
	}
	hasLine, numFlows := endsOf(r.Lines), len(r.Flows)
	r.Flows = slices.DeleteFunc(r.Flows, func(f flows.Flow) bool { return IsCall(f.Key) && !hasLine[f.Key] && o.toneOf(f.Key) == "" })
	return r, len(r.Flows) < numFlows
}
