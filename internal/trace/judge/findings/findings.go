// Package findings decides what needs attention. Every tool shows its list, and judges nothing itself. [I-57]
//
// The rules propose candidates: facts.go and losses.go from what the servers have refused or lost, and consumers.go,
// requests.go and senders.go from the flows. Each candidate says what it is a symptom of, and what it explains. Judge
// then folds the symptoms under their causes.
package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	// maxOfKind limits the candidates of one kind in an account, because each may look at all of its flows.
	maxOfKind   = 100
	maxAffected = 32

	// A symptom that only its time links to a cause has begun at most this long before or after it. Times are those of
	// steps, and a timeout shows late.
	maxLead = 15 * time.Second
	maxLag  = 45 * time.Second
)

// Expectation names findings that raise nothing. An empty Subject, Stream or Consumer matches any.
type Expectation struct {
	Account                   string
	Kind                      flows.FindingKind
	Subject, Stream, Consumer string
}

func (e *Expectation) matches(f *flows.Finding) bool {
	isInAccount := e.Account == f.Account || (e.Account != "" && e.Account == f.AccountName)
	hasSubject := e.Subject == "" || (f.Subject != "" && subject.IsSubset(f.Subject, e.Subject))
	return isInAccount && e.Kind == f.Kind && hasSubject && cmp.Or(e.Stream, f.Stream) == f.Stream && cmp.Or(e.Consumer, f.Consumer) == f.Consumer
}

// candidate is a finding that may turn out to be a symptom.
type candidate struct {
	flows.Finding
	weight float64 // orders those of one kind
	isNew  bool    // see flows.Verdict
	isOver bool    // so neither it nor its symptoms are listed

	// It is a symptom if another candidate explains one of the things that it is about.
	about, explains []thing
	// Those of one kind and account with the same culprit are one finding.
	culprit string

	cause *candidate
}

// judge is one run of the rules.
type judge struct {
	*flows.Report
	accounts   map[string]*account
	candidates []*candidate
	numOfKind  map[kindInAccount]int
}

type kindInAccount struct {
	account string
	kind    flows.FindingKind
	isNew   bool
}

// Judge returns the findings of a finished report, which has the facts and the pasts of all servers. nameOf returns the
// name of an account.
func Judge(r *flows.Report, expected []Expectation, nameOf func(account string) string) flows.Verdict {
	j := &judge{Report: r, accounts: groupByAccount(r), numOfKind: make(map[kindInAccount]int)}
	j.judgeFacts()
	for _, a := range j.accounts {
		j.judgeLosses(a)
		for _, g := range a.groups {
			j.judgeGroup(a, g)
		}
	}
	slices.SortStableFunc(j.candidates, func(a, b *candidate) int {
		return cmp.Or(
			cmp.Compare(a.Kind.Rank(), b.Kind.Rank()), cmp.Compare(b.weight, a.weight), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Text, b.Text),
		)
	})
	isExpected := func(c *candidate) bool {
		return slices.ContainsFunc(expected, func(e Expectation) bool { return e.matches(&c.Finding) })
	}
	for _, c := range j.candidates {
		if name := nameOf(c.Account); name != c.Account {
			c.AccountName = name
		}
	}
	j.foldSymptoms()
	j.foldAlike(isExpected)
	v := flows.Verdict{Findings: []flows.Finding{}}
	causes := j.listCauses()
	j.noteOmissions(causes)
	for _, c := range causes {
		switch {
		case c.isOver:
		case isExpected(c):
			v.Expected = append(v.Expected, c.Finding)
		case c.isNew:
			v.New = append(v.New, c.Finding)
		default:
			v.Findings = append(v.Findings, c.Finding)
		}
	}
	return v
}

func (j *judge) judgeGroup(a *account, g *group) {
	switch g.key.Role {
	case flows.Send:
		j.judgeCallers(a, g)
		j.judgeSenders(a, g)
	case flows.Receive:
		j.judgeService(a, g)
	case flows.Consume:
		j.judgeWorkers(a, g)
	}
}

