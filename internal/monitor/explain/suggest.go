package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Limits on the search for similar subjects: how many suggestions are shown, and how many candidates are compared.
const (
	maxSuggestions = 3
	maxCandidates  = 100_000
)

// suggestName returns a "did you mean" hint with the candidate that is most similar to name, or "" if none is similar.
func suggestName(name string, candidates []string) string {
	best, bestCost := "", max(len(name)/2, 1)+1
	for _, k := range candidates {
		if c := conf.Distance(name, k, bestCost); c < bestCost {
			best, bestCost = k, c
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf(", did you mean %q?", best)
}

// similarSubjects returns the subjects most similar to subj, as suggestions. The candidates are the subjects of the account's
// service imports and subscriptions. If subscriptions are unknown, subjects from the configuration take their place.
// Subjects that u may not publish to are left out.
func (w *Model) similarSubjects(acc *conf.Account, u *user, subj string) []string {
	type candidate struct {
		pattern string
		cost    int
	}
	var list []candidate
	for i, p := range w.candidateSubjects(acc) {
		if i == maxCandidates {
			break
		}
		// Wildcards match anything, so the allowed edit distance is based on the pattern without its leading and
		// trailing wildcards.
		limit := max(len(strings.Trim(p, ".*>"))/2, 1) + 1
		if cost := conf.Distance(subj, fillWildcards(p, subj), limit); cost < limit && !subject.Matches(subj, p) && u.mayPublish(fillWildcards(p, subj)) {
			list = append(list, candidate{p, cost})
		}
	}
	slices.SortFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.cost, b.cost), cmp.Compare(a.pattern, b.pattern))
	})
	var names []string
	for _, c := range slices.Compact(list) {
		if len(names) < maxSuggestions {
			names = append(names, c.pattern)
		}
	}
	return names
}

func (w *Model) candidateSubjects(acc *conf.Account) (list []string) {
	for _, im := range acc.Imports {
		if im.Service != "" {
			list = append(list, im.LocalSubject())
		}
	}
	if w.interest != nil {
		return append(list, w.interest.SubscribedSubjects(acc.Name)...)
	}
	for _, m := range acc.Mappings {
		list = append(list, m.Source)
	}
	for _, u := range w.accountUsers(acc.Name) {
		if p := u.permissions; p != nil && p.Subscribe != nil {
			for _, entry := range p.Subscribe.Allow {
				list = append(list, strings.Fields(entry)[0])
			}
		}
	}
	return list
}

// fillWildcards replaces a pattern's wildcards by the tokens of a subject, so that they do
// not count as differences.
func fillWildcards(pattern, subj string) string {
	tokens, have := strings.Split(pattern, "."), strings.Split(subj, ".")
	for i, t := range tokens {
		switch {
		case i >= len(have):
		case t == "*":
			tokens[i] = have[i]
		case t == ">":
			return strings.Join(append(tokens[:i:i], have[i:]...), ".")
		}
	}
	return strings.Join(tokens, ".")
}
