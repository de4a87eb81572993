package headers

import (
	"bytes"
	"testing"
)

func TestHas(t *testing.T) {
	hdr := []byte("NATS/1.0\r\nA: 1\r\nA:\t22 \r\nEmpty:\r\nB: A: 3\r\n\r\n")
	for pair, want := range map[[2]string]bool{
		{"A", "1"}: true, {"a", "22"}: true, {"Empty", ""}: true, {"B", "A: 3"}: true,
		{"A", "2"}: false, {"A", "3"}: false, {"A", ""}: false, {"Emp", ""}: false, {"NATS/1.0", ""}: false,
	} {
		if got := Has(hdr, []byte(pair[0]), []byte(pair[1])); got != want {
			t.Errorf("%q: %v, want %v", pair, got, want)
		}
	}
}

func TestTraceID(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	for hdr, isFound := range map[string]bool{
		"NATS/1.0\r\ntraceparent:00-" + id + "-00f067aa0ba902b7-01":                            true, // the shortest
		"NATS/1.0\r\nNats-Msg-Id: a\r\nTraceparent: 00-" + id + "-00f067aa0ba902b7-01\r\n\r\n": true,
		"NATS/1.0\r\nNats-Msg-Id: " + id + "\r\n\r\n":                                          false,
	} {
		if got := TraceID([]byte(hdr)); (got.String() == id) != isFound {
			t.Errorf("%q: %v, want it found: %v", hdr, got, isFound)
		}
	}
}

func TestParseOrigin(t *testing.T) {
	for value, want := range map[string]string{"S 17 > > a.b id": "id", "S 17 > >": "", "S 17": ""} {
		o, ok := ParseOrigin([]byte("NATS/1.0\r\nNats-Stream-Source: " + value + "\r\n\r\n"))
		if !ok || string(o.Stream) != "S" || o.Seq != 17 || string(o.StreamID) != want {
			t.Errorf("%q: %+v, %v", value, o, ok)
		}
	}
}

// Whatever a search finds in a header block is in it.
func FuzzSearchHeaders(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\ntraceparent: 00-ab-cd-01\r\nNats-Stream-Source: S 1 > > a id\r\nNats-Msg-Id: ab\r\n\r\n"), []byte("ab"))
	f.Fuzz(func(t *testing.T, hdr, text []byte) {
		o, ok := ParseOrigin(hdr)
		if (ok && !bytes.Contains(hdr, o.Stream)) || !bytes.Contains(hdr, MsgID(hdr)) {
			t.Errorf("origin %+v, id %q", o, MsgID(hdr))
		}
		if (HasTraceID(hdr, text) || Has(hdr, text, text)) && len(hdr) <= len(text) {
			t.Errorf("%q is found in %q", text, hdr)
		}
	})
}
