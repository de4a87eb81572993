package conf

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// referencePage is the path of the configuration reference. The tests in reference_test.go compare it with the decoder.
const referencePage = "../docs/reference/configuration.md"

// reference is the parsed content of the reference page.
type reference struct {
	blocks   map[string][]option // by the anchor of their heading
	examples []string            // the fenced configuration files
}

// option is one row of a table, with its entry of exampleValues.
type option struct {
	names                              []string // the usual one, then its aliases
	typ, def, reload, meaning, example string
}

var (
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	blockLink = regexp.MustCompile(`\]\(#([^)]+)\)`)
	confFence = regexp.MustCompile("(?s)```conf\n(.*?)```")
)

func readReference(t *testing.T) *reference {
	t.Helper()
	data, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	r, anchor := &reference{blocks: map[string][]option{}}, ""
	for line := range strings.Lines(string(data)) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			anchor = strings.ToLower(strings.Join(strings.Fields(heading), "-"))
		}
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		if len(cells) == 6 { // a table without the reload column
			cells = slices.Insert(cells, 4, "yes")
		}
		if len(cells) != 7 {
			t.Fatalf("not a row of four or five cells: %s", line)
		}
		cell := func(i int) string { return strings.TrimSpace(cells[i]) }
		o := option{typ: cell(2), def: cell(3), reload: cell(4), meaning: cell(5)}
		for _, m := range codeSpan.FindAllStringSubmatch(cell(1), -1) {
			o.names = append(o.names, m[1])
		}
		o.example = exampleValues[anchor][o.names[0]]
		if o.example == "" {
			t.Fatalf("exampleValues lacks %s in %s", o.names[0], anchor)
		}
		r.blocks[anchor] = append(r.blocks[anchor], o)
	}
	for _, m := range confFence.FindAllStringSubmatch(string(data), -1) {
		r.examples = append(r.examples, m[1])
	}
	return r
}

// blockSyntaxes maps the first words of an option's type, such as "list of", to the syntax that encloses the option's
// nested block.
var blockSyntaxes = map[string]string{"": "{ %s }", "list of": "[{ %s }]", "map of": "{ name { %s } }"}

// block returns the page anchor of the option's nested block, and the syntax that encloses that block (see shapes). It
// returns "" if the option has no nested block.
func (o option) block() (anchor, shape string) {
	m := blockLink.FindStringSubmatch(o.typ)
	if m == nil {
		return "", ""
	}
	for words, shape := range blockSyntaxes {
		if words != "" && strings.HasPrefix(o.typ, words) {
			return m[1], shape
		}
	}
	return m[1], blockSyntaxes[""]
}

// verdict returns the bold words, such as "No effect", that begin the description of an option that midge does not
// apply. It returns "" for other options.
func (o option) verdict() string {
	rest, ok := strings.CutPrefix(o.meaning, "**")
	if !ok {
		return ""
	}
	words, _, _ := strings.Cut(rest, "**")
	return strings.TrimSuffix(words, ".")
}

// literalDefault returns the default if it is a value, and not a description or another option's name.
func (o option) literalDefault() (value string, ok bool) {
	m := codeSpan.FindStringSubmatch(o.def)
	if m == nil || m[0] != o.def || o.def == "`default_permissions`" || o.def == "`request_queue_limit`" {
		return "", false
	}
	return m[1], true
}

// configTemplate is a template for a configuration file, with %s at the place where the options under test are
// inserted.
type configTemplate string

func (s configTemplate) with(text string) string { return strings.Replace(string(s), "%s", text, 1) }

// inside returns the template for the options in the nested block of the named option.
func (s configTemplate) inside(name, shape string) configTemplate {
	return configTemplate(s.with(name + ": " + shape))
}

// walk visits the top level and every nested block, once for each place where the block may appear.
func (r *reference) walk(visit func(anchor string, at configTemplate)) {
	var descend func(anchor string, at configTemplate)
	descend = func(anchor string, at configTemplate) {
		visit(anchor, at)
		for _, o := range r.blocks[anchor] {
			if below, shape := o.block(); below != "" {
				descend(below, at.inside(o.names[0], shape))
			}
		}
	}
	descend("top-level", "%s")
}
