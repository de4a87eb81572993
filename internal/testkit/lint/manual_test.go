package lint

import (
	"regexp"
	"strings"
	"testing"
)

var (
	manualPage = regexp.MustCompile(`^(README|docs/README|docs/(tutorial|how-to|reference)/[^/]+)\.md$`)
	// olderVersion matches a commit, as midge's first releases print it, and the usual words for an older release.
	olderVersion = regexp.MustCompile(`\b[0-9a-f]{7,8}\b|(?i)\b(?:old|older|earlier|early|previous)\s+midge\b|` +
		`\b(?:older|earlier|early|previous)\s+(?:releases?|versions?)\b(?:\s+of\s+\S+)?|` +
		`\bmidge\s+(?:from\s+before|up\s+to|(?:release|version)\s+(?:that|without))`)
	// The commit at which the benchmarks were run, and a name that looks like a commit.
	mayNameVersions = regexp.MustCompile(`Measured on \S+ midge \w+|ed25519`)
	requirementTag  = regexp.MustCompile(`\[[A-Z]{1,2}-\d+\]`)
)

// findOlderVersions returns the words of a page that name an older version of midge.
func findOlderVersions(page string) (found []string) {
	for _, words := range olderVersion.FindAllString(mayNameVersions.ReplaceAllString(page, "\n"), -1) {
		isNumberOrWord := !strings.ContainsAny(words, " \n") && (!strings.ContainsAny(words, "abcdef") || !strings.ContainsAny(words, "0123456789"))
		isOtherProgram := strings.Contains(words, " of ") && !strings.Contains(words, "midge")
		if !isNumberOrWord && !isOtherProgram {
			found = append(found, words)
		}
	}
	return found
}

// The manual describes the present version. Older ones are named in the changelog.
func TestManualNamesNoOlderVersions(t *testing.T) {
	for _, f := range textFiles(t) {
		if manualPage.MatchString(f.path) {
			for _, words := range findOlderVersions(string(f.data)) {
				t.Errorf("%s: %q belongs in CHANGELOG.md", f.path, words)
			}
		}
	}
}

func TestFindOlderVersions(t *testing.T) {
	for page, want := range map[string]int{
		"later than `e9111b00`, or an older\nmidge":                   2,
		"earlier releases of midge, and a midge version without it":   2,
		"10000000 messages, defaced, older releases of `nats-server`": 0,
		"an ed25519 key since `43d0fa8`":                              1,
	} {
		if got := findOlderVersions(page); len(got) != want {
			t.Errorf("%q: found %q, want %d", page, got, want)
		}
	}
}

func TestHowTosCiteNoRequirements(t *testing.T) {
	for _, f := range textFiles(t) {
		if strings.HasPrefix(f.path, "docs/how-to/") || strings.HasPrefix(f.path, "docs/tutorial/") {
			if tag := requirementTag.Find(f.data); tag != nil {
				t.Errorf("%s: %s belongs in the reference or the design pages", f.path, tag)
			}
		}
	}
}
