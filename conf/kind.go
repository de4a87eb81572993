package conf

import (
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// The kinds of values, in the words of people who write configurations.
const (
	kindText   = "text"
	kindNumber = "a number"
	kindFlag   = "true or false"
	kindMap    = "a map in { }"
	kindList   = "a list in [ ]"
	kindTime   = "a date"
)

// kindOf names the kind of a value.
func kindOf(v any) string {
	switch v.(type) {
	case int64, float64:
		return kindNumber
	case bool:
		return kindFlag
	case time.Time:
		return kindTime
	case *tree:
		return kindMap
	case []*node:
		return kindList
	}
	return kindText
}

// mistyped refuses a value of the wrong kind, with a hint if only the quotes are wrong.
func (d *decoder) mistyped(at place, key string, n *node, want string) {
	text, isText := n.Value.(string)
	switch have := kindOf(n.Value); {
	case isText && n.Quoted && kindWithoutQuotes(text) == want:
		d.fail(at, "%s has to be %s, and quotes make it text: write %s: %s", key, want, key, text)
	case want == kindText && (have == kindNumber || have == kindFlag || have == kindTime):
		d.fail(at, "%s has to be text, not %s: put it in quotes", key, have)
	case want == kindNumber && have == kindNumber: // with a fraction
		d.fail(at, "%s has to be a whole number, not %v", key, n.Value)
	default:
		d.fail(at, "%s has to be %s, not %s", key, want, have)
	}
}

// kindWithoutQuotes names the kind that a quoted text would be without its quotes.
func kindWithoutQuotes(text string) string {
	if _, _, ok := conflang.Integer(text); ok {
		return kindNumber
	}
	switch strings.ToLower(text) {
	case "true", "yes", "on", "false", "no", "off":
		return kindFlag
	}
	return kindText
}

// typeName returns the name of a value's type in nats-server's messages.
func typeName(v any) string {
	switch v.(type) {
	case *tree:
		return "map[string]interface {}"
	case []*node:
		return "[]interface {}"
	}
	return fmt.Sprintf("%T", v)
}
