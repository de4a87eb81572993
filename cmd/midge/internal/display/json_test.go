package display

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode"
)

func FuzzEscapeJSON(f *testing.F) {
	f.Add("{\"a\u202e\u009b\x7f\":\r[\"\U000e0001\xff é\\\\\u2066\"]}")
	f.Fuzz(func(t *testing.T, text string) {
		var want, got any
		if json.Unmarshal([]byte(text), &want) != nil {
			return
		}
		safe := EscapeJSON([]byte(text))
		isUnsafe := func(r rune) bool { return !unicode.IsPrint(r) && r != '\n' && r != '\t' }
		if err := json.Unmarshal(safe, &got); err != nil || !reflect.DeepEqual(got, want) || strings.ContainsFunc(string(safe), isUnsafe) {
			t.Errorf("%q became %q: %v", text, safe, err)
		}
	})
}
