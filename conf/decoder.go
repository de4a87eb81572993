package conf

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// Short names for the types of a parsed configuration file: a tree consists of fields, and each field has a node for
// its value.
type (
	tree     = conflang.Tree
	field    = conflang.Field
	node     = conflang.Node
	position = conflang.Pos // a place in a configuration file; the exported equivalent is conf.Pos
)

// decoder converts a parsed configuration file into Options and collects the problems that it finds.
type decoder struct {
	o        *Options  // the options that are being filled in
	report   *Report   // warnings and notes
	problems []Problem // errors, which make the file invalid

	accountsPos        position        // position of the accounts block, where import and export errors are reported
	accountsHaveErrors bool            // the accounts block has errors, so the check of imports is skipped
	accountUsersPos    position        // position of the first users list inside an account; zero if there is none
	accountNames       map[string]bool // account names seen so far
	users              map[string]bool // user names seen so far
	nkeys              map[string]bool // user nkeys seen so far
}

// decodeField decodes one field into an options struct.
type decodeField[T any] func(d *decoder, to *T, f *field)

// optionDecoders maps the lower-case keys of a configuration block to the functions that decode their values.
type optionDecoders[T any] map[string]decodeField[T]

// addAliases registers each of the aliases as an alternative key for the named option.
func (b optionDecoders[T]) addAliases(name string, aliases ...string) {
	for _, o := range aliases {
		b[o] = b[name]
	}
}

// withOnlyOptions returns a copy of b that contains only the named options.
func (b optionDecoders[T]) withOnlyOptions(names ...string) optionDecoders[T] {
	part := make(optionDecoders[T], len(names))
	for _, name := range names {
		part[name] = b[name]
	}
	return part
}

// unknownKeyFormat is the format string of the error for an unknown key. Its only argument is the key.
type unknownKeyFormat string

const (
	unknownField                unknownKeyFormat = "unknown field %q"
	unknownPermissionsKey       unknownKeyFormat = "Unknown field %q parsing permissions"
	unknownLimitsKey            unknownKeyFormat = "Unknown field %q parsing account limits"
	unknownTLSKey               unknownKeyFormat = "error parsing tls config, unknown field %q"
	unknownMsgTraceKey          unknownKeyFormat = "Unknown field %q parsing account message trace map/struct \"msg_trace\""
	unknownSubjectPermissionKey unknownKeyFormat = "Unknown field name %q parsing subject permissions, only 'allow' or 'deny' are permitted"
)

// maxProblemsWithHints is the number of problems after which the decoder stops suggesting a spelling for unknown keys.
// Each suggestion requires a search, and a file that is not a configuration at all may have an unknown key on every
// line.
const maxProblemsWithHints = 100

// decodeBlock decodes the fields of the map t with the decoders in b. An unknown key is an error, unless the file
// refers to it as a variable ($name).
func decodeBlock[T any](d *decoder, b optionDecoders[T], to *T, t *tree, unknown unknownKeyFormat) {
	fields := t.EffectiveFields()
	if len(fields) < len(t.Fields) {
		d.checkDuplicateTraceBlocks(t)
	}
	for _, f := range fields {
		if decode := b[strings.ToLower(f.Key)]; decode != nil {
			decode(d, to, f)
		} else if !f.UsedAsVariable {
			p := Problem{Pos: Pos(f.Pos), Text: fmt.Sprintf(string(unknown), f.Key)}
			if len(d.problems) < maxProblemsWithHints {
				p.Hint = nearestWord(f.Key, slices.Sorted(maps.Keys(b)))
			}
			d.problems = append(d.problems, p)
		}
	}
}

func (d *decoder) fail(at position, format string, v ...any) {
	d.problems = append(d.problems, Problem{Pos: Pos(at), Text: fmt.Sprintf(format, v...)})
}

func (d *decoder) failOnError(at position, err error) {
	if err != nil {
		d.fail(at, "%v", err)
	}
}

func (d *decoder) warn(at position, format string, v ...any) {
	d.report.Warnings = append(d.report.Warnings, Problem{Pos: Pos(at), Text: fmt.Sprintf(format, v...)})
}

// typedValue returns the value of f if it has type V. Otherwise it reports a type error and returns false.
func typedValue[V any](d *decoder, f *field) (v V, ok bool) {
	v, ok = f.Node.Value.(V)
	if !ok {
		d.failWrongType(f.Pos, f.Key, f.Node, valueKindName(any(v)))
	}
	return v, ok
}

// stringOption returns a decoder that stores a string option in the field selected by target.
func stringOption[T any](target func(*T) *string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if v, ok := typedValue[string](d, f); ok {
			*target(to) = v
		}
	}
}

// boolOption returns a decoder that stores a boolean option in the field selected by target.
func boolOption[T any](target func(*T) *bool) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if v, ok := typedValue[bool](d, f); ok {
			*target(to) = v
		}
	}
}

// intOption returns a decoder that stores an integer option in the field selected by target. A value that does not fit
// the field's type is an error.
func intOption[T any, N int | int32 | int64 | uint8](target func(*T) *N) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		v, ok := typedValue[int64](d, f)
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

// portOption returns a decoder for a port number, where -1 means any free port. [config.md 1.6]
func portOption[T any](target func(*T) *int) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		if v, ok := typedValue[int64](d, f); ok {
			d.setPort(f.Pos, v, target(to))
		}
	}
}

func (d *decoder) setPort(at position, v int64, to *int) {
	if v < -1 || v > 65535 {
		d.fail(at, "port %d is out of range", v)
		return
	}
	*to = int(v)
}

