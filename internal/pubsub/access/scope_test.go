package access

import (
	"fmt"
	"testing"
)

func TestScopeCovers(t *testing.T) {
	s := &Scope{Allow: []string{"a.*", "a.*.>", "b.*", "c.>"}, Deny: []string{"c.x.y"}}
	for pattern, want := range map[string]bool{
		"a.>": true, "a.x.*": true, "b.*": true, "b.>": false, "c.*": true, "c.*.y": false, "c.>": false, "*.x": false, "a..b": false,
	} {
		if got := s.Covers(pattern); got != want {
			t.Errorf("%s is covered: %v", pattern, got)
		}
	}
}

// A scope that is too large for its place loses subjects, those far from the message's first, and gains none.
func TestEncodedScopeOnlyShrinks(t *testing.T) {
	s := &Scope{Allow: []string{"near.>", "big.>"}}
	for i := range 100 {
		s.Deny = append(s.Deny, fmt.Sprint("big.", i))
	}
	for _, c := range []struct {
		subject, pattern string
		maxBytes         int
		want             bool
	}{
		{"near.a", "big.a", 1000, true}, {"near.a", "near.>", 50, true}, {"near.a", "big.a", 50, false}, {"big.a", "big.99", 50, false},
	} {
		text := s.Encode(c.subject, c.maxBytes)
		if len(text) > c.maxBytes || DecodeScope(text).Covers(c.pattern) != c.want {
			t.Errorf("%+v: %q", c, text)
		}
	}
}
