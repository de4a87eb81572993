package protocol

import (
	"bytes"
	"strings"
	"testing"
)

func TestHeaderValue(t *testing.T) {
	const block = "NATS/1.0 503 No\r\nA: one\r\na:two\r\nA: second\r\nB:\t x y \t\r\nEmpty:\r\nAB: three\r\nbroken\r\n: noname\r\n\r\nC: body\r\n"
	for name, want := range map[string]string{"A": "one", "a": "two", "B": "x y", "AB": "three", "Empty": ""} {
		if got := HeaderValue([]byte(block), name); got == nil || string(got) != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	for _, name := range []string{"C", "Z", "broken", "NATS/1.0 503 No", "b", "A "} {
		if got := HeaderValue([]byte(block), name); got != nil {
			t.Errorf("%s: got %q, want none", name, got)
		}
	}
	for _, broken := range []string{"", "A: b", "A: b\r\n", "NATS/1.0", "NATS/1.0\r\n", "NATS/1.0\r\nA: b", "NATS/1.0\r\nA: b\n\n"} {
		if got := HeaderValue([]byte(broken), "A"); got != nil {
			t.Errorf("%q: got %q, want none", broken, got)
		}
	}
}

// Only CRLF ends a line, and only if both bytes are at or after the line's start.
func TestNextLine(t *testing.T) {
	const text = "\na\n\n\r\r\n\r\nb\rc\n\r\n\n\r"
	for i := range len(text) + 1 {
		want := 0
		if n := bytes.Index([]byte(text[i:]), []byte(crlf)); n >= 0 {
			want = i + n + len(crlf)
		}
		if got := nextLine([]byte(text), i); got != want {
			t.Errorf("the line at %d ends at %d, want %d", i, got, want)
		}
	}
}

// [trace.md 2.4] AppendWithHeader removes every existing line with the given name, and adds the new line at the end of
// the block.
func TestAppendWithHeader(t *testing.T) {
	for hdr, want := range map[string]string{
		"NATS/1.0\r\nT: tr\r\nOrigin: B\r\n\r\n":         "NATS/1.0\r\nOrigin: B\r\nT: new\r\n\r\n",
		"NATS/1.0\r\n\r\n":                               "NATS/1.0\r\nT: new\r\n\r\n",
		"NATS/1.0\r\nT: 1\r\nA:b\r\nT:2\r\nt: 3\r\n\r\n": "NATS/1.0\r\nA:b\r\nt: 3\r\nT: new\r\n\r\n",
		"NATS/1.0\r\nT : 1\r\nTT: 2\r\n\r\nT: body\r\n":  "NATS/1.0\r\nT : 1\r\nTT: 2\r\nT: new\r\n\r\nT: body\r\n",
		"NATS/1.0\r\nA: b\r\n":                           "NATS/1.0\r\nA: b\r\nT: new\r\n\r\n",
		"NATS/1.0\r\nA: b":                               "NATS/1.0\r\nA: b\r\nT: new\r\n\r\n",
		"hello":                                          "hello\r\nT: new\r\n\r\n",
		"":                                               "NATS/1.0\r\nT: new\r\n\r\n",
	} {
		if got := AppendWithHeader([]byte("x"), []byte(hdr), "T", "new"); string(got) != "x"+want {
			t.Errorf("%q:\n got  %q\n want %q", hdr, got, want)
		}
	}
	got := AppendWithHeader(nil, []byte("NATS/1.0\r\n\r\n"), "T", "a\r\nB: injected\x00")
	if want := "NATS/1.0\r\nT: a  B: injected \r\n\r\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// AppendReplacingHeader replaces only the first line with the given name.
func TestAppendReplacingHeader(t *testing.T) {
	for hdr, want := range map[string]string{
		"":                         "NATS/1.0\r\nA: new\r\n\r\n",
		"NATS/1.0\r\nB: 1\r\n\r\n": "NATS/1.0\r\nB: 1\r\nA: new\r\n\r\n",
		"NATS/1.0\r\nA: 1\r\nB: 2\r\nA:3\r\n\r\n": "NATS/1.0\r\nA: new\r\nB: 2\r\nA:3\r\n\r\n",
		"NATS/1.0\r\n\r\nA: 1\r\n":                "NATS/1.0\r\nA: new\r\n\r\nA: 1\r\n",
		"NATS/1.0\r\nB: 1\r\nA: brok":             "NATS/1.0\r\nB: 1\r\nA: new\r\n\r\n",
	} {
		if got := string(AppendReplacingHeader(nil, []byte(hdr), "A", "new")); got != want {
			t.Errorf("%q: got %q, want %q", hdr, got, want)
		}
	}
}

// AppendWithIdentity replaces every line that a lenient parser could mistake for the identity header, and keeps the
// other lines.
func TestAppendWithIdentity(t *testing.T) {
	const end = "Who: me\r\n\r\n"
	for hdr, want := range map[string]string{
		"":                                     "NATS/1.0\r\n" + end,
		"NATS/1.0\r\n\r\n":                     "NATS/1.0\r\n" + end,
		"NATS/1.0\r\nA: b\r\n\r\n":             "NATS/1.0\r\nA: b\r\n" + end,
		"NATS/1.0\r\nWho: x\r\nWho: y\r\n\r\n": "NATS/1.0\r\n" + end,
		"NATS/1.0\r\nwHO: x\r\nA: Who: z\r\n\r\n": "NATS/1.0\r\nA: Who: z\r\n" + end,
		"NATS/1.0\r\nWho : x\r\n\tWho: y\r\n\r\n": "NATS/1.0\r\n" + end,
		"NATS/1.0\r\nA: b\nWho: x\r\n\r\n":        "NATS/1.0\r\n" + end,
		"NATS/1.0\r\nA: b\rWho: x\r\n\r\n":        "NATS/1.0\r\n" + end,
		"NATS/1.0\nWho: x\r\nA: b\r\n\r\n":        "NATS/1.0\r\nA: b\r\n" + end,
		"NATS/1.0\r\nWhom: x\r\nA-Who: y\r\n\r\n": "NATS/1.0\r\nWhom: x\r\nA-Who: y\r\n" + end,
		"NATS/1.0\r\nA: b\r\nWho: x":              "NATS/1.0\r\nA: b\r\n" + end,
		"Who: x":                                  "NATS/1.0\r\n" + end,
		"NATS/1.0\r\n\r\nWho: x\r\n\r\n":          "NATS/1.0\r\n" + end + "Who: x\r\n\r\n",
	} {
		if got := string(AppendWithIdentity(nil, []byte(hdr), "Who", "me")); got != want {
			t.Errorf("%q becomes %q, want %q", hdr, got, want)
		}
	}
}

func TestAppendWithoutHeader(t *testing.T) {
	for hdr, want := range map[string]string{
		"NATS/1.0\r\nT: 1\r\nA: b\r\nT: 2\r\n\r\nrest": "NATS/1.0\r\nA: b\r\n\r\nrest",
		"NATS/1.0\r\nA: b\r\n\r\n":                     "NATS/1.0\r\nA: b\r\n\r\n",
		"NATS/1.0\r\nT: cut":                           "NATS/1.0\r\nT: cut",
		"hello":                                        "hello",
		"":                                             "",
	} {
		if got := AppendWithoutHeader(nil, []byte(hdr), "T"); string(got) != want {
			t.Errorf("%q:\n got  %q\n want %q", hdr, got, want)
		}
	}
}

func FuzzHeader(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\nT: 1\r\nA: b\r\nT: 2\r\n\r\nrest"), "v")
	f.Add([]byte("hello"), "\r\n")
	f.Add([]byte("\r\n\r\n"), "")
	f.Add([]byte("NATS/1.0\r\nT: cut"), "a b")
	f.Add([]byte("\r\nA:0"), "")
	f.Fuzz(func(t *testing.T, hdr []byte, value string) {
		before := bytes.Clone(hdr)
		with := AppendWithHeader(nil, hdr, "T", value)
		want := strings.Trim(string(appendOneLine(nil, value)), " \t")
		if got := HeaderValue(with, "T"); got == nil || string(got) != want {
			t.Errorf("%q with T: %q reads as %q from %q", hdr, value, got, with)
		}
		without := AppendWithoutHeader(nil, hdr, "T")
		if got := HeaderValue(without, "T"); got != nil {
			t.Errorf("%q without T still has %q", hdr, got)
		}
		if HeaderValue(hdr, "T") == nil && !bytes.Equal(without, hdr) {
			t.Errorf("%q has no T, but became %q", hdr, without)
		}
		broken := !bytes.Contains(hdr, []byte("\r\n\r\n")) && !bytes.HasSuffix(hdr, []byte("\r\n"))
		if !broken && !bytes.Equal(HeaderValue(hdr, "A"), HeaderValue(with, "A")) {
			t.Errorf("%q: value of another header changed", hdr)
		}
		if !bytes.Equal(before, hdr) {
			t.Error("the block itself was changed")
		}
	})
}
