package gateway

import "testing"

// Hash returns the same values as nats-server. [G-25]
func TestHash(t *testing.T) {
	for name, want := range map[string]string{"GA": "F2cAWZ", "GB": "u4xB6R", "RG": "5uWxy4", "FG": "WRVp45"} {
		if got := HashName(name); got != want {
			t.Errorf("hash of %s is %s, want %s", name, got, want)
		}
	}
}
