package trace

import "testing"

// The result of a watch is redacted once more, with the names of all servers that report. [D-12]
func TestRedactMessageUnwraps(t *testing.T) {
	const text = `{"request":{"header":{"Nmqtt-Prop":["Q29va2ll.c2VjcmV0","T3RoZXI.a2VwdA"]}}}`
	const want = `{"request":{"header":{"Nmqtt-Prop":["Q29va2ll.[redacted]","T3RoZXI.a2VwdA"]}}}`
	names := []string{"cookie"}
	if got := RedactMessage(RedactMessage([]byte(text), names), names); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
