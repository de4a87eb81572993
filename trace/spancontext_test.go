package trace

import (
	"slices"
	"strings"
	"testing"
)

const (
	someTrace  = "4bf92f3577b34da6a3ce929d0e0e4736"
	someParent = "00f067aa0ba902b7"
)

// Only what W3C calls valid names a span. [O-14]
func TestParseTraceparent(t *testing.T) {
	good := "00-" + someTrace + "-" + someParent + "-01"
	for _, v := range []string{good, "cc-" + good[3:], "cc-" + good[3:] + "-more"} {
		c, ok := ParseTraceparent(v)
		if !ok || c.TraceID.String() != someTrace || c.SpanID.String() != someParent || c.Flags != 1 {
			t.Errorf("%q is read as %v, %v", v, c, ok)
		}
	}
	zeros := strings.Repeat("0", 32)
	for _, v := range []string{
		"", "00", good[:54], good + "0", good + "-more", "ff" + good[2:], "cc-" + good[3:] + "more", strings.ToUpper(good),
		"00-" + zeros + "-" + someParent + "-01", "00-" + someTrace + "-" + zeros[:16] + "-01", "0g" + good[2:], " " + good, good + " ",
		strings.Replace(good, "-", "_", 1), good[:53] + "+1", "00-" + someParent + "-" + someTrace + "-01",
	} {
		if c, ok := ParseTraceparent(v); ok {
			t.Errorf("%q is read as %v", v, c)
		}
	}
}

func TestIsPosition(t *testing.T) {
	for _, hop := range []string{"1", "10.2", "999999999", strings.Repeat("1.", 63) + "1"} {
		if !IsPosition(hop) {
			t.Errorf("%q is no position", hop)
		}
	}
	for _, hop := range []string{"", "0", "01", "1.", ".1", "1..2", "1.02", "1000000000", "1,2", " 1", strings.Repeat("1.", 64) + "1"} {
		if IsPosition(hop) {
			t.Errorf("%q is a position", hop)
		}
	}
}

// An announcement is valid only for the servers downstream of the server that made it. [O-16]
func TestAnnouncement(t *testing.T) {
	value := someTrace + "-" + someParent + "-03-1.2"
	a, ok := ParseAnnouncement(value)
	if !ok || a.String() != value {
		t.Fatalf("%q is read as %v, %v", value, &a, ok)
	}
	for position, want := range map[string]bool{"0": true, "1.2.1": true, "1.2.1.7": true, "1.2": false, "1": false, "1.21": false, "11.2": false, "2": false} {
		if a.Leads(position) != want {
			t.Errorf("an announcement from 1.2 leads to %s: %v, want %v", position, !want, want)
		}
	}
	for _, v := range []string{
		"", value[:53], value[:54] + ".", someTrace + "-" + someParent + "-03-00", someTrace + "-" + someParent + "-3-1", value + "-1",
		strings.Replace(value, "03", "0x", 1), strings.ToUpper(value),
	} {
		if a, ok := ParseAnnouncement(v); ok {
			t.Errorf("%q is read as %v", v, &a)
		}
	}
}

// Traceparent headers and announcements are untrusted input. Each value is either refused, or parsed into ids that
// format back to the original text.
func FuzzContexts(f *testing.F) {
	f.Add("00-" + someTrace + "-" + someParent + "-01")
	f.Add(someTrace + "-" + someParent + "-01-1.2")
	f.Fuzz(func(t *testing.T, v string) {
		if a, ok := ParseAnnouncement(v); ok && a.String() != v {
			t.Errorf("%q becomes %q", v, a.String())
		}
		c, ok := ParseTraceparent(v)
		if ok && !slices.Equal(strings.Split(v, "-")[1:3], []string{c.TraceID.String(), c.SpanID.String()}) {
			t.Errorf("%q becomes %v", v, c)
		}
		if again, ok2 := ParseTraceparent([]byte(v)); ok != ok2 || again != c {
			t.Errorf("%q: text and bytes differ", v)
		}
	})
}
