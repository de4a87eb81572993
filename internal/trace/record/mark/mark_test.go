package mark

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/trace"
)

// Servers of other releases read these bytes. [P-31]
func TestEncoding(t *testing.T) {
	s := Set{
		Domain:   &Trace{View: trace.ViewOpaque, FromClient: true, Inbox: "abc", ID: 36, Hop: "1.2", Parent: "span"},
		Watch:    &Trace{Inbox: "def", ID: 1, Hop: "3"},
		RecordID: 35,
		Request:  [FollowerCount]*Response{ForRequester: {RequestID: 7, Timeout: 8, Receiver: 9}},
	}
	const want = "\x03\x10\x01\x01\x24\x03abc\x031.2\x04span" + "\x04\x0a\x00\x00\x01\x03def\x013\x00" + "\x05\x01\x23" +
		"\x0c\x0f\x01\x07\x08\x09\x00\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00"
	if got := s.Encode(); got != want {
		t.Errorf("encoded as %q, want %q", got, want)
	}
	if got := Decode(want); !reflect.DeepEqual(got, s) {
		t.Errorf("decoded as %+v", got)
	}
	if got := Decode("\x03\x01\x00\x0d\x00"); got != (Set{}) {
		t.Errorf("invalid marks are decoded as %+v", got)
	}
}

// Whatever a link sends, the result can be passed on without a change.
func FuzzMarks(f *testing.F) {
	full := &Response{
		RequestID: 1 << 63, Timeout: time.Second, Receiver: 7, ResponseID: 9, Dest: "a.b", RequestHop: "1.2", Position: "3",
		Trace: Trace{View: trace.ViewOpaque, Inbox: "x", ID: 5, Hop: "1", Parent: "p"},
	}
	both := [FollowerCount]*Response{new(full.ForRequest()), full}
	s := Set{Domain: &full.Trace, Watch: &full.Trace, RecordID: 1, Request: both, Response: both}
	if got := Decode(s.Encode()); !reflect.DeepEqual(got, s) {
		f.Errorf("%+v became %+v", s, got)
	}
	f.Add(s.Encode())
	f.Add("\x0d\x0c" + strings.Repeat("\x01", 12))
	f.Fuzz(func(t *testing.T, fields string) {
		s := Decode(fields)
		if got := Decode(s.Encode()); !reflect.DeepEqual(got, s) {
			t.Errorf("%+v became %+v", s, got)
		}
	})
}
