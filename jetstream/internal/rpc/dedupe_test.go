package rpc

import "testing"

// A call is admitted once, however it comes again. A client that uses one inbox for all its calls
// is always answered. [JC-23]
func TestCallsAreAdmittedOnce(t *testing.T) {
	var d Dedupe
	for _, c := range []struct {
		what, reply, stream string
		again, want         bool
	}{
		{"a call", "_R_.a.1", "", false, true},
		{"its repetition", "_R_.a.1", "", false, false},
		{"the same call, handed to its stream", "_R_.a.1", "S", true, true},
		{"a call from another cluster", "_GR_.c.s._R_.a.2", "S", false, true},
		{"its repetition", "_GR_.c.s._R_.a.2", "S", false, false},
		{"a call of the system account", "inbox", "S", false, true},
		{"its next call", "inbox", "S", false, true},
		{"that call, held elsewhere", "inbox", "S", true, false},
	} {
		if got := d.Admit(c.reply, c.stream, c.again); got != c.want {
			t.Errorf("%s (%s): admitted %v, want %v", c.what, c.reply, got, c.want)
		}
	}
}