// durationOption returns a decoder for a duration option. The value is a string in the format of time.ParseDuration, or
// an integer number of seconds. The integer form causes a warning. [C-6]
func durationOption[T any](target func(*T) *time.Duration) decodeField[T] {
	return newDurationDecoder(target, false)
}

// durationOrSecondsOption returns a decoder for a duration option that accepts an integer number of seconds without a
// warning.
func durationOrSecondsOption[T any](target func(*T) *time.Duration) decodeField[T] {
	return newDurationDecoder(target, true)
}

func newDurationDecoder[T any](target func(*T) *time.Duration, quiet bool) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		switch v := f.Node.Value.(type) {
		case string:
			if t, ok := d.parseDuration(f.Pos, f.Key, v); ok {
				*target(to) = t
			}
		case int64:
			if v > maxDurationSeconds || v < -maxDurationSeconds {
				d.fail(f.Pos, "%s value is too big", f.Key)
				return
			}
			*target(to) = time.Duration(v) * time.Second
			if !quiet {
				d.report.Warnings = append(d.report.Warnings, Problem{
					Pos: Pos(f.Pos), Text: fmt.Sprintf("invalid use of field %q: %s should be converted to a duration", f.Key, f.Key),
					Remedy: `write the unit too, in quotes, such as "5s" or "2m"`,
				})
			}
		default:
			d.failWrongType(f.Pos, f.Key, f.Node, kindText)
		}
	}
}

// maxDurationSeconds is the largest number of seconds that a time.Duration can represent.
const maxDurationSeconds = (1<<63 - 1) / int64(time.Second)

// secondsOption returns a decoder for a timeout that is stored in seconds. The value is a number of seconds or a
// duration string such as "2s".
func secondsOption[T any](target func(*T) *float64) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		switch v := f.Node.Value.(type) {
		case int64:
			*target(to) = float64(v)
		case float64:
			*target(to) = v
		case string:
			if t, ok := d.parseDuration(f.Pos, f.Key, v); ok {
				*target(to) = t.Seconds()
			}
		default:
			d.failWrongType(f.Pos, f.Key, f.Node, kindNumber)
		}
	}
}

// parseDuration parses a duration such as "30s", and reports a problem if the text is invalid. A number without a unit
// gets an error message that says that the unit is missing.
func (d *decoder) parseDuration(at position, key, text string) (time.Duration, bool) {
	t, err := time.ParseDuration(text)
	if err == nil {
		return t, true
	}
	if _, err := time.ParseDuration(text + "s"); err == nil && conflang.IsNumeric(text) {
		d.fail(at, "%s has no unit: write %s: \"%ss\" for seconds", key, key, text)
	} else {
		d.fail(at, "%s has to be a time such as \"30s\" or \"2m\", not %q", key, text)
	}
	return 0, false
}

// stringListOption returns a decoder for an option whose value is a list of strings or a single string.
func stringListOption[T any](target func(*T) *[]string) decodeField[T] {
	return func(d *decoder, to *T, f *field) { *target(to) = d.stringList(f) }
}

func (d *decoder) stringList(f *field) []string {
	list := d.stringsWithPos(f)
	texts := make([]string, len(list))
	for i, w := range list {
		texts[i] = w.text
	}
	return texts
}

// validatedStringList is like stringList, but also validates each string with check. An error is reported at the
// position of the invalid string.
func (d *decoder) validatedStringList(f *field, check func(string) error) (texts []string) {
	for _, w := range d.stringsWithPos(f) {
		d.failOnError(w.pos, check(w.text))
		texts = append(texts, w.text)
	}
	return texts
}

// stringWithPos is a string value together with its position in the file.
type stringWithPos struct {
	text string
	pos  position
}

// stringsWithPos returns the strings in the value of f, with their positions. The value may be a list of strings or a
// single string.
func (d *decoder) stringsWithPos(f *field) []stringWithPos {
	switch v := f.Node.Value.(type) {
	case string:
		return []stringWithPos{{v, f.Pos}}
	case []*node:
		list := make([]stringWithPos, 0, len(v))
		for _, n := range v {
			if s, ok := n.Value.(string); ok {
				list = append(list, stringWithPos{s, n.ErrorPos()})
			} else {
				d.failWrongType(n.ErrorPos(), f.Key, n, kindText)
			}
		}
		return list
	default:
		d.fail(f.Pos, "Expected %s to be a string or an array of strings, got %s", f.Key, typeName(v))
		return nil
	}
}

// decodeListOfMaps returns the elements of f, whose value must be a list of maps. The other arguments are parts of
// error messages: listPrefix, such as "Imports should", precedes "be an array", and entryName, such as "import entry",
// names an element that is not a map.
func (d *decoder) decodeListOfMaps(f *field, listPrefix, entryName string) []*node {
	list, ok := f.Node.Value.([]*node)
	if !ok {
		d.fail(f.Pos, "%s be an array, got %s", listPrefix, typeName(f.Node.Value))
		return nil
	}
	var entries []*node
	for _, n := range list {
		if _, ok := n.Value.(*tree); ok {
			entries = append(entries, n)
		} else {
			d.fail(n.ErrorPos(), "Expected %s to be a map/struct, got %v", entryName, redactedValue(n))
		}
	}
	return entries
}

// blockOption returns a decoder for a nested configuration block. The parameter b is a pointer because the table of
// decoders may not have been initialized yet when this function is called.
func blockOption[T, S any](b *optionDecoders[S], target func(*T) *S, unknown unknownKeyFormat) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		t, ok := f.Node.Value.(*tree)
		if !ok {
			d.fail(f.Pos, "Expected %s to be a map, got %s", f.Key, typeName(f.Node.Value))
			return
		}
		decodeBlock(d, *b, target(to), t, unknown)
	}
}
