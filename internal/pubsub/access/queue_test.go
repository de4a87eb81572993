package access

import "testing"

// The outcomes are those of nats-server 2.15.3, in allow and deny lists.
func TestMatchesQueue(t *testing.T) {
	for _, c := range []struct {
		queue, rule string
		want        bool
	}{
		{"v1.a", "v1.*", true}, {"v1.*", "v1.*", true}, {"v1.>", "v1.*", false}, {"v1.", "v1.*", false}, {"v1.a.b", "v1.*", false},
		{"v1.>", "v1.>", true}, {"v1.", "v1.>", true}, {"v1..a", "v1.>", true}, {"v1", "v1.>", false},
		{">", "*", false}, {"v1.*", "v1.a", false}, {"v*", "v*", true}, {"v1", "v*", false},
	} {
		if got := MatchesQueue(c.queue, c.rule); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
