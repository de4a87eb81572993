package conf

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// The configuration as it is written: a tree of fields, each with a node for its value.
type (
	tree  = conflang.Tree
	field = conflang.Field
	node  = conflang.Node
	place = conflang.Pos // programs see it as Pos
)

// decoder turns a tree into options and gathers what is wrong.
type decoder struct {
	o        *Options
	report   *Report
	problems []Problem

	accounts       place           // of the accounts block, for errors between accounts
	brokenAccounts bool            // the accounts block has errors already
	accountUsers   place           // of the first users in an account; zero without any
	names          map[string]bool // of accounts
	users          map[string]bool
	nkeys          map[string]bool
}

// decodeField decodes one field into an options struct.
type decodeField[T any] func(d *decoder, to *T, f *field)

// block has the decoders of a map's fields by their names in lower case.
type block[T any] map[string]decodeField[T]

// alias adds names for an option.
func (b block[T]) alias(name string, others ...string) {
	for _, o := range others {
		b[o] = b[name]
	}
}

// only returns a block with some of the fields.
func (b block[T]) only(names ...string) block[T] {
	part := make(block[T], len(names))
	for _, name := range names {
		part[name] = b[name]
	}
	return part
}

// unknownFormat is the error text for an unknown key.
type unknownFormat string

const (
	unknownTop    unknownFormat = "unknown field %q"
	unknownPerms  unknownFormat = "Unknown field %q parsing permissions"
	unknownLimits unknownFormat = "Unknown field %q parsing account limits"
	unknownTLS    unknownFormat = "error parsing tls config, unknown field %q"
	unknownTrace  unknownFormat = "Unknown field %q parsing account message trace map/struct \"msg_trace\""
	unknownSubj   unknownFormat = "Unknown field name %q parsing subject permissions, only 'allow' or 'deny' are permitted"
)

// maxHints is how many problems get a hint, which takes a search: a file that is no
// configuration may have an unknown key in each line.
const maxHints = 100

// decodeBlock decodes the fields of a map. Unknown fields are allowed if they are used
// as variables.
func decodeBlock[T any](d *decoder, b block[T], to *T, t *tree, unknown unknownFormat) {
	for _, f := range t.Last() {
		if decode := b[strings.ToLower(f.Key)]; decode != nil {
			decode(d, to, f)
		} else if !f.Used {
			p := Problem{Pos: Pos(f.Pos), Text: fmt.Sprintf(string(unknown), f.Key)}
			if len(d.problems) < maxHints {
				p.Hint = nearestWord(f.Key, slices.Sorted(maps.Keys(b)))
			}
			d.problems = append(d.problems, p)
		}
	}
}

func (d *decoder) fail(at place, format string, v ...any) {
	d.problems = append(d.problems, Problem{Pos: Pos(at), Text: fmt.Sprintf(format, v...)})
}

func (d *decoder) warn(at place, format string, v ...any) {
	d.report.Warnings = append(d.report.Warnings, Problem{Pos: Pos(at), Text: fmt.Sprintf(format, v...)})
}

// typed returns a field's value if it has the type.
func typed[V any](d *decoder, f *field) (v V, ok bool) {
	v, ok = f.Node.Value.(V)
	if !ok {
		d.mistyped(f.Pos, f.Key, f.Node, kindOf(any(v)))
	}
	return v, ok
}

// text makes the decoder of a string.
func text[T any](target func(*T) *string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if v, ok := typed[string](d, f); ok {
			*target(to) = v
		}
	}
}

// flag makes the decoder of a boolean.
func flag[T any](target func(*T) *bool) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if v, ok := typed[bool](d, f); ok {
			*target(to) = v
		}
	}
}

// number makes the decoder of an integer, which has to fit the field's type.
func number[T any, N int | int32 | int64 | uint8](target func(*T) *N) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		v, ok := typed[int64](d, f)
		if !ok {
			return
		}
		switch {
		case int64(N(v)) == v:
			*target(to) = N(v)
		case v < 0:
			d.fail(f.Pos, "%s value can not be negative", f.Key)
		default:
			d.fail(f.Pos, "%s value is too big", f.Key)
		}
	}
}

// port makes the decoder of a port; -1 means a free one. [config.md 1.6]
func port[T any](target func(*T) *int) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if v, ok := typed[int64](d, f); ok {
			d.port(f.Pos, v, target(to))
		}
	}
}

