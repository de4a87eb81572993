package summary

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
)

// SeesAll reports whether a report has every client, so that a lack of findings means that all is well.
func SeesAll(r *flows.Report) bool {
	return len(r.Servers) > 0 && len(r.Unanswered) == 0 && len(r.NotCounted) == 0 && !r.Restricted
}

// Gaps says where the figures of some reports, which may be nil, are incomplete or estimates. Each view of flows shows
// these sentences, which are safe to show.
func Gaps(reports ...*flows.Report) []string {
	var unanswered, notCounted, late []string
	var isRestricted, isShortened, isOverflowing, isSampled bool
	for _, r := range reports {
		if r == nil {
			continue
		}
		unanswered = append(unanswered, r.Unanswered...)
		notCounted = append(notCounted, r.NotCounted...)
		late = append(late, listLateServers(r)...)
		isRest := func(f flows.Flow) bool { return f.Key == f.RestOfAccount() && f.Messages > 0 }
		isOverflowing = isOverflowing || (!r.Restricted && slices.ContainsFunc(r.Flows, isRest))
		isRestricted = isRestricted || r.Restricted
		isShortened = isShortened || r.Shortened
		isSampled = isSampled || slices.ContainsFunc(r.Flows, func(f flows.Flow) bool { return f.Sampled })
	}
	gaps := []string{}
	add := func(holds bool, text string) {
		if holds {
			gaps = append(gaps, text)
		}
	}
	add(len(unanswered) > 0, "No answer from "+listServers(unanswered)+": the figures lack their clients.")
	add(len(notCounted) > 0, "The clients of "+listServers(notCounted)+" are not counted: only those of a midge with flows on are seen.")
	add(len(late) > 0, "Counting began or resumed on "+listServers(late)+" within the period: earlier figures from there may be missing.")
	add(isOverflowing && !isShortened, "There are more flows than a server tells apart: some clients count as "+flows.Other+", wholly or in part.")
	add(isRestricted, "Permissions or a tracing domain hide flows or their clients.")
	add(isShortened, "The answer was shortened for lack of room: lines and the lesser findings may be missing, and small flows count as "+flows.Other+".")
	add(isSampled, "Busy clients were sampled: their totals are exact, but the split by subject and the times are estimates.")
	return gaps
}

// listLateServers returns the servers that have started after the first steps of r, unless they had saved their flows
// when they stopped.
func listLateServers(r *flows.Report) (names []string) {
	hasSaved := make(map[string]bool)
	for _, m := range r.Marks {
		switch {
		case m.Kind == flows.MarkStop:
			hasSaved[m.Server] = true
		case m.Kind == flows.MarkStart && hasSaved[m.Server]:
			hasSaved[m.Server] = false
		case m.Kind == flows.MarkStart && m.Time.Sub(r.Since) > 2*flows.Step:
			names = append(names, m.Server)
		}
	}
	return names
}

func listServers(names []string) string {
	slices.Sort(names)
	return wording.ListFunc(slices.Compact(names), Name)
}
