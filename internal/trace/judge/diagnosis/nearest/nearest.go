// Package nearest finds the subjects that a misspelled filter was probably meant to match, and the reverse. [I-10]
package nearest

import (
	"cmp"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	maxResults = 3
	// Only so many filters, and so many bytes of each filter and subject, are compared.
	maxFilters       = 4
	maxComparedBytes = 96
)

// Subjects returns the few subjects that come closest to matching one of the filters, the closest first.
func Subjects(filters, subjects []string) []string {
	type candidate struct {
		subject string
		cost    int
	}
	compare := func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.cost, b.cost), cmp.Compare(a.subject, b.subject))
	}
	var best []candidate
	for _, subj := range subjects {
		c, short := candidate{subj, maxComparedBytes + 1}, clip(subj)
		for _, f := range filters[:min(len(filters), maxFilters)] {
			c.cost = min(c.cost, wording.Distance(clip(subject.FillWildcards(clip(f), short)), short, c.cost))
		}
		if at, _ := slices.BinarySearchFunc(best, c, compare); at < maxResults {
			best = slices.Insert(best, at, c)
			best = best[:min(len(best), maxResults)]
		}
	}
	var result []string
	for _, c := range best {
		result = append(result, c.subject)
	}
	return result
}

// Filter returns the filter that a misspelled subject was probably meant to match, or "" if none is close. A filter is
// close if few of its letters differ, or if its first token is the subject's.
func Filter(filters []string, subj string) (best string) {
	short, bestCost := clip(subj), maxComparedBytes+1
	first, _, _ := strings.Cut(short, ".")
	for _, f := range filters {
		cost := wording.Distance(clip(subject.FillWildcards(clip(f), short)), short, bestCost)
		sharesToken := strings.HasPrefix(clip(f)+".", first+".") && !strings.HasPrefix(first, "$") // all buckets share $KV
		if cost < bestCost && (sharesToken || cost <= len(strings.TrimRight(clip(f), ".*>"))/3) {
			best, bestCost = f, cost
		}
	}
	return best
}

// clip also folds the case, because a subject that differs only in that is the nearest of all.
func clip(s string) string { return strings.ToLower(s[:min(len(s), maxComparedBytes)]) }
