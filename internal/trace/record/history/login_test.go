package history

import "testing"

// No search finds a login request or a response.
func TestLoginsArePrivate(t *testing.T) {
	for _, c := range []struct {
		subject        string
		inSystem, want bool
	}{
		{"$SYS.REQ.USER.AUTH", false, true},
		{"$SYS.REQ.USER.INFO", false, false},
		{"$SYS._INBOX.abcdefgh.12345678", false, true},
		{"_GR_.CCCCCC.SSSSSS.$SYS._INBOX.abcdefgh.12345678", false, true},
		{"$SYS._INBOX._bcdefgh.12345678", true, true},
		{"$SYS._INBOX.abcdefgh.12345678", true, false}, // the response to another request of a server
	} {
		if got := isPrivate(c.subject, c.inSystem); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
