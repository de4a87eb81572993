package network

// This file makes a new cause, note, drop reason or closing fail until a test applies its remedy. [I-17]

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/dev/testutil"
	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// unapplied says why no test applies the remedy for a constant or a drop reason.
var unapplied = map[string]string{
	"NoteTerminated":      "it has no remedy",
	"NoteReset":           "it has no remedy",
	"NoteTimedOut":        "it has no remedy",
	"no_trace_support":    "no message was meant to flow",
	"auto_unsubscribe":    "only a race with the end of the subscription brings it about",
	"subscription_closed": "only a race with the delivery brings it about",
	"unknown_account":     "only a race with a reload brings it about, because no server announces interest in an account that it lacks",
}

func findInFile(name, pattern string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(testutil.Must(os.ReadFile(name)), -1) {
		found = append(found, string(m[1]))
	}
	return found
}

// A file whose name has "remedies" must name each cause and note, and quote at least three words of each other remedy.
func TestEachRemedyIsApplied(t *testing.T) {
	var constants, phrases []string
	for _, name := range testutil.Must(filepath.Glob("../*/*remedies*_test.go")) {
		constants = append(constants, findInFile(name, `\bapi\.(\w+)`)...)
		phrases = append(phrases, findInFile(name, `"([^"\s]+(?: [^"\s]+){2,})"`)...)
	}
	check := func(name string, isApplied bool) {
		if isApplied == (unapplied[name] != "") {
			t.Errorf("%s needs either a test that applies its remedy, or an entry in unapplied", name)
		}
	}
	checkText := func(name, remedy string) {
		check(name, remedy == "" || slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(remedy, p) }))
	}
	kinds := findInFile("../../jetstream/api/explain.go", `(\w+) +(?:Cause|NoteKind) = "`)
	closings := findInFile("../../internal/pubsub/drops/closing.go", `Closing = "(\w+)"`)
	if len(kinds) == 0 || len(closings) == 0 {
		t.Fatal("the constants have moved")
	}
	for _, name := range kinds {
		check(name, slices.Contains(constants, name))
	}
	for _, name := range closings {
		checkText("closing "+name, drops.Closing(name).Remedy())
	}
	for r := range drops.Unclassified {
		checkText(r.String(), r.Remedy())
	}
}
