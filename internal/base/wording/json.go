package wording

import (
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// EscapeJSON returns valid JSON text with the same value, in which no character can control a terminal or the direction
// of the text. An encoder escapes only the controls of ASCII, and passes on the raw messages of servers as they are.
func EscapeJSON(text []byte) []byte {
	safe := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == '\r': // white space between tokens
			safe = append(safe, ' ')
		case r <= '~' || (unicode.IsPrint(r) && r != utf8.RuneError):
			safe = append(safe, text[:size]...)
		default: // such a character can only be in a string
			for _, unit := range utf16.AppendRune(nil, r) {
				safe = fmt.Appendf(safe, `\u%04x`, unit)
			}
		}
		text = text[size:]
	}
	return safe
}
