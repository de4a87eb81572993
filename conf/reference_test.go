package conf

import (
	"errors"
	"fmt"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// possibleKeys returns every word that is a string literal in this package. Asking the decoder about
// each of them finds the keys of all tables, including those that are local to a function.
func possibleKeys(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	word, found := regexp.MustCompile(`^"[a-z][a-z0-9_]*"$`), map[string]bool{}
	for _, name := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		src, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(src)), src, nil, 0)
		for _, tok, lit := s.Scan(); tok != token.EOF; _, tok, lit = s.Scan() {
			if tok == token.STRING && word.MatchString(lit) {
				found[strings.Trim(lit, `"`)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

var unknownKey = regexp.MustCompile(`(?i)(?:unknown|unsupported) field (?:name )?\[?"(\w+)"`)

// acceptedKeys inserts all keys into the template at, and returns those that the decoder does not report as unknown.
func acceptedKeys(t *testing.T, at configTemplate, keys []string) []string {
	t.Helper()
	_, _, err := Parse(at.with(`"`+strings.Join(keys, `": 1, "`)+`": 1`), "t.conf")
	var problems *Errors
	if err != nil && !errors.As(err, &problems) {
		t.Fatalf("%s: %v", at, err)
	}
	unknown := map[string]bool{}
	for _, m := range unknownKey.FindAllStringSubmatch(fmt.Sprint(err), -1) {
		unknown[m[1]] = true
	}
	return slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return unknown[k] })
}

// The reference page has exactly the blocks, options and aliases that the decoder has. [C-9]
func TestReferenceHasEveryOption(t *testing.T) {
	t.Parallel()
	r := readReference(t)
	keys := possibleKeys(t)
	reached := map[string]bool{}
	r.walk(func(anchor string, at configTemplate) {
		var documented []string
		for _, o := range r.blocks[anchor] {
			documented = append(documented, o.names...)
			if below, _ := o.block(); below != "" {
				continue
			}
			for _, shape := range blockSyntaxes {
				if len(acceptedKeys(t, at.inside(o.names[0], shape), []string{"no_such_key"})) == 0 {
					t.Errorf("%s: %s holds a block, but its type links to no section", at, o.names[0])
				}
			}
		}
		accepted := acceptedKeys(t, at, keys)
		for _, key := range accepted {
			if !slices.Contains(documented, key) {
				t.Errorf("%s: section #%s of %s lacks %s", at, anchor, referencePage, key)
			}
		}
		for _, key := range documented {
			if !slices.Contains(accepted, key) {
				t.Errorf("%s: section #%s has %s, which the decoder does not know", at, anchor, key)
			}
		}
		reached[anchor] = true
	})
	for anchor := range r.blocks {
		if !reached[anchor] {
			t.Errorf("no option links to section #%s", anchor)
		}
	}
}

// The configuration files on the reference page are valid, without a warning or a note.
func TestReferenceFiles(t *testing.T) {
	r := readReference(t)
	provideExampleFiles(t)
	if len(r.examples) < 10 {
		t.Fatalf("%d examples found", len(r.examples))
	}
	for _, text := range r.examples {
		o, report, err := Parse(text, "t.conf")
		if err == nil {
			o.SetDefaults()
			err = o.Validate()
		}
		if err != nil || len(report.Warnings)+len(report.Notes) > 0 {
			t.Errorf("%s\nerror %v, report %v", text, err, report)
		}
	}
}

// The example of a cluster is valid, and has all that a server needs to listen for routes and join the meta group.
func TestClusteringExample(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/clustering.md")
	if err != nil {
		t.Fatal(err)
	}
	example := confFence.FindSubmatch(page)
	if example == nil {
		t.Fatal("the page has no configuration file")
	}
	o := options(t, string(example[1]))
	if err := o.Validate(); err != nil {
		t.Fatal(err)
	}
	if !o.JetStream || o.ServerName == "" || o.Cluster.Port == 0 || len(o.Routes) != 3 {
		t.Errorf("not a JetStream server of a cluster of three: %v", o)
	}
}

// The files of the how-tos on a secure cluster and on leafnodes are valid, and protect each port that they open.
func TestSecureExamples(t *testing.T) {
	var files []string
	for _, name := range []string{"secure-cluster.md", "leafnodes.md"} {
		page, err := os.ReadFile("../docs/how-to/" + name)
		if err != nil {
			t.Fatal(err)
		}
		for _, example := range confFence.FindAllSubmatch(page, -1) {
			files = append(files, string(example[1]))
		}
	}
	if len(files) != 3 {
		t.Fatalf("%d files found, want those of the cluster, the hub and the edge", len(files))
	}
	provideExampleFiles(t)
	hub, edge := options(t, files[0]+files[1]), options(t, files[2])
	if err := errors.Join(hub.Validate(), edge.Validate()); err != nil {
		t.Fatal(err)
	}
	if hub.TLSConfig == nil || hub.Cluster.TLSConfig == nil || hub.LeafNode.TLSConfig == nil {
		t.Error("a port of the hub lacks TLS")
	}
	if len(hub.Users) == 0 || hub.Cluster.Password == "" || len(hub.LeafNode.Users) == 0 {
		t.Error("a port of the hub lacks passwords")
	}
	for _, route := range hub.Routes {
		if password, _ := route.User.Password(); password != hub.Cluster.Password {
			t.Errorf("the route to %s lacks the cluster's password", route.Host)
		}
	}
}

// Each row of the reference page is true: its aliases, verdict, default and reload column. [C-9] [C-18] [C-19]
func TestReferenceRows(t *testing.T) {
	r := readReference(t)
	repository, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	provideExampleFiles(t)
	first := map[string]configTemplate{}
	r.walk(func(anchor string, at configTemplate) {
		if first[anchor] == "" {
			first[anchor] = at
		}
	})
	for anchor, options := range r.blocks {
		for _, o := range options {
			id := anchor + "/" + o.names[0]
			at := first[anchor]
			for _, key := range []string{anchor, id} {
				if s, ok := exampleTemplates[key]; ok {
					at = s
				}
			}
			t.Run(id, func(t *testing.T) {
				if o.verdict() != "" {
					checkVerdict(t, o, at)
					return
				}
				checkApplied(t, o, at)
				if value, ok := o.literalDefault(); ok {
					checkDefault(t, id, at.with(o.names[0]+": "+value), at.with(""), value, repository)
				}
			})
		}
	}
}

// checkVerdict checks an option that midge does not apply. Under each of its names, the option must be refused, noted
// or warned about, as its row on the page says.
func checkVerdict(t *testing.T, o option, at configTemplate) {
	for _, name := range o.names {
		got, text := "", at.with(name+": "+o.example)
		switch opts, _, err := Parse(text, "t.conf"); {
		case err != nil && strings.Contains(err.Error(), "not support"):
			got = "Refused"
		case err != nil:
			t.Fatalf("%s: %v", text, err)
		case len(opts.Notes) > 0:
			got = "No effect"
		case len(opts.Unused()) > 0:
			got = "Not used"
		}
		if got != o.verdict() {
			t.Errorf("%s: the verdict is %q, the page says %q", text, got, o.verdict())
		}
	}
}

// checkApplied checks that the option's example changes the options, that each alias has the same effect, and that a
// reload accepts or refuses the change as the reload column says.
func checkApplied(t *testing.T, o option, at configTemplate) {
	text := at.with(o.names[0] + ": " + o.example)
	without, with := options(t, at.with("")), options(t, text)
	if len(with.Notes) > 0 {
		t.Errorf("%s: %v", text, with.Notes)
	}
	if equivalentOptions(without, with) && o.names[0] != "key_file" { // a key cannot change without its certificate
		t.Errorf("%s: the example changes nothing", text)
	}
	for _, alias := range o.names[1:] {
		if !equivalentOptions(with, options(t, at.with(alias+": "+o.example))) {
			t.Errorf("%s: %s is no alias", text, alias)
		}
	}
	_, err := Diff(without, with)
	if accepted, ok := reloadAccepted[o.reload]; !ok {
		t.Errorf("the reload column says %q", o.reload)
	} else if accepted != (err == nil) {
		t.Errorf("%s: the reload column says %q, Diff says %v", text, o.reload, err)
	}
}

// reloadAccepted says, for each entry of the reload column, whether a reload may add the option's example.
var reloadAccepted = map[string]bool{
	"yes": true, "increase only": true, "`MEMORY` only": true, "while JetStream is off": true,
	"no": false, "in part": false, "removal only": false, "credentials only": false,
}

// checkDefault checks an option's documented default. Normally, setting the option to that value must be the same as
// omitting it. For an option in defaultsElsewhere, the value must instead equal the constant named there. In both cases
// a reload must be able to add or remove the setting.
func checkDefault(t *testing.T, id, with, without, value, repository string) {
	checkReloadsBothWays(t, with, without)
	constant, elsewhere := defaultsElsewhere[id]
	switch same := equivalentOptions(options(t, with), options(t, without)); {
	case same == elsewhere:
		t.Errorf("%s: the same as without it: %v, in defaultsElsewhere: %v", with, same, elsewhere)
	case constant != "":
		if got := constantValue(t, repository, constant); got != plainValue(value) {
			t.Errorf("the default is %s, but %s is %s", value, constant, got)
		}
	}
}

// plainValue converts a value from the page to the form of a Go constant: a duration to nanoseconds, a size to bytes.
func plainValue(value string) string {
	text := strings.Trim(value, `"`)
	if d, err := time.ParseDuration(text); err == nil {
		return fmt.Sprint(int64(d))
	}
	if o, _, err := Parse("max_pending: "+value, "t.conf"); err == nil {
		return fmt.Sprint(o.MaxPending)
	}
	return `"` + text + `"`
}

// constantValue evaluates a constant, which may be unexported, given as "directory.name".
func constantValue(t *testing.T, repository, constant string) string {
	dir, name, _ := strings.Cut(constant, ".")
	files, _ := filepath.Glob(filepath.Join(repository, dir, "*.go"))
	declaration := regexp.MustCompile(`(?m)^(?:const |\t)` + name + ` += (.*)$`)
	units := strings.NewReplacer("time.Millisecond", "1000000", "time.Second", "1000000000", "time.Minute", "60000000000", "time.Hour", "3600000000000")
	for _, file := range files {
		src, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if m := declaration.FindSubmatch(src); m != nil {
			v, err := types.Eval(token.NewFileSet(), nil, token.NoPos, units.Replace(string(m[1])))
			if err != nil {
				t.Fatal(err)
			}
			return v.Value.ExactString()
		}
	}
	t.Fatalf("there is no constant %s: correct defaultsElsewhere", constant)
	return ""
}

// equivalentOptions reports whether a and b configure the same thing. Unlike optionsDiffer, it also compares the
// contents of accounts.
func equivalentOptions(a, b *Options) bool {
	ignored := []string{"Digest", "Notes", "positions", "fileOperatorIDs", "AuthorizationBlock"}
	x, y := reflect.ValueOf(*a), reflect.ValueOf(*b)
	for i := range x.NumField() {
		if !slices.Contains(ignored, x.Type().Field(i).Name) && !sameValue(x.Field(i), y.Field(i)) {
			return false
		}
	}
	return slices.EqualFunc(a.Accounts, b.Accounts, func(a, b *Account) bool { return !optionsDiffer(*a, *b) })
}
