package display

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/midge-nats/midge/trace/link"
)

// maxRunes is the length at which names and subjects are truncated.
const maxRunes = 200

// Count returns n followed by the noun in singular or plural, such as "1 server" or "3 servers".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Text truncates untrusted text, and quotes it if a terminal could interpret any of its characters.
func Text(s string) string {
	if utf8.RuneCountInString(s) > maxRunes {
		s = fmt.Sprintf("%.*s…", maxRunes, s)
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

// Name is like Text, but also shortens a server id, and quotes a name that could be mistaken for other
// parts of a line.
func Name(s string) string {
	if strings.ContainsAny(s, ` ,()[]"→×`) {
		return fmt.Sprintf("%.*q", maxRunes, s)
	}
	return Text(link.ShortName(s))
}
