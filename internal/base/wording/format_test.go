package wording

import (
	"strings"
	"testing"
	"time"
)

func TestFormats(t *testing.T) {
	long := strings.Repeat("é", maxRunes)
	for i, c := range []struct{ got, want string }{
		{Text("a b"), "a b"},
		{Text("a\n"), `"a\n"`},
		{Text(long), long},
		{Text(long + "x"), long + "…"},
		{Name("a b"), `"a b"`},
		{Escape("\"a\"\x1b\xff\u202e"), `"a"\x1b\xff\u202e`},
		{MaskForPage("a\u202e\u200d\xff"), "a\ufffd\u200d\ufffd"},
		{MaskForLog("a\n\u00a0"), "a?\u00a0"},
		{Capitalize(""), ""},
		{Capitalize("él ab"), "Él ab"},
		{Count(0, "server"), "0 servers"},
		{Count(1, "server"), "1 server"},
		{CountIrregular(1204, "copy", "copies"), "1204 copies"},
		{CountThousands(1, "message"), "1 message"},
		{CountThousands(1204000, "message"), "1,204,000 messages"},
		{Thousands(999), "999"},
		{List(strings.Fields("a b c d e")), "a, b, c, d, e"},
		{ListFunc(strings.Fields("a b c d e f g"), strings.ToUpper), "A, B, C, D, E and 2 more"},
	} {
		if c.got != c.want {
			t.Errorf("case %d: got %q, want %q", i, c.got, c.want)
		}
	}
}

func TestDurations(t *testing.T) {
	type examples = map[time.Duration]string
	for name, c := range map[string]struct {
		format func(time.Duration) string
		examples
	}{
		"Duration": {Duration, examples{
			-time.Hour: "1ms", 2549 * time.Millisecond: "2.5s", 59960 * time.Millisecond: "1m", 90400 * time.Millisecond: "1m30s",
			time.Hour - time.Millisecond: "1h", 230*time.Minute + time.Second: "3h50m", 47 * time.Hour: "47h", 71 * time.Hour: "2d23h",
		}},
		"Latency": {Latency, examples{-1: "0s", 7: "7ns", 7264: "7.26µs", 999_600: "1ms", 15437000: "15.4ms", 125 * time.Second: "2m5s"}},
	} {
		for d, want := range c.examples {
			if got := c.format(d); got != want {
				t.Errorf("%s(%v) = %q, want %q", name, d, got, want)
			}
		}
	}
}

func TestDistance(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{{"", "ab", 2}, {"port", "port", 0}, {"port", "prot", 2}, {"kitten", "sitting", 3}, {"a", "abcdefgh", 5}} {
		if got := Distance(c.a, c.b, 5); got != c.want {
			t.Errorf("Distance(%q, %q, 5) = %d, want %d", c.a, c.b, got, c.want)
		}
	}
	for word, want := range map[string]string{"pxxt": "port", "pxxx": "", "PORT": ""} {
		if got := Nearest(word, []string{"debug", "port"}); got != want {
			t.Errorf("Nearest(%q) = %q, want %q", word, got, want)
		}
	}
}

func TestCorrectTypo(t *testing.T) {
	for word, want := range map[string]string{"prot": "port", "Debgu": "debug", "zzz": "", "max_conections": "max_connections"} {
		if got := CorrectTypo(word, []string{"port", "debug", "max_connections"}); got != want {
			t.Errorf("nearest(%q) = %q, want %q", word, got, want)
		}
	}
}
