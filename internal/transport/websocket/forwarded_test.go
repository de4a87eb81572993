package websocket

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
)

func TestForwardedFor(t *testing.T) {
	for headers, want := range map[string]string{
		"":                                  "",
		"192.0.2.1":                         "192.0.2.1",
		"192.0.2.1:4711":                    "192.0.2.1",
		"192.0.2.1, 192.0.2.2\n192.0.2.3":   "192.0.2.1/192.0.2.2/192.0.2.3",
		"2001:db8::1,[2001:db8::2]:80":      "[2001:db8::1]/[2001:db8::2]",
		"[::1], ::ffff:192.0.2.1":           "[::1]/192.0.2.1",
		"unknown, fe80::1%any - text":       "[fe80::1]",
		"::1, ::2, ::3, ::4, ::5, nonsense": "[::2]/[::3]/[::4]/[::5]",
	} {
		if got := parseForwardedFor(http.Header{"X-Forwarded-For": strings.Split(headers, "\n")}); got != want {
			t.Errorf("%q: got %q, want %q", headers, got, want)
		}
	}
}

func TestRefusalNamesForwardedAddress(t *testing.T) {
	_, _, err := runHandshake(t, permissiveOptions(), request(map[string]string{"method": "POST", "X-Forwarded-For": "192.0.2.1"}))
	if want := "request method must be GET (forwarded for 192.0.2.1)"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// Nothing but a few addresses reaches the log.
func FuzzForwardedFor(f *testing.F) {
	f.Add("192.0.2.1:80, [fe80::1%eth0]:80, unknown")
	harmless := regexp.MustCompile(`^[][0-9a-f:./]{0,170}$`)
	f.Fuzz(func(t *testing.T, value string) {
		if got := parseForwardedFor(http.Header{"X-Forwarded-For": {value}}); !harmless.MatchString(got) {
			t.Errorf("%q becomes %q", value, got)
		}
	})
}
