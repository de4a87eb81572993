package conflang

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// [C-5]
func TestErrorHasLineAndRemedy(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("inner.conf", []byte("\nname: my server"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		text   string
		line   int
		remedy string
	}{
		{"\nname: my server # a comment", 2, "put a value that has a space in quotes"},
		{"port: 4222 host: a", 1, "two entries on one line"},
		{"\n\nv: $MIDGE_NONE", 3, "define the variable"},
		{"include inner.conf", 0, "put a value that has a space in quotes"},
	} {
		_, err := ParseText(c.text, "t.conf")
		e, ok := errors.AsType[*Error](err)
		if !ok {
			t.Fatalf("%q gives %v", c.text, err)
		}
		if line, remedy := e.Explain(); line != c.line || !strings.HasPrefix(remedy, c.remedy) {
			t.Errorf("%q: got line %d and %q, want %d and %q", c.text, line, remedy, c.line, c.remedy)
		}
	}
}
