package flows

import (
	"cmp"
	"slices"
	"time"
)

// FindingKind says what is wrong. It is a label of midge_findings.
type FindingKind string

// The kinds of findings.
const (
	KindGivenUp      FindingKind = "given_up"
	KindRemoved      FindingKind = "removed"
	KindServerGone   FindingKind = "server_gone"
	KindNoLeader     FindingKind = "no_leader"
	KindLimit        FindingKind = "limit"
	KindNoConsumer   FindingKind = "no_consumer"
	KindStuck        FindingKind = "stuck"
	KindNoResponse   FindingKind = "no_response"
	KindErrors       FindingKind = "errors"
	KindDuplicates   FindingKind = "duplicates"
	KindCopy         FindingKind = "copy"
	KindDenied       FindingKind = "denied"
	KindMaxPayload   FindingKind = "max_payload"
	KindSlowConsumer FindingKind = "slow_consumer"
	KindLogin        FindingKind = "login"
	KindClientID     FindingKind = "client_id"
	KindRetries      FindingKind = "retries"
	KindRejected     FindingKind = "rejected"
	KindUnread       FindingKind = "unread"
	KindStopped      FindingKind = "stopped"
	KindSlow         FindingKind = "slow"
	KindBehind       FindingKind = "behind"
)

// FindingKinds has all kinds, the worst first.
var FindingKinds = []FindingKind{
	KindGivenUp, KindRemoved, KindServerGone, KindNoLeader, KindLimit, KindNoConsumer, KindStuck, KindNoResponse, KindErrors,
	KindDuplicates, KindCopy, KindDenied, KindMaxPayload, KindSlowConsumer, KindLogin, KindClientID,
	KindRetries, KindRejected, KindUnread, KindStopped, KindSlow, KindBehind,
}

// Rank returns the index of k in FindingKinds.
func (k FindingKind) Rank() int { return slices.Index(FindingKinds, k) }

// Finding is a cause of trouble.
type Finding struct {
	Account     string      `json:"account"` // empty if it is about a server
	AccountName string      `json:"account_name,omitempty"`
	Kind        FindingKind `json:"kind"`

	// What is at fault, as far as it applies.
	Server   string `json:"server,omitempty"`
	Client   string `json:"client,omitempty"`
	Subject  string `json:"subject,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`

	Since time.Time `json:"since"`
	// Text and Remedy are safe to show. They lack the account.
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`

	Flow     Key       `json:"flow,omitzero"`      // the one most affected, if there is one
	Instance *Instance `json:"instance,omitempty"` // the connection that stands out, if one does
	Affected []Key     `json:"affected,omitempty"` // some of the flows that have its symptoms
}

// IsCritical reports whether work fails or is lost.
func (f *Finding) IsCritical() bool { return f.Kind.Rank() <= KindErrors.Rank() }

// Verdict is the list of findings of a Report. Each part has the worst first.
type Verdict struct {
	Findings []Finding `json:"findings,omitzero"`  // nil unless the query has asked for them
	Expected []Finding `json:"expected,omitempty"` // by the server's configuration
	// New has what would be a finding if the flow had a past that it differs from.
	New []Finding `json:"new,omitempty"`
}

// shorten leaves out a quarter of one of the lists, and reports whether it could. The worst finding stays.
func (v *Verdict) shorten() bool {
	for _, list := range []*[]Finding{&v.New, &v.Expected, &v.Findings} {
		if n := len(*list); n > 1 {
			*list = (*list)[:n*3/4]
			return true
		}
	}
	return false
}

// SortWorstFirst puts the flows with findings first, in the order of those. The others follow by their errors and
// drops, and then the busiest first.
func SortWorstFirst(list []Flow, findings []Finding) {
	urgency := make(map[Key]int)
	for i, f := range findings {
		urgency[f.Flow] = max(urgency[f.Flow], len(findings)-i)
	}
	slices.SortStableFunc(list, func(a, b Flow) int {
		return cmp.Or(cmp.Compare(urgency[b.Key], urgency[a.Key]), cmp.Compare(b.Errors+b.Dropped, a.Errors+a.Dropped), cmp.Compare(b.Messages, a.Messages))
	})
}
