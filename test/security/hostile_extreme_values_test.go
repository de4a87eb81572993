package security_test

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	extremeNumbers = []any{
		json.Number("0"), json.Number("1"), json.Number("-1"), json.Number("2147483647"), json.Number("4294967296"),
		json.Number("9223372036854775807"), json.Number("-9223372036854775808"), json.Number("18446744073709551615"),
	}
	extremeTexts = []any{"", ">", "*", "a..b", "a b\r\nPING\r\n", "\x00", strings.Repeat("a.", 2000) + "a", strings.Repeat("x", 70_000)}
	extremeTimes = []any{"0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "2262-04-12T00:00:00Z", "9999-12-31T23:59:59Z"}
)

// field is a member of a request. In its path "0" stands for the only element of a list.
type field struct {
	path   []string
	values []any
}

func (f field) isNumber() bool { _, ok := f.values[0].(json.Number); return ok }
func (f field) isFlag() bool   { _, ok := f.values[0].(bool); return ok }

// fieldsOf returns the members of a request type, at any depth.
func fieldsOf[T any]() []field { return walk(reflect.TypeFor[T](), nil) }

func walk(t reflect.Type, path []string) (list []field) {
	here := func(values ...any) []field {
		if len(path) == 0 {
			return nil
		}
		return []field{{path, values}}
	}
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return here(extremeTimes...)
	case k == reflect.Pointer:
		return walk(t.Elem(), path)
	case k == reflect.Bool:
		return here(true)
	case k == reflect.String:
		return here(extremeTexts...)
	case k == reflect.Map:
		return here(object{"": ""}, object{"k": nil})
	case k == reflect.Slice:
		return append(here([]any{}, []any{nil}, make([]any, 20_000)), walk(t.Elem(), append(slices.Clone(path), "0"))...)
	case k != reflect.Struct:
		return here(extremeNumbers...)
	}
	list = here(nil, object{})
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-" || (!f.IsExported() && !f.Anonymous):
		case name == "" && f.Anonymous:
			list = append(list, walk(f.Type, path)...)
		case name == "":
			list = append(list, walk(f.Type, append(slices.Clone(path), f.Name))...)
		default:
			list = append(list, walk(f.Type, append(slices.Clone(path), name))...)
		}
	}
	return list
}

// findInSource returns the matches of a pattern in files of the repository. It finds what reflection
// cannot reach: unexported types, and names that are only in code.
func findInSource(t *testing.T, pattern string, globs ...string) (found [][]string) {
	t.Helper()
	for _, glob := range globs {
		names, _ := filepath.Glob(filepath.Join("../..", glob))
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(name, "_test.go") {
				found = append(found, regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)...)
			}
		}
	}
	if len(found) == 0 {
		t.Fatalf("nothing in %v matches %s: the code has moved", globs, pattern)
	}
	return found
}

// fieldsIn returns the members of the structs in files.
func fieldsIn(t *testing.T, globs ...string) (list []field) {
	t.Helper()
	for _, m := range findInSource(t, "(\\S+) +`json:\"(\\w+)", globs...) {
		f := field{[]string{m[2]}, extremeNumbers}
		switch m[1] {
		case "bool":
			f.values = []any{true}
		case "string":
			f.values = extremeTexts
		case "[]string":
			f.path, f.values = append(f.path, "0"), extremeTexts
		}
		list = append(list, f)
	}
	return list
}

// with returns a copy of JSON with a value at a path.
func with(in any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == "0" {
		var first any
		if list, _ := in.([]any); len(list) > 0 {
			first = list[0]
		}
		return []any{with(first, path[1:], value)}
	}
	out := object{}
	if o, ok := in.(object); ok {
		maps.Copy(out, o)
	}
	out[path[0]] = with(out[path[0]], path[1:], value)
	return out
}

const (
	mostPairedNumbers = 6  // of a request whose numbers are tried in all pairs
	randomVariants    = 20 // of each request
)

// variants returns a valid request with each field at each extreme; with pairs of numbers whose sum
// overflows, without and with all flags; and with random fields at random extremes.
func variants(r *rand.Rand, valid object, fields []field) (list []any) {
	list = []any{valid, nil, []any{}}
	var numbers []field
	var flagged any = valid
	for _, f := range fields {
		for _, v := range f.values {
			list = append(list, with(valid, f.path, v))
		}
		if f.isNumber() {
			numbers = append(numbers, f)
		} else if f.isFlag() && !strings.Contains(f.path[0], "only") {
			flagged = with(flagged, f.path, true)
		}
	}
	for _, a := range numbers {
		for _, b := range numbers {
			for _, base := range []any{valid, flagged} {
				if len(numbers) <= mostPairedNumbers || r.IntN(len(numbers)) == 0 {
					huge := with(base, a.path, json.Number("9223372036854775807"))
					list = append(list, with(huge, b.path, 1), with(huge, b.path, json.Number("9223372036854775807")))
				}
			}
		}
	}
	for range min(randomVariants, len(fields)) {
		var v any = valid
		for range 3 {
			f := fields[r.IntN(len(fields))]
			v = with(v, f.path, f.values[r.IntN(len(f.values))])
		}
		list = append(list, v)
	}
	return list
}