func (d *decoder) port(at place, v int64, to *int) {
	if v < -1 || v > 65535 {
		d.fail(at, "port %d is out of range", v)
		return
	}
	*to = int(v)
}

// duration makes the decoder of a time: text in Go's form, or whole seconds, which
// cause a warning. [C-6]
func duration[T any](target func(*T) *time.Duration) decodeField[T] { return timeField(target, false) }

// quietDuration is duration without the warning.
func quietDuration[T any](target func(*T) *time.Duration) decodeField[T] {
	return timeField(target, true)
}

func timeField[T any](target func(*T) *time.Duration, quiet bool) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		switch v := f.Node.Value.(type) {
		case string:
			if t, ok := d.time(f.Pos, f.Key, v); ok {
				*target(to) = t
			}
		case int64:
			if v > int64(longest) || v < -int64(longest) {
				d.fail(f.Pos, "%s value is too big", f.Key)
				return
			}
			*target(to) = time.Duration(v) * time.Second
			if !quiet {
				d.warn(f.Pos, "invalid use of field %q: %s should be converted to a duration", f.Key, f.Key)
			}
		default:
			d.mistyped(f.Pos, f.Key, f.Node, kindText)
		}
	}
}

// longest is the longest time.Duration, in seconds.
const longest = (1<<63 - 1) / time.Second

// seconds makes the decoder of a timeout: seconds as a number, or a duration.
func seconds[T any](target func(*T) *float64) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		switch v := f.Node.Value.(type) {
		case int64:
			*target(to) = float64(v)
		case float64:
			*target(to) = v
		case string:
			if t, ok := d.time(f.Pos, f.Key, v); ok {
				*target(to) = t.Seconds()
			}
		default:
			d.mistyped(f.Pos, f.Key, f.Node, kindNumber)
		}
	}
}

// time reads a time with its unit. If only the unit is missing, the error says so.
func (d *decoder) time(at place, key, text string) (time.Duration, bool) {
	t, err := time.ParseDuration(text)
	if err == nil {
		return t, true
	}
	if _, err := time.ParseDuration(text + "s"); err == nil && conflang.Numeric(text) {
		d.fail(at, "%s has no unit: write %s: \"%ss\" for seconds", key, key, text)
	} else {
		d.fail(at, "%s has to be a time such as \"30s\" or \"2m\", not %q", key, text)
	}
	return 0, false
}

// texts makes the decoder of a list of strings, or of a single one.
func texts[T any](target func(*T) *[]string) decodeField[T] {
	return func(d *decoder, to *T, f *field) { *target(to) = d.strings(f) }
}

func (d *decoder) strings(f *field) []string {
	list := d.words(f)
	texts := make([]string, len(list))
	for i, w := range list {
		texts[i] = w.text
	}
	return texts
}

// word is a string and its place in the file.
type word struct {
	text string
	pos  place
}

// words returns the strings of a list, or a single one, with their places.
func (d *decoder) words(f *field) []word {
	switch v := f.Node.Value.(type) {
	case string:
		return []word{{v, f.Pos}}
	case []*node:
		list := make([]word, 0, len(v))
		for _, n := range v {
			if s, ok := n.Value.(string); ok {
				list = append(list, word{s, n.At()})
			} else {
				d.mistyped(n.At(), f.Key, n, kindText)
			}
		}
		return list
	default:
		d.fail(f.Pos, "Expected %s to be a string or an array of strings, got %s", f.Key, typeName(v))
		return nil
	}
}

// maps returns the entries of a list of maps. field and entry are the names of the list
// and of an entry in messages.
func (d *decoder) maps(f *field, field, entry string) []*node {
	list, ok := f.Node.Value.([]*node)
	if !ok {
		d.fail(f.Pos, "%s be an array, got %s", field, typeName(f.Node.Value))
		return nil
	}
	var entries []*node
	for _, n := range list {
		if _, ok := n.Value.(*tree); ok {
			entries = append(entries, n)
		} else {
			d.fail(n.At(), "Expected %s to be a map/struct, got %v", entry, shown(n))
		}
	}
	return entries
}

// section makes the decoder of a nested map. b points to a block that may be set later.
func section[T, S any](b *block[S], target func(*T) *S, unknown unknownFormat) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		t, ok := f.Node.Value.(*tree)
		if !ok {
			d.fail(f.Pos, "Expected %s to be a map, got %s", f.Key, typeName(f.Node.Value))
			return
		}
		decodeBlock(d, *b, target(to), t, unknown)
	}
}
