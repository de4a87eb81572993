package judge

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
	var unanswered, notCounted []string
	var isRestricted, isShortened, isSampled bool
	for _, r := range reports {
		if r == nil {
			continue
		}
		unanswered = append(unanswered, r.Unanswered...)
		notCounted = append(notCounted, r.NotCounted...)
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
	add(isRestricted, "Permissions or a tracing domain hide flows or their clients.")
	add(isShortened, "The answer was shortened for lack of room: lines may be missing, and small flows count as "+flows.Other+".")
	add(isSampled, "Busy clients were sampled: their totals are exact, but the split by subject and the times are estimates.")
	return gaps
}

func listServers(names []string) string {
	slices.Sort(names)
	return wording.ListFunc(slices.Compact(names), Name)
}
