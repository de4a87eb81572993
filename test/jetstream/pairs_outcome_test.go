package jetstream_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// outcome is what the client of a pair has seen. A key consists of a kind, such as "stored", and a place, which
// usually begins with the stage of the run: "stored later S #3".
type outcome struct {
	keys   []string // in the order of the run
	values map[string]string
}

func newOutcome() *outcome { return &outcome{values: map[string]string{}} }

// incidental are the members of responses and events that depend on the time or the setting. So does the size of a
// stream, because times in headers vary in length.
var incidental = map[string]bool{
	"ts": true, "created": true, "active": true, "last_active": true, "timestamp": true, "first_ts": true, "last_ts": true,
	"pause_remaining": true, "id": true, "pinned_client_id": true, "client": true, "server": true,
	"account": true, "metadata": true, "cluster": true, "num_replicas": true, "storage": true, "bytes": true,
}

// add notes a value, and an object member by member.
func (o *outcome) add(kind, place string, value any) {
	switch value := value.(type) {
	case nil:
	case object:
		for _, member := range slices.Sorted(maps.Keys(value)) {
			if !incidental[member] {
				o.add(kind, place+" ."+member, value[member])
			}
		}
	default:
		o.set(kind+" "+place, fmt.Sprint(value))
	}
}

func (o *outcome) set(key, value string) {
	if earlier, ok := o.values[key]; ok {
		o.values[key] = earlier + "; " + value
		return
	}
	o.keys = append(o.keys, key)
	o.values[key] = value
}

// String returns a line for each key.
func (o *outcome) String() string {
	var b strings.Builder
	for _, key := range o.keys {
		fmt.Fprintf(&b, "%s\t%s\n", key, mask(o.values[key]))
	}
	return b.String()
}

// masks replace the times and random names in a text. hint is a part of each match, and spares most searches.
var masks = []struct {
	hint        string
	pattern     *regexp.Regexp
	replacement string
}{
	{"-", regexp.MustCompile(`20\d\d-\d\d-\d\d[T ][\d:.]+(Z| \+0000 UTC)`), "TIME"},
	{"* *", regexp.MustCompile(`\d+ \* \* \* \* \*`), "CRON"},
	{"$JS.ACK", regexp.MustCompile(`\.\d{18,19}\.`), ".TIME."},
	{"Pin-Id", regexp.MustCompile(`(Pin-Id: )\w+`), "${1}ID"},
	{"pinned_", regexp.MustCompile(`(pinned_id:|pinned_client_id:)\w+`), "${1}ID"},
	{"Stream-Source", regexp.MustCompile(`(Nats-Stream-Source: \S+ \d+ \S+ \S+ \S+) \w+`), "$1 ID"},
}

func mask(text string) string {
	for _, m := range masks {
		if strings.Contains(text, m.hint) {
			text = m.pattern.ReplaceAllString(text, m.replacement)
		}
	}
	return text
}

// mismatch is a key that has two values. A value is empty if its outcome lacks the key.
type mismatch struct{ key, want, got string }

// findMismatches returns the mismatches in the order of the run.
func findMismatches(want, got *outcome) (all []mismatch) {
	for _, key := range mergeKeys(want, got) {
		if want.values[key] == got.values[key] {
			continue
		}
		m := mismatch{key, mask(want.values[key]), mask(got.values[key])}
		if m.want != m.got {
			all = append(all, m)
		}
	}
	return all
}

// mergeKeys returns the keys of a. Those that only b has follow the key that they follow in b.
func mergeKeys(a, b *outcome) []string {
	following, shared := map[string][]string{}, ""
	for _, key := range b.keys {
		if _, ok := a.values[key]; ok {
			shared = key
		} else {
			following[shared] = append(following[shared], key)
		}
	}
	keys := following[""]
	for _, key := range a.keys {
		keys = append(append(keys, key), following[key]...)
	}
	return keys
}
