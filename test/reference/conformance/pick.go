package conformance

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// selectPaths returns the values at the given JSON paths in v, by path. Missing values are omitted. README.md has the
// grammar.
func selectPaths(v any, paths []string) map[string]any {
	picked := make(map[string]any)
	for _, full := range paths {
		path, form, hasForm := strings.Cut(full, ":")
		value, ok := resolvePath(v, splitPath(path))
		if !ok {
			continue
		}
		if hasForm {
			value = applyTransform(value, form, strings.ContainsAny(path, "*["))
		}
		picked[full] = value
	}
	return picked
}

// pathSegment matches one element of a JSON path: a filter in brackets, or a name between dots.
var pathSegment = regexp.MustCompile(`\[[^\]]*\]|[^.\[]+`)

func splitPath(path string) []string { return pathSegment.FindAllString(path, -1) }

// resolvePath returns the value at a JSON path. For a path with "*" or a filter, it returns a list of all matches.
func resolvePath(v any, path []string) (any, bool) {
	if len(path) == 0 {
		return v, true
	}
	first, rest := path[0], path[1:]
	switch v := v.(type) {
	case map[string]any:
		if first == "*" {
			var values []any
			for _, key := range sortedKeys(v) {
				values = append(values, v[key])
			}
			return resolvePathInAll(values, rest), true
		}
		if member, ok := v[first]; ok {
			return resolvePath(member, rest)
		}
	case []any:
		if first == "*" {
			return resolvePathInAll(v, rest), true
		}
		if first[0] == '[' {
			return resolvePathInAll(filter(v, strings.Trim(first, "[]")), rest), true
		}
		if i, err := strconv.Atoi(first); err == nil && i >= 0 && i < len(v) {
			return resolvePath(v[i], rest)
		}
	}
	return nil, false
}

func resolvePathInAll(list []any, path []string) []any {
	found := []any{}
	for _, element := range list {
		if value, ok := resolvePath(element, path); ok {
			found = append(found, value)
		}
	}
	return found
}

// filter returns the elements for which path=value holds.
func filter(list []any, rule string) []any {
	path, want, _ := strings.Cut(rule, "=")
	return slices.DeleteFunc(slices.Clone(list), func(element any) bool {
		have, ok := resolvePath(element, splitPath(path))
		return !ok || fmt.Sprint(have) != want
	})
}

// applyTransform applies a path's final transformation (its "form" in README.md) to v. If v is a list of matches, it
// transforms each element, unless the form operates on lists.
func applyTransform(v any, form string, several bool) any {
	list, isList := v.([]any)
	switch {
	case form == "len":
		return length(v)
	case form == "sort" || form == "set":
		if !isList {
			return v
		}
		return sorted(list, form == "set")
	case several && isList:
		forms := make([]any, len(list))
		for i, element := range list {
			forms[i] = applyTransform(element, form, false)
		}
		return forms
	case form == "keys" && asObject(v) != nil:
		return sortedKeys(asObject(v))
	case form == "type" || form == "keys":
		return typeName(v)
	case form == "shape":
		return typeStructure(v)
	case form == "pos":
		number, err := strconv.ParseFloat(fmt.Sprint(v), 64)
		return err == nil && number > 0
	case strings.HasPrefix(form, "~"):
		return regexp.MustCompile(form[1:]).MatchString(fmt.Sprint(v))
	}
	return "unknown form " + form
}

func length(v any) any {
	switch v := v.(type) {
	case []any:
		return len(v)
	case map[string]any:
		return len(v)
	case string:
		return len(v)
	}
	return "not a list"
}

func sorted(list []any, distinct bool) []any {
	list = append([]any{}, list...)
	sortValues(list)
	if distinct {
		return slices.CompactFunc(list, equal)
	}
	return list
}

// typeStructure returns the structure of a JSON value, with each leaf replaced by the name of its type.
func typeStructure(v any) any {
	switch v := v.(type) {
	case map[string]any:
		shapes := make(map[string]any)
		for key, member := range v {
			shapes[key] = typeStructure(member)
		}
		return shapes
	case []any:
		var shapes []any
		for _, element := range v {
			shapes = append(shapes, typeStructure(element))
		}
		return sorted(shapes, true)
	}
	return typeName(v)
}

func typeName(v any) string {
	switch v.(type) {
	case nil:
		return "null"
	case bool:
		return "bool"
	case string:
		return "string"
	case []any:
		return "array"
	case map[string]any:
		return "object"
	}
	return "number"
}

// condition maps paths to the values that they must have; null means that the path must be absent.
type condition map[string]json.RawMessage

// evaluate reports which parts of the condition v does not satisfy.
func (c condition) evaluate(v any) error {
	for _, path := range sortedKeys(c) {
		if have := selectPaths(v, []string{path})[path]; !equal(have, c[path]) {
			return fmt.Errorf("%s is %s, not %s", path, canonicalJSON(have), c[path])
		}
	}
	return nil
}

// awaitCondition calls look until its result satisfies a condition, and returns that result.
func (r *scenarioRun) awaitCondition(c condition, look func() (any, error)) (v any) {
	r.await(func() (err error) {
		v, err = look()
		if err != nil {
			return err
		}
		return c.evaluate(v)
	})
	return v
}
