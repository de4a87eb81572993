package lint

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// References in comments are in brackets: [T-12] is a requirement, [client.md 9] is a section of a document, and
// [trace.md 8.5] is a subsection or a numbered item of a section.
var (
	bracketPattern        = regexp.MustCompile(`\[[^\[\]]*\]`)
	requirementRefPattern = regexp.MustCompile(`\b[A-Z]{1,2}-[0-9]+\b`)
	documentRefPattern    = regexp.MustCompile(`\b[a-z][a-z-]*\.(?:md|tsv)\b`)
	sectionRefPattern     = regexp.MustCompile(`\b([a-z][a-z-]*\.md) ([0-9]+(?:\.[0-9]+)*)`)
	abbreviatedRefPattern = regexp.MustCompile(`^\[(?:[A-Z]|[a-z]+) [0-9]`)
)

// The patterns of the lines in test/spec that define a requirement, or a numbered section or item.
var (
	requirementDefPattern = regexp.MustCompile(`^- (?:\*\*)?([A-Z]{1,2}-[0-9]+)\b`)
	numberedLinePattern   = regexp.MustCompile(`^(#* ?)([0-9]+(?:\.[0-9]+)*)\.? `)
)

// referenceTargets is all that a comment may cite: requirements by their number, documents
// by their name, and sections as "client.md 9".
type referenceTargets map[string]bool

// read adds a document's name to the set. For a document in test/spec, it also adds the requirements and numbered
// sections that the document defines.
func (c referenceTargets) read(f textFile) {
	name := path.Base(f.path)
	c[name] = true
	if !strings.HasPrefix(f.path, "test/spec/") {
		return
	}
	heading := ""
	for line := range strings.Lines(string(f.data)) {
		if m := requirementDefPattern.FindStringSubmatch(line); m != nil {
			c[m[1]] = true
		}
		m := numberedLinePattern.FindStringSubmatch(line)
		switch {
		case m == nil:
		case m[1] != "":
			heading = m[2]
			c[name+" "+heading] = true
		case strings.Contains(m[2], "."): // a numbered paragraph
			c[name+" "+m[2]] = true
		default: // an item of a numbered list
			c[name+" "+heading+"."+m[2]] = true
		}
	}
}

// undefinedReferences returns the references in a text that are not defined anywhere.
func (c referenceTargets) undefinedReferences(text string) (list []string) {
	for _, b := range bracketPattern.FindAllString(text, -1) {
		cited := append(requirementRefPattern.FindAllString(b, -1), documentRefPattern.FindAllString(b, -1)...)
		cited = append(cited, sectionRefPattern.FindAllString(b, -1)...)
		for _, what := range cited {
			if !c[what] {
				list = append(list, what)
			}
		}
		if abbreviatedRefPattern.MatchString(b) {
			list = append(list, b)
		}
	}
	return list
}

// Every reference in a comment or document names an existing requirement, document or section.
func TestMarksResolve(t *testing.T) {
	known := make(referenceTargets)
	for _, f := range textFiles(t) {
		known.read(f)
	}
	if len(known) < 500 {
		t.Fatalf("only %d requirements and sections found", len(known))
	}
	for _, s := range sources(t) {
		for _, group := range s.ast.Comments {
			for _, what := range known.undefinedReferences(group.Text()) {
				t.Errorf("%s: cites %s, which is not in test/spec", s.position(group), what)
			}
		}
	}
	for _, f := range textFiles(t) {
		if path.Ext(f.path) != ".md" || strings.HasPrefix(f.path, "test/spec/") {
			continue
		}
		for _, what := range known.undefinedReferences(string(f.data)) {
			t.Errorf("%s: cites %s, which is not in test/spec", f.path, what)
		}
	}
}
