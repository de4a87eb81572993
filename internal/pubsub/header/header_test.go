package header

import (
	"bytes"
	"testing"
)

func wrap(name, value string) string {
	return string(AppendWrapped(nil, []byte(name), []byte(value)))
}

func TestNameOfLine(t *testing.T) {
	wrapped := wrap("who", "x")[len(Wrapper+":"):]
	for line, want := range map[string]bool{
		"Who: x": true, " wHO\t: x": true, "Whom: x": false, "x: Who": false,
		wrap("Who", "x"): true, wrap(" WHO ", ""): true, wrap("Whom", "x"): false, wrap("x", "Who"): false,
		"nmqtt-prop : " + wrapped: true, wrap(Wrapper, wrapped): true, Wrapper + ": V2hv=.!": true,
		Wrapper + ":": false, Wrapper + ": !": false, "Other: " + wrapped: false,
	} {
		if got := NameOfLine(nil, []byte(line)).Is("Who"); got != want {
			t.Errorf("%q names Who: %v, want %v", line, got, want)
		}
	}
}

func TestNameOfLineDoesNotAllocate(t *testing.T) {
	line := []byte(wrap("Authorization", "x"))
	if n := testing.AllocsPerRun(10, func() {
		var buf [64]byte
		NameOfLine(buf[:], line).Is("Who")
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// A guard sees the name of whatever an MQTT client would get from a wrapper.
func FuzzNameOf(f *testing.F) {
	f.Add([]byte("V2hv.eA"))
	f.Add([]byte("V2\nhv."))
	f.Add([]byte("Tm1xdHQtUHJvcA.VjJodi5lQQ"))
	f.Fuzz(func(t *testing.T, wrapped []byte) {
		seen := NameOf(make([]byte, 16), []byte(Wrapper), wrapped)
		if name, value, ok := Unwrap(nil, wrapped); ok && !bytes.Equal(seen, NameOf(nil, name, value)) {
			t.Errorf("%q wraps %q, but is seen as %q", wrapped, name, seen)
		}
	})
}
