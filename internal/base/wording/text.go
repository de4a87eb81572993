package wording

// This file makes text safe that a stranger has chosen, such as a subject or the name of a client.

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxRunes is the length at which Text and Name truncate.
const maxRunes = 200

// Text truncates untrusted text, and quotes it if a terminal could interpret any of its characters.
func Text(s string) string { return QuoteIfUnsafe(Truncate(s, maxRunes)) }

// Name is like Text, but also quotes a name that could be mistaken for other parts of a line.
func Name(s string) string {
	if strings.ContainsAny(s, ` ,()[]"→×`) {
		return fmt.Sprintf("%.*q", maxRunes, s)
	}
	return Text(s)
}

// Truncate replaces what follows the first numRunes characters of s with an ellipsis. It does not make s safe.
func Truncate(s string, numRunes int) string {
	if utf8.RuneCountInString(s) > numRunes {
		return fmt.Sprintf("%.*s…", numRunes, s)
	}
	return s
}

// Capitalize returns s with its first character in upper case.
func Capitalize(s string) string {
	_, size := utf8.DecodeRuneInString(s)
	return strings.ToUpper(s[:size]) + s[size:]
}

// QuoteIfUnsafe returns s, in quotes and with escapes if a terminal could interpret any of its characters.
func QuoteIfUnsafe(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

// Escape replaces the characters that a terminal could interpret with their escapes. It adds no quotes, and so suits a
// whole sentence.
func Escape(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if unicode.IsPrint(r) && r != utf8.RuneError {
			b.WriteString(s[:size])
		} else {
			quoted := strconv.Quote(s[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[size:]
	}
	return b.String()
}

// These are invisible, but required by some languages.
const nonJoiner, joiner = '\u200c', '\u200d'

// MaskForPage replaces the characters that are invisible, or that change the direction of the surrounding text, with
// U+FFFD. It does not escape HTML.
func MaskForPage(s string) string {
	return mask(s, unicode.ReplacementChar, func(r rune) bool { return unicode.IsPrint(r) || r == nonJoiner || r == joiner })
}

// MaskForLog replaces the characters that are neither visible nor spaces with question marks.
func MaskForLog(s string) string { return mask(s, '?', unicode.IsGraphic) }

func mask(s string, replacement rune, isSafe func(rune) bool) string {
	return strings.Map(func(r rune) rune {
		if isSafe(r) {
			return r
		}
		return replacement
	}, s)
}
