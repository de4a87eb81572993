package jetstream

import "testing"

// A refusal never quotes a usage by which the message would fit. [I-1]
func TestDescribeQuota(t *testing.T) {
	for _, c := range []struct {
		used   int64
		copies int
		want   string
	}{
		{91, 1, "100 bytes, of which 91 are used; the message takes 10"},
		{90, 1, "100 bytes, and stored and pending messages left too little of it; the message takes 10"},
		{71, 3, "100 bytes, of which 71 are used; the message takes 10 on each of 3 replicas"},
		{70, 3, "100 bytes, and stored and pending messages left too little of it; the message takes 10 on each of 3 replicas"},
	} {
		if got := describeQuota(100, c.used, 10, c.copies); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
