package access

import (
	"fmt"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// combine returns all subjects of up to three of the tokens.
func combine(tokens ...string) []string {
	all, longest := slices.Clone(tokens), tokens
	for range 2 {
		var longer []string
		for _, s := range longest {
			for _, token := range tokens {
				longer = append(longer, s+"."+token)
			}
		}
		all, longest = append(all, longer...), longer
	}
	return all
}

// A short list is scanned and a long one is indexed. Both match the same subjects, also invalid ones.
func TestShortAndLongListsAgree(t *testing.T) {
	var padding []string
	for i := range maxScannedPatterns {
		padding = append(padding, fmt.Sprint("other.", i))
	}
	subjects := combine("a", "ab", "a*", "*", ">", "")
	for _, entry := range combine("a", "ab", "a*", "*a", "*", ">") {
		if !subject.Valid(entry) {
			continue
		}
		short, _ := newPatternSet([]string{entry})
		long, _ := newPatternSet(append(padding, entry))
		if short.index != nil || long.index == nil {
			t.Fatal("the lists are searched in the same way")
		}
		for _, s := range subjects {
			want := subject.Matches(s, entry)
			if short.match([]byte(s)) != want || long.match([]byte(s)) != want {
				t.Errorf("%q and the entry %q: short list %t, long list %t, want %t", s, entry, short.match([]byte(s)), long.match([]byte(s)), want)
			}
		}
	}
}

func TestNewSubjectsAllocateNothing(t *testing.T) {
	p := compile(t, Rules{PublishAllow: []string{"events.>", "orders.*.*"}, PublishDeny: []string{"orders.*.audit"}})
	subj := []byte("orders.\x80.created")
	allocs := testing.AllocsPerRun(100, func() {
		subj[len("orders.")]++
		if !p.MayPublish(subj) {
			t.Fatalf("%q is denied", subj)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}
