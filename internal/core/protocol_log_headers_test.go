package core

import "testing"

// [C-23]
func TestCredentialHeadersAreNotLogged(t *testing.T) {
	got := redactCredentialHeaders([]byte("NATS/1.0\r\nauthorization: Basic abc\r\nA: b\r\nCookie:c=d\r\nNmqtt-Prop:Q29va2ll.Yz1kIA\r\n\r\n"))
	if want := "NATS/1.0\r\nauthorization: [REDACTED]\r\nA: b\r\nCookie:[REDACTED]\r\nNmqtt-Prop:[REDACTED]\r\n\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
