package trace

import (
	"reflect"
	"testing"
)

// [D-12]
func TestRedact(t *testing.T) {
	h, _ := Scan([]byte("NATS/1.0\r\nNats-Trace-Dest: d\r\nauthorization: a\r\nauthorization: b\r\nx-API-key : c\r\nX-Ap: d\r\n" +
		"TraceParent: e\r\nno colon\r\nAuthorization: f\r\nAuthorization-Kind: g\r\n\r\n"))
	h.Redact([]string{"Authorization", "X-Api-*", "Nats-*", "traceparent"})
	want := map[string][]string{
		DestHeader: {"d"}, "authorization": {Redacted, Redacted}, "x-API-key ": {Redacted}, "X-Ap": {"d"}, "TraceParent": {"e"},
		"no colon\r\nAuthorization": {Redacted}, "Authorization-Kind": {"g"},
	}
	if got := h.toMap(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
