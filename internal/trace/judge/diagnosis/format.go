package diagnosis

import (
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
)

// maxPlainRunes limits the length of a name or subject.
const maxPlainRunes = 160

// plain shortens text that a stranger has chosen, and quotes it if it has characters that a terminal could interpret.
func plain(s string) string { return wording.QuoteIfUnsafe(wording.Truncate(s, maxPlainRunes)) }

// plainSentence is plain for a sentence that may quote a stranger.
func plainSentence(s string) string {
	return wording.QuoteIfUnsafe(wording.Truncate(s, 2*maxPlainRunes))
}

func listSome(names []string) string { return wording.ListFunc(names, plain) }

// label returns a stranger's text after a prefix, or "" if there is no text.
func label(prefix, s string) string { return choose(s == "", "", prefix+plain(s)) }

// parenthesize returns a space and a parenthesis with those details that are not empty, or "".
func parenthesize(details ...string) string {
	details = slices.DeleteFunc(details, func(s string) bool { return s == "" })
	return choose(len(details) == 0, "", " ("+strings.Join(details, ", ")+")")
}

func choose(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func lowerFirst(s string) string { return strings.ToLower(s[:1]) + s[1:] }

func countMessages[N int | uint64](n N) string { return wording.CountThousands(n, "message") }

func countWaiting(n uint64) string {
	if n == 0 {
		return "no message waits"
	}
	return countMessages(n) + choose(n == 1, " waits", " wait")
}

func formatRate(perSecond float64) string {
	if perSecond < 10 {
		return strconv.FormatFloat(perSecond, 'g', 2, 64)
	}
	return wording.Thousands(uint64(perSecond + 0.5))
}
