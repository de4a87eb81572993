package flows

// Streams, consumers' filters, subscriptions, imports and mappings declare which tokens of a subject vary. The words
// that publishers put there may be tenants or people, so many of them fold into the declared pattern, and none is kept.

import (
	"slices"
	"strings"
)

// MaxWords is how many subjects stay apart under one declared pattern.
const MaxWords = 8

// FilterPrefix and the filter of a durable consumer make a subject that carries no messages. The consumer
// subscribes to it, so that the servers of the publishers learn the filter.
const FilterPrefix = "$JS.FILTER."

// Pattern is the stream subject, filter, subscription, import or mapping from which a flow has its subject.
type Pattern struct {
	// Declared is the most specific pattern that has taken the messages and may be kept, with ids folded. It is empty
	// if there is none; see IsKept.
	Declared string `json:"-"`
	// IsExact is set if a subscription without wildcards has taken the messages, so that their subject does not fold.
	IsExact bool `json:"-"`
	// IsFolded is set if the flow stands for more than MaxWords subjects.
	IsFolded bool `json:"folded,omitempty"`
}

// Merge adds what another server or time knows of the same flow.
func (p *Pattern) Merge(other Pattern) {
	if p.Declared == "" {
		p.Declared = other.Declared
	}
	p.IsExact = p.IsExact || other.IsExact
	p.IsFolded = p.IsFolded || other.IsFolded
}

// MayFold reports whether the subject is one of the words under the declared pattern.
func (p *Pattern) MayFold() bool { return p.Declared != "" && !p.IsExact }

// HasWord reports whether a pattern has more than wildcards. A logger's has not, and declares nothing.
func HasWord(pattern string) bool { return strings.Trim(pattern, "*>.") != "" }

// KeepDeclared replaces the subject of f by its declared pattern, or by Other, and reports whether f has changed.
func (f *Flow) KeepDeclared() (isChanged bool) {
	numInterest := len(f.Interest)
	f.Interest = slices.DeleteFunc(f.Interest, func(x Interest) bool { return !x.IsKept })
	if f.Subject == "" || f.Subject == Other || f.Subject == f.Declared {
		return len(f.Interest) < numInterest
	}
	f.Subject, f.IsExact = f.Declared, false
	if f.Subject == "" {
		f.Key = f.RestOfClient()
	}
	return true
}

// foldWords adds up the flows under each declared pattern that has more than MaxWords subjects in its account. A server
// sees only those of its own clients.
func (r *Report) foldWords() {
	words := make(map[Place]map[string]bool)
	isMany := make(map[Place]bool)
	patternOf := func(f *Flow) Place { return Place{Account: f.Account, Subject: f.Declared} }
	for i := range r.Flows {
		f := &r.Flows[i]
		if f.Role != Send || !f.MayFold() {
			continue
		}
		p := patternOf(f)
		if words[p] == nil {
			words[p] = make(map[string]bool)
		}
		words[p][f.Subject] = true
		isMany[p] = isMany[p] || f.IsFolded || len(words[p]) > MaxWords
	}
	var sum Sum
	for i := range r.Flows {
		f := &r.Flows[i]
		if f.Role == Send && f.MayFold() && isMany[patternOf(f)] {
			f.Subject, f.IsFolded = f.Declared, true
		}
		sum.AddFlow(f)
	}
	r.Flows = sum.Report().Flows
}
