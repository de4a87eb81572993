package simulation

// This file makes a new cause, note or remedy fail until a test applies it. [I-17]

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
)

// remedyFiles has the remedies of explain, find and trace --request that are in no table.
var remedyFiles = []string{
	"internal/trace/judge/diagnosis/*.go", "internal/trace/judge/explain/*.go", "internal/monitor/system/explain*.go", "internal/trace/record/drops/*.go",
	"internal/trace/judge/outcome/text.go", "internal/trace/judge/outcome/request_remedy.go",
}

// remedyTests has the tests that apply them.
var remedyTests = []string{
	"test/*/*remedies*_test.go", "test/*/*/*remedies*_test.go", "internal/trace/show/tracer/response_*_test.go", "server/*remedies*_test.go",
}

// describingWords begin the sentences that advise nothing. Any other word is taken for an imperative or its condition.
var describingWords = strings.Fields(`A An At But Flow It Its Messages No Nobody Of Permissions Such That The They Whether With`)

const onlyLooks = "it changes nothing, and only says where to look"

// unapplied says why no test applies the remedy that has the given words, or that of a constant.
var unapplied = map[string]string{
	"NoteReset":    "it has no remedy",
	"NoteTimedOut": "it has no remedy",
	"NoteFinding":  "it has the remedy of a finding",

	"it existed before":      "it is no advice",
	"message was sent":       "nothing is to be done",
	"schedule has produced":  "nothing is to be done",
	"is the same":            "nothing is to be done",
	"To trace beyond":        "no message was meant to flow",
	"To list them":           onlyLooks,
	"Look for the":           onlyLooks,
	"look at /leafz":         onlyLooks,
	"one was sent":           onlyLooks,
	"To learn what":          onlyLooks,
	"To see more":            onlyLooks,
	"that server runs":       onlyLooks,
	"see a response":         onlyLooks,
	"wants more messages":    "only a race with the end of the subscription brings it about",
	"drain the subscription": "only a race with the delivery brings it about",
	"Define the account":     "only a race with a reload brings it about, because no server announces interest in an account that it lacks",
	"define the account":     "it is for the link of an account that the server lacks, about whose messages it cannot be asked",
	"Check the connections":  "the report of the drop needs the link that is down, so only a race shows it; a silence behind a link has its own remedy",
	"check the connections":  "the report takes the same links as the response, so it comes first only by a race",
	"Raise max in":           "the command takes the first response, which max denies only if a race with another request has used it up",
	"error and check":        "it joins two remedies, each of which a test applies",
	"Make the message":       "it takes a message of more than 32 MiB",
}

// readSources returns the content of the files that match the patterns, which begin at the module's root.
func readSources(t *testing.T, patterns ...string) (sources []string) {
	for _, pattern := range patterns {
		names := testutil.Must(filepath.Glob("../../../" + pattern))
		if len(names) == 0 {
			t.Fatalf("%s has moved", pattern)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") == strings.HasSuffix(pattern, "_test.go") {
				sources = append(sources, string(testutil.Must(os.ReadFile(name))))
			}
		}
	}
	return sources
}

// findAll returns what the group of the pattern matches.
func findAll(sources []string, pattern string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(strings.Join(sources, "\n"), -1) {
		found = append(found, m[1])
	}
	return found
}

// listStringLiterals returns the texts in sources. Literals that + joins are one text.
func listStringLiterals(sources []string) (literals []string) {
	for _, source := range sources {
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
		var before [2]token.Token
		for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
			if kind == token.STRING {
				if before != [2]token.Token{token.STRING, token.ADD} {
					literals = append(literals, "")
				}
				literals[len(literals)-1] += testutil.Must(strconv.Unquote(text))
			}
			before = [2]token.Token{before[1], kind}
		}
	}
	return literals
}

var sentenceStart = regexp.MustCompile(`(?:^\s*|\. )([A-Z][a-z]*),? \S+ `)

func isAdvice(text string) bool {
	return slices.ContainsFunc(sentenceStart.FindAllStringSubmatch(text, -1), func(m []string) bool { return !slices.Contains(describingWords, m[1]) })
}

// listPhrases returns each run of three words in text, other than those with a formatting verb.
func listPhrases(text string) (phrases []string) {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \n.,:;()", r) })
	for i := 3; i <= len(words); i++ {
		if phrase := strings.Join(words[i-3:i], " "); !strings.Contains(phrase, "%") {
			phrases = append(phrases, phrase)
		}
	}
	return phrases
}

func TestEachCauseAndNoteHasRemedyTest(t *testing.T) {
	used := findAll(readSources(t, remedyTests...), `\bapi\.(\w+)`)
	kinds := findAll(readSources(t, "jetstream/api/explain.go"), `(\w+) +(?:Cause|NoteKind) = "`)
	if len(kinds) == 0 {
		t.Fatal("the constants have moved")
	}
	for _, name := range kinds {
		if slices.Contains(used, name) == (unapplied[name] != "") {
			t.Errorf("%s needs either a test that applies its remedy, or an entry in unapplied", name)
		}
	}
}

func listRemedies(t *testing.T) []string {
	remedies := slices.DeleteFunc(listStringLiterals(readSources(t, remedyFiles...)), func(text string) bool { return !isAdvice(text) })
	remedies = append(remedies, findAll(readSources(t, "internal/transport/link/outage.go"), `= Cause\{[^{}]*,\s*"([^"]*)",?\s*\}`)...)
	for code := range outcome.NotSearched + 1 {
		remedies = append(remedies, (&outcome.Finding{Code: code}).Remedy())
	}
	remedies = append(remedies, (&outcome.Finding{RemovedBy: "purge"}).Remedy()) // other removals take theirs from package drops
	slices.Sort(remedies)
	return slices.Compact(remedies)
}

func TestNoRemedyMakesRoomByRemovingMessages(t *testing.T) {
	removal := regexp.MustCompile(`(?i)discard: old|\bpurge\b|remove (that )?messages?|delete (a |the )?(stream|mirror)|(set|lower) max_(deliver|age|msgs)`)
	for _, remedy := range listRemedies(t) {
		if removal.MatchString(remedy) {
			t.Errorf("%q loses data", remedy)
		}
	}
}

// A test must quote three words of each remedy that no other remedy has, or any three if it has no words of its own.
func TestEachRemedyIsApplied(t *testing.T) {
	remedies := listRemedies(t)
	owners, isQuoted := make(map[string][]string), make(map[string]bool)
	for _, remedy := range remedies {
		for _, phrase := range listPhrases(remedy) {
			owners[phrase] = slices.Compact(append(owners[phrase], remedy))
		}
	}
	for _, text := range listStringLiterals(readSources(t, remedyTests...)) {
		for _, phrase := range listPhrases(text) {
			isQuoted[phrase] = true
		}
	}
	for _, remedy := range remedies {
		phrases := slices.DeleteFunc(listPhrases(remedy), func(phrase string) bool { return len(owners[phrase]) > 1 })
		if len(phrases) == 0 {
			phrases = listPhrases(remedy)
		}
		isApplied := len(phrases) == 0 || slices.ContainsFunc(phrases, func(phrase string) bool { return isQuoted[phrase] })
		isExcused := slices.ContainsFunc(phrases, func(phrase string) bool { return unapplied[phrase] != "" })
		if isApplied == isExcused {
			t.Errorf("%q needs either a test that applies it, or an entry in unapplied for one of %q", remedy, phrases)
		}
	}
	t.Logf("%d texts", len(remedies))
}
