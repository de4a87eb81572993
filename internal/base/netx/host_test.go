package netx

import "testing"

// If a server is known only by its IP address, its certificate is verified against the first DNS name among the
// cluster's other addresses, if there is one. [route.md 4]
func TestTLSServerName(t *testing.T) {
	for _, test := range []struct {
		host   string
		others []string
		want   string
	}{
		{"a.example", []string{"b.example:1"}, "a.example"}, {"10.0.0.1", []string{"10.0.0.2:1", "b.example:1", "c.example"}, "b.example"},
		{"10.0.0.1", []string{"10.0.0.2:1"}, "10.0.0.1"}, {"::1", []string{"[::2]:1", "c.example"}, "c.example"}, {"::1", nil, "::1"},
	} {
		if got := TLSServerName(test.host, test.others); got != test.want {
			t.Errorf("%s among %v: %s, want %s", test.host, test.others, got, test.want)
		}
	}
}
