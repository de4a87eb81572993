package conf

import (
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// Names for the kinds of configuration values, as they appear in error messages.
const (
	kindText   = "text"
	kindNumber = "a number"
	kindBool   = "true or false"
	kindMap    = "a map in { }"
	kindList   = "a list in [ ]"
	kindTime   = "a date"
)

// valueKindName returns the name of v's kind, such as "a number", for use in error messages.
func valueKindName(v any) string {
	switch v.(type) {
	case int64, float64:
		return kindNumber
	case bool:
		return kindBool
	case time.Time:
		return kindTime
	case *tree:
		return kindMap
	case []*node:
		return kindList
	}
	return kindText
}

// failWrongType reports that an option's value n is of the wrong kind. The want argument is the expected kind, such as
// kindNumber. If adding or removing quotes would fix the value, the error says so.
func (d *decoder) failWrongType(at position, key string, n *node, want string) {
	text, isText := n.Value.(string)
	switch have := valueKindName(n.Value); {
	case n.EmptyVariable != "":
		d.fail(at, "%s has to be %s, but the environment variable %s is empty", key, want, n.EmptyVariable)
	case isText && n.Quoted && valueKindIfUnquoted(text) == want:
		d.fail(at, "%s has to be %s, and quotes make it text: write %s: %s", key, want, key, text)
	case want == kindText && (have == kindNumber || have == kindBool || have == kindTime):
		d.fail(at, "%s has to be text, not %s: put it in quotes", key, have)
	// The value is a floating-point number, but an integer is required.
	case want == kindNumber && have == kindNumber:
		d.fail(at, "%s has to be a whole number, not %v", key, n.Value)
	default:
		d.fail(at, "%s has to be %s, not %s", key, want, have)
	}
}

// valueKindIfUnquoted returns the kind of value that the parser would read if text were written without quotes.
func valueKindIfUnquoted(text string) string {
	if _, _, ok := conflang.SplitInteger(text); ok {
		return kindNumber
	}
	switch strings.ToLower(text) {
	case "true", "yes", "on", "false", "no", "off":
		return kindBool
	}
	return kindText
}

// typeName returns the Go type name that nats-server's error messages use for the value v.
func typeName(v any) string {
	switch v.(type) {
	case *tree:
		return "map[string]interface {}"
	case []*node:
		return "[]interface {}"
	}
	return fmt.Sprintf("%T", v)
}