// add proposes a candidate. One whose beginning is not known has that of the period.
func (j *judge) add(c *candidate) {
	key := kindInAccount{c.Account, c.Kind, c.isNew || c.isOver}
	j.numOfKind[key]++
	if j.numOfKind[key] > maxOfKind {
		return
	}
	if c.Since.IsZero() {
		c.Since = j.Since
	}
	c.Since = flows.Earliest(c.Since, j.Until).UTC().Truncate(time.Second)
	j.candidates = append(j.candidates, c)
}

// noteOmissions lets the last finding of a kind say so if add has left out others.
func (j *judge) noteOmissions(causes []*candidate) {
	for _, c := range slices.Backward(causes) {
		if key := (kindInAccount{c.Account, c.Kind, c.isNew || c.isOver}); j.numOfKind[key] > maxOfKind && c.culprit == "" {
			c.Text += " More findings of this kind are not listed."
			j.numOfKind[key] = maxOfKind
		}
	}
}

func (c *candidate) root() *candidate {
	for c.cause != nil {
		c = c.cause
	}
	return c
}

// foldSymptoms gives each candidate the worst cause that explains it. The lesser ones come first, so that the worse of
// two that explain each other stays.
func (j *judge) foldSymptoms() {
	causes := make(map[thing][]*candidate)
	for _, c := range j.candidates {
		for _, x := range c.explains {
			if !c.isNew {
				causes[x] = append(causes[x], c)
			}
		}
	}
	for _, c := range slices.Backward(j.candidates) {
		for _, x := range c.about {
			explains := func(cause *candidate) bool {
				lag := c.Since.Sub(cause.Since)
				return cause.root() != c && (!x.isLoose() || (lag >= -maxLead && lag <= maxLag))
			}
			if i := slices.IndexFunc(causes[x], explains); i >= 0 {
				c.cause = causes[x][i]
				break
			}
		}
	}
}

// foldAlike makes one finding of those that differ only in their subject.
func (j *judge) foldAlike(isExpected func(*candidate) bool) {
	type likeness struct {
		kindInAccount
		culprit string
	}
	first := make(map[likeness]*candidate)
	others := make(map[*candidate][]string)
	for _, c := range j.candidates {
		key := likeness{kindInAccount{c.Account, c.Kind, c.isNew}, c.culprit}
		switch {
		case c.cause != nil || c.culprit == "" || isExpected(c):
		case first[key] == nil:
			first[key] = c
		default:
			c.cause = first[key]
			c.cause.Since = flows.Earliest(c.cause.Since, c.Since)
			if c.Subject != "" && c.Subject != c.cause.Subject {
				others[c.cause] = distinct.Append(others[c.cause], c.Subject)
			}
		}
	}
	for c, subjects := range others {
		c.Text = fmt.Sprintf("%s; likewise on %s.", strings.TrimSuffix(c.Text, "."), wording.ListFunc(subjects, wording.Text))
	}
}

// listCauses returns the candidates that are no symptoms, with the flows of those that are.
func (j *judge) listCauses() (causes []*candidate) {
	leaderless := make(map[*candidate][]string)
	for _, c := range j.candidates {
		root := c.root()
		if root == c {
			causes = append(causes, c)
			continue
		}
		if c.Kind == flows.KindNoLeader {
			leaderless[root] = append(leaderless[root], c.Stream)
		}
		if c.Flow.Role != "" && c.Account == cmp.Or(root.Account, c.Account) && len(root.Affected) < maxAffected {
			root.Affected = distinct.Append(root.Affected, c.Flow)
		}
	}
	for c, streams := range leaderless {
		c.Text = fmt.Sprintf("%s, which leaves %s without a leader.", strings.TrimSuffix(c.Text, "."), wording.ListFunc(streams, wording.Name))
		c.Remedy += " If it is lost for good, see midge js rescue."
	}
	return causes
}
