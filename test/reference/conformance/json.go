package conformance

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// decode reads the first JSON value of a text, and keeps numbers as they are written.
func decode(text []byte) (v any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&v)
	return v, err
}

// canonicalJSON returns v as JSON on one line, with sorted keys.
func canonicalJSON(v any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return err.Error()
	}
	return strings.TrimSpace(text.String())
}

// roundTripJSON encodes v as JSON and decodes it again, so that it has the same Go types as a value read from a file.
func roundTripJSON(v any) any {
	decoded, err := decode([]byte(canonicalJSON(v)))
	if err != nil {
		return v
	}
	return decoded
}

// equal reports whether two values are the same in JSON.
func equal(a, b any) bool { return canonicalJSON(roundTripJSON(a)) == canonicalJSON(roundTripJSON(b)) }

// looksLikeObjectOrArray reports whether text begins like a JSON object or array.
func looksLikeObjectOrArray(text []byte) bool {
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}

// asObject, asList and asString return the zero value for any other type.
func asObject(v any) map[string]any { object, _ := v.(map[string]any); return object }
func asList(v any) []any            { list, _ := v.([]any); return list }
func asString(v any) string         { text, _ := v.(string); return text }

// withoutMember returns a copy of an object with one member removed.
func withoutMember(object map[string]any, key string) map[string]any {
	object = maps.Clone(object)
	delete(object, key)
	return object
}

// mapStrings replaces, in place, all strings in v that are not keys.
func mapStrings(v any, replace func(string) string) any {
	switch v := v.(type) {
	case string:
		return replace(v)
	case map[string]any:
		for key := range v {
			v[key] = mapStrings(v[key], replace)
		}
	case []any:
		for i := range v {
			v[i] = mapStrings(v[i], replace)
		}
	}
	return v
}

func sortedKeys[V any](m map[string]V) []string {
	return append([]string{}, slices.Sorted(maps.Keys(m))...) // [] in JSON, not null
}

// sortValues sorts by canonical JSON.
func sortValues(list []any) {
	slices.SortStableFunc(list, func(a, b any) int { return cmp.Compare(canonicalJSON(a), canonicalJSON(b)) })
}

// sortAdjacentWithSameKey sorts each run of adjacent elements that have the same non-empty key.
func sortAdjacentWithSameKey(list []any, key func(any) string) {
	for len(list) > 0 {
		n := 1
		for first := key(list[0]); first != "" && n < len(list) && key(list[n]) == first; {
			n++
		}
		sortValues(list[:n])
		list = list[n:]
	}
}

// lineWidth is the longest line on which formatJSON keeps a whole value.
const lineWidth = 150

// leadingKeys are the JSON keys that are printed first, because they are the most informative.
var leadingKeys = []string{"recorded", "reach", "step", "type", "subj", "server", "request", "hops", "events", "got", "traces", "errs"}

// formatJSON formats v in the style of want.json.
func formatJSON(v any) string { return formatIndented(roundTripJSON(v), "", 0) }

// formatIndented formats v on one line if it fits after a prefix of the given length, and on several lines otherwise.
func formatIndented(v any, indent string, prefix int) string {
	line := oneLine(v)
	open, labels, values, end := splitJSON(v)
	if len(indent)+prefix+len(line) <= lineWidth || len(values) == 0 {
		return line
	}
	inner := indent + "  "
	for i, value := range values {
		labels[i] = inner + labels[i] + formatIndented(value, inner, len(labels[i]))
	}
	return open + "\n" + strings.Join(labels, ",\n") + "\n" + indent + end
}

func oneLine(v any) string {
	open, labels, values, end := splitJSON(v)
	if open == "" {
		return canonicalJSON(v)
	}
	for i, value := range values {
		labels[i] += oneLine(value)
	}
	return open + strings.Join(labels, ", ") + end
}

// splitJSON splits a JSON object or array into its brackets, its values, and the text (such as a key) that precedes
// each value.
func splitJSON(v any) (open string, labels []string, values []any, end string) {
	switch v := v.(type) {
	case []any:
		return "[", make([]string, len(v)), v, "]"
	case map[string]any:
		rank := func(key string) uint { return uint(slices.Index(leadingKeys, key)) } // -1 sorts last
		keys := sortedKeys(v)
		slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
		for _, key := range keys {
			labels, values = append(labels, canonicalJSON(key)+": "), append(values, v[key])
		}
		return "{", labels, values, "}"
	}
	return "", nil, nil, ""
}
