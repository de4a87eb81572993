package conf

import (
	"fmt"
	"strings"
	"testing"
)

// The texts are those of nats-server, but for the one about post-quantum keys.
func TestLoginOptionsAreChecked(t *testing.T) {
	for text, want := range map[string]string{
		"allowed_algorithms: [ML-DSA-65, ED25519]": "<nil>",
		"allowed_algorithms: []":                   "allowed_algorithms cannot be empty",
		"allowed_algorithms: [ed25519, ml-dsa-65]": `unsupported algorithm "ml-dsa-65" in allowed_algorithms`,
		"allowed_algorithms: ML-DSA-65":            "only post-quantum keys, which midge does not support",
		"max_connect_line: -1":                     "max_connect_line value cannot be negative",
		"ocsp { allowed_clockskew: 301 }":          "5m1s is not between 0 and 5m0s",
		"ocsp { allowed_clockskew: -1 }":           "-1s is not between 0 and 5m0s",
	} {
		if _, _, err := Parse(text, "t.conf"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// The limits are those of nats-server. [P-2]
func TestConnectLineLimit(t *testing.T) {
	operator := []string{"a JWT"}
	for want, list := range map[int][]*Options{
		200:     {{MaxConnectLine: 200}, {MaxConnectLine: 200, Operators: operator}, {MaxControlLine: 200, Operators: operator}},
		4096:    {{}, {MaxControlLine: -1}},
		65536:   {{Operators: operator}, {AuthCallout: new(AuthCallout)}, {MaxControlLine: 8192, Operators: operator}},
		100_000: {{MaxControlLine: 100_000}, {MaxControlLine: 100_000, Operators: operator}},
	} {
		for i, o := range list {
			o.SetDefaults()
			if got := o.ConnectLineLimit(); got != want {
				t.Errorf("case %d: %d, want %d", i, got, want)
			}
		}
	}
}
