package wording

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// No function lets a character through that could control a terminal or the direction of the text, and none changes a
// plain word.
func FuzzSafeText(f *testing.F) {
	for _, seed := range []string{
		"orders", "a b\x1b[2J\r\n", "\x9b\xff\xe2\x80", "\u202e\u2066\u200d\u00a0\u2028", strings.Repeat("é\x00", maxRunes),
		"{\"a\u202e\u009b\x7f\":\r[\"\U000e0001\xff é\\\\\u2066\"]}",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		isPlain := len(text) <= maxRunes && strings.Trim(text, "abcdefghijklmnopqrstuvwxyz.") == ""
		for _, c := range []struct {
			name, got string
			isSafe    func(rune) bool
		}{
			{"Text", Text(text), unicode.IsPrint},
			{"Name", Name(text), unicode.IsPrint},
			{"QuoteIfUnsafe", QuoteIfUnsafe(text), unicode.IsPrint},
			{"Escape", Escape(text), unicode.IsPrint},
			{"MaskForPage", MaskForPage(text), func(r rune) bool { return unicode.IsPrint(r) || unicode.Is(unicode.Join_Control, r) }},
			{"MaskForLog", MaskForLog(text), unicode.IsGraphic},
		} {
			if !consistsOf(c.got, c.isSafe) || (isPlain && c.got != text) {
				t.Errorf("%s(%q) = %q", c.name, text, c.got)
			}
		}
		var want, got any
		if json.Unmarshal([]byte(text), &want) != nil {
			return
		}
		safe := EscapeJSON([]byte(text))
		isSafe := func(r rune) bool { return unicode.IsPrint(r) || r == '\n' || r == '\t' }
		if err := json.Unmarshal(safe, &got); err != nil || !reflect.DeepEqual(got, want) || !consistsOf(string(safe), isSafe) {
			t.Errorf("EscapeJSON(%q) = %q: %v", text, safe, err)
		}
	})
}

func consistsOf(s string, isSafe func(rune) bool) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !isSafe(r) })
}
