package backup

import (
	"bufio"
	"bytes"
	"testing"
)

// An archive entry survives a round trip. Malformed input is refused without allocating the sizes that it
// claims.
func FuzzArchiveEntry(f *testing.F) {
	one := archiveEntry{name: "a.b", time: 5, seq: 7, header: []byte("h"), payload: []byte("p")}
	f.Add(one.appendTo(nil))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 0, 0, 0, 0})
	f.Add([]byte{1, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f, 0xff, 0xff, 0xff, 0xff, 0x0f, 'a'})
	unlimited := func(int) error { return nil }
	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := readEntry(bufio.NewReader(bytes.NewReader(b)), unlimited)
		if err != nil {
			return
		}
		again, err := readEntry(bufio.NewReader(bytes.NewReader(e.appendTo(nil))), unlimited)
		if err != nil || again.name != e.name || again.time != e.time || again.seq != e.seq ||
			!bytes.Equal(again.header, e.header) || !bytes.Equal(again.payload, e.payload) {
			t.Errorf("%+v came back as %+v, %v", e, again, err)
		}
	})
}
