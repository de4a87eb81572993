package outcome

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// [D-44]
func TestEachCodeHasItsWords(t *testing.T) {
	// The record of the drop is the sentence of these.
	hasNoClause := []Code{Dropped, Harmless, MaybeRetry}
	for code := Code(1); int(code) < len(catalogue); code++ {
		f := Finding{Code: code, Name: "N", Detail: "D"}
		if code.Label() == "" || !slices.Contains(bestFirst, code.Status()) {
			t.Errorf("code %d has the label %q and the status %q", code, code.Label(), code.Status())
		}
		if clause := f.Describe(); (clause == "") != slices.Contains(hasNoClause, code) || strings.ContainsAny(clause, "{}") {
			t.Errorf("code %d has the clause %q", code, clause)
		}
		if f.Remedy() != "" && code.Status() != Failed {
			t.Errorf("code %d is no failure, but has the remedy %q", code, f.Remedy())
		}
	}
}

// [I-17]
func TestNoRemedyLosesMessages(t *testing.T) {
	remedies := slices.Collect(maps.Values(responseRemedies))
	for _, cause := range []api.RemovalCause{
		"", api.RemovedByMaxAge, api.RemovedByTTL, api.RemovedByMaxMsgs, api.RemovedByMaxBytes, api.RemovedByMaxMsgsPerSubject,
		api.RemovedByRollup, api.RemovedByAck, api.RemovedByPurge, api.RemovedByDelete, api.RemovedByFiring, api.RemovedByUnknown,
	} {
		remedies = append(remedies, AdviseOnReplacement("S", cause, true))
		for code := range Code(len(catalogue)) {
			remedies = append(remedies, (&Finding{Code: code, Name: "C", RemovedBy: cause}).Remedy())
		}
	}
	loss := regexp.MustCompile(`(?i)\b(purge|delete|discard)\b|\b(remove|drop) (\w+ ){0,2}(messages?|stream)\b`)
	for _, remedy := range remedies {
		if loss.MatchString(strings.ReplaceAll(remedy, "discard: new", "")) { // that policy keeps what is stored
			t.Errorf("%q loses messages", remedy)
		}
	}
}

// Braces and backquotes in a name or a detail are text.
func TestNamesStayApartFromWords(t *testing.T) {
	f := Finding{Code: CopyDiscarded, Name: "a`{detail}", Detail: "`{name}`"}
	want := Phrase{{}, {f.Name, true}, {Text: " has discarded the copy (`{name}`)"}}
	if got := f.describeFor([]string{f.Name}); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for i, want := range []string{"`a`", "`a` and `b`", "`a`, `b` and `c'`", "`a`, `b`, `c'` and 1 more"} {
		if got := new(Phrase).addNames([]string{"a", "b", "c`", "d"}[:i+1]).String(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
