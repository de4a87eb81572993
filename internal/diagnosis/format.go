package diagnosis

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	maxListed     = 5   // names in a list
	maxPlainRunes = 160 // of a name or subject
)

// plain shortens text that a stranger has chosen, and quotes it if it has characters that a terminal could interpret.
func plain(s string) string { return shorten(s, maxPlainRunes) }

// plainSentence is plain for a sentence that may quote a stranger.
func plainSentence(s string) string { return shorten(s, 2*maxPlainRunes) }

func shorten(s string, maxRunes int) string {
	if utf8.RuneCountInString(s) > maxRunes {
		s = fmt.Sprintf("%.*s…", maxRunes, s)
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

func listSome(names []string) string {
	var shown []string
	for _, name := range names[:min(len(names), maxListed)] {
		shown = append(shown, plain(name))
	}
	text := strings.Join(shown, ", ")
	if n := len(names) - len(shown); n > 0 {
		text += fmt.Sprintf(" and %d more", n)
	}
	return text
}

func choose(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

func lowerFirst(s string) string { return strings.ToLower(s[:1]) + s[1:] }

func upperFirst(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// formatCount writes n, which is not negative, with commas between the thousands.
func formatCount[N int | uint64](n N) string {
	s := strconv.FormatUint(uint64(n), 10)
	for at := len(s) - 3; at > 0; at -= 3 {
		s = s[:at] + "," + s[at:]
	}
	return s
}

func countMessages[N int | uint64](n N) string {
	return formatCount(n) + choose(n == 1, " message", " messages")
}

func countWaiting(n uint64) string {
	if n == 0 {
		return "no message waits"
	}
	return countMessages(n) + choose(n == 1, " waits", " wait")
}

func formatDuration(d time.Duration) string {
	switch {
	case d < time.Second:
		return max(d, time.Millisecond).Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}

func formatRate(perSecond float64) string {
	if perSecond < 10 {
		return strconv.FormatFloat(perSecond, 'g', 2, 64)
	}
	return formatCount(uint64(perSecond + 0.5))
}
