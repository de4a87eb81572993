package duration

import (
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"7d": 168 * time.Hour, "1.5d": 36 * time.Hour, "0d": 0, "61m": 61 * time.Minute, "-1s": -time.Second,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "7", "-1d", "1h2d", "1..d", "200000d"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

// An overflow never turns a long time into a negative one.
func FuzzParse(f *testing.F) {
	f.Add("7d")
	f.Add("106751.99d")
	f.Fuzz(func(t *testing.T, text string) {
		if d, err := Parse(text); err == nil && d < 0 && !strings.HasPrefix(text, "-") {
			t.Errorf("%q: got %v", text, d)
		}
	})
}
