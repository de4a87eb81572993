package headers

import "testing"

// ParseFastBatchReply either refuses a reply subject or returns numbers that are within their valid ranges.
func FuzzFastReply(f *testing.F) {
	for _, s := range []string{"_INBOX.x.id.10.fail.1.0.$FI", "_INBOX.x.id.10.ok.2.1.$FI", "a.$FI", ".....$FI", "x.id.4294967296.ok.1.0.$FI"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, reply []byte) {
		r, ok := ParseFastBatchReply(reply)
		if ok && (r.Seq == 0 || r.Op < FastStart || r.Op > FastPing || (r.Op == FastStart && r.Seq != 1) || r.Flow > 1<<32) {
			t.Errorf("%q is read as %+v", reply, r)
		}
	})
}
