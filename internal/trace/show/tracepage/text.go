package tracepage

import (
	"strings"
	"unicode"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
)

// maxTextLength is the maximum length of an untrusted string, in characters.
const maxTextLength = 500

// maxProseLength is maxTextLength for an explanation, which may quote several long names.
const maxProseLength = 4000

// SanitizeText sanitizes an untrusted string for display. It truncates long strings, and replaces characters that are
// invisible or that change the direction of the surrounding text.
func SanitizeText(s string) string { return wording.MaskForPage(wording.Truncate(s, maxTextLength)) }

// SanitizeProse is like SanitizeText, for an explanation of several sentences.
func SanitizeProse(s string) string { return wording.MaskForPage(wording.Truncate(s, maxProseLength)) }

// sanitizePhrase returns a copy of p with SanitizeProse applied to each part.
func sanitizePhrase(p outcome.Phrase) (safe outcome.Phrase) {
	for _, part := range p {
		safe = append(safe, outcome.Part{Text: SanitizeProse(part.Text), Name: part.Name})
	}
	return safe
}

// Estimated widths of letters, relative to the font size. The estimates are generous, because the actual font depends
// on the browser.
const (
	narrowLetterWidth, normalLetterWidth, capitalLetterWidth, fullWidthLetterWidth = 0.4, 0.64, 0.86, 1.1

	boldFactor = 1.12 // width factor for bold text
)

func letterWidth(r rune) float64 {
	switch {
	case r >= 0x1100 && !unicode.In(r, unicode.Arabic):
		return fullWidthLetterWidth
	case unicode.IsUpper(r), strings.ContainsRune("mw<>=+~%@&#…", r):
		return capitalLetterWidth
	case strings.ContainsRune("ijlt.,:;|'! ()[]", r):
		return narrowLetterWidth
	}
	return normalLetterWidth
}

// EstimateWidth returns the width of s, relative to the font size.
func EstimateWidth(s string) (width float64) {
	for _, r := range s {
		width += letterWidth(r)
	}
	return width
}

// truncateToWidth truncates s with an ellipsis if its estimated width exceeds the given width in pixels.
func truncateToWidth(s string, width float64) string {
	at, space := 0.0, width/fontSize
	for i, r := range s {
		at += letterWidth(r)
		if at > space {
			return strings.TrimRight(s[:i], " .") + "…"
		}
	}
	return s
}
