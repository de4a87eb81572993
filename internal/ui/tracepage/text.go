package tracepage

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// maxTextLength is the maximum length of an untrusted string, in characters.
const maxTextLength = 500

// maxProseLength is maxTextLength for an explanation, which may quote several long names.
const maxProseLength = 4000

// SanitizeText sanitizes an untrusted string for display. It truncates long strings, and replaces characters that are
// invisible or that change the direction of the surrounding text.
func SanitizeText(s string) string { return sanitize(s, maxTextLength) }

// SanitizeProse is like SanitizeText, for an explanation of several sentences.
func SanitizeProse(s string) string { return sanitize(s, maxProseLength) }

func sanitize(s string, maxLength int) string {
	var b strings.Builder
	n := 0
	for _, r := range s {
		if n++; n > maxLength {
			b.WriteRune('…')
			break
		}
		const nonJoiner, joiner = '\u200c', '\u200d' // invisible, but required by some languages
		if !unicode.IsPrint(r) && r != nonJoiner && r != joiner {
			r = unicode.ReplacementChar
		}
		b.WriteRune(r)
	}
	return b.String()
}

// Estimated widths of letters, relative to the font size. The estimates are generous, because the actual font depends
// on the browser.
const (
	narrowLetterWidth, normalLetterWidth, capitalLetterWidth, fullWidthLetterWidth = 0.4, 0.64, 0.86, 1.1

	boldFactor = 1.12 // width factor for bold text
)

// truncateToWidth truncates s with an ellipsis if its estimated width exceeds the given width in pixels.
func truncateToWidth(s string, width float64) string {
	at, space := 0.0, width/fontSize
	for i, r := range s {
		switch {
		case r >= 0x1100 && !unicode.In(r, unicode.Arabic):
			at += fullWidthLetterWidth
		case unicode.IsUpper(r), strings.ContainsRune("mw<>=+~%@&#…", r):
			at += capitalLetterWidth
		case strings.ContainsRune("ijlt.,:;|'! ()[]", r):
			at += narrowLetterWidth
		default:
			at += normalLetterWidth
		}
		if at > space {
			return strings.TrimRight(s[:i], " .") + "…"
		}
	}
	return s
}

// formatDuration formats d with three significant digits and a unit.
func formatDuration(d time.Duration) string {
	value, unit := float64(d), "ns"
	switch {
	case d >= time.Second:
		value, unit = d.Seconds(), "s"
	case d >= time.Millisecond:
		value, unit = value/1e6, "ms"
	case d >= time.Microsecond:
		value, unit = value/1e3, "µs"
	case d <= 0:
		return "0"
	}
	digits := 2
	if value >= 99.95 {
		digits = 0
	} else if value >= 9.995 {
		digits = 1
	}
	text := strconv.FormatFloat(value, 'f', digits, 64)
	if strings.Contains(text, ".") {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	return text + " " + unit
}

// formatCount formats n followed by the singular or plural form of a noun.
func formatCount(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// joinWithAnd joins parts as in a sentence: a, b and c.
func joinWithAnd(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " and " + parts[len(parts)-1]
}
