package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// Limits on the search for similar subjects: how many suggestions are shown, and how many candidates are compared.
const (
	maxSuggestions = 3
	maxCandidates  = 100_000
)

// suggestName returns a "did you mean" hint with the candidate that is most similar to name, or "" if none is similar.
func suggestName(name string, candidates []string) string {
	best := wording.Nearest(name, candidates)
	if best == "" {
		return ""
	}
	return fmt.Sprintf(", did you mean %q?", best)
}

// similarSubjects returns the subjects most similar to subj, as suggestions. The candidates are the subjects of the
// account's service imports and subscriptions. If subscriptions are unknown, subjects from the configuration take their
// place. Subjects that u may not publish to are left out.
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
		filled := subject.FillWildcards(p, subj)
		if cost := wording.Distance(subj, filled, limit); cost < limit && !subject.Matches(subj, p) && u.mayPublish(filled) {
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

// findNearMiss returns the first of the patterns that differs from subj only as by a typo, or "".
func findNearMiss(subj string, patterns []string) string {
	for _, p := range patterns {
		if subject.CorrectTypo(subj, p) != "" {
			return p
		}
	}
	return ""
}

// suspectTypo suggests a misspelling if one of the nearest subjects is near enough. [I-56]
func (a *Answer) suspectTypo() {
	meant := findNearMiss(a.Subject, a.Nearest)
	a.looksMisspelled = meant != ""
	if a.looksMisspelled && a.mayBeTypo {
		a.Remedy = drops.DescribeSimilar(meant)
	}
}

// noteSimilarServices names the subjects that a request may have been meant for, in the account that a service import
// takes it to. Only the operator gets explanations, and may see the subjects of every account. [I-3]
func (k *deliveryWalk) noteSimilarServices() {
	a := k.result
	if k.exporter == nil || a.fromConfig || !a.HasNoSubscriber() {
		return
	}
	near := k.model.similarSubjects(k.exporter, nil, k.exportedSubject)
	if len(near) == 0 {
		return
	}
	note := Step{
		Text: fmt.Sprintf("it reaches account %s as %q, and the nearest subjects there are: %s", k.exporter.Name, k.exportedSubject, strings.Join(near, ", ")),
	}
	a.Notes = append(a.Notes, note)
	if findNearMiss(k.exportedSubject, near) != "" {
		a.suspect(note, "If that is the service, let it subscribe to the imported subject, or export and import the one that it has.")
		a.looksMisspelled = true
	}
}

// missedStreamImports returns a note for each account that imports streams from acc on subjects that begin like the
// message's, but none that has the message. Such a message looks delivered in its own account, and is missed in the
// other.
func (k *deliveryWalk) missedStreamImports(acc *conf.Account) (notes []Step) {
	if len(k.ownSubjects) != 1 { // a mapping has dropped or split the message
		return nil
	}
	subj := k.ownSubjects[0]
	first, _, _ := strings.Cut(subj, ".")
	for _, name := range slices.Sorted(maps.Keys(k.model.accounts)) {
		var near []string
		var at conf.Pos
		isImported := false
		for _, im := range k.model.accounts[name].Imports {
			if im.Stream == "" || im.Account != acc.Name {
				continue
			}
			isImported = isImported || subject.Matches(subj, im.Stream)
			if strings.HasPrefix(im.Stream, first+".") {
				near, at = append(near, im.Stream), im.Pos
			}
		}
		if isImported || len(near) == 0 {
			continue
		}
		text := fmt.Sprintf("account %s does not get it: it imports %s from %s, but not %q", name, quoteSubjects(near), acc.Name, subj)
		notes = append(notes, Step{text, at.String()})
		if len(notes) == maxSuggestions {
			break
		}
	}
	return notes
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
